/** Tests which commands wait for which. The tests set each command's cost in virtual time, so machine speed does not matter. */

import { expect, test } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** Starts two nodes. On node 0, which leads the only slot, each command except GET takes `costMs`. */
async function start(costMs: number) {
  const clock = new VirtualClock();
  const own = await openHarness({ clock, nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
  const [executor] = own.executors.leading(1 as never);
  if (executor === undefined) throw new Error("node 0 leads the slot");
  const execute = executor.execute.bind(executor);
  const executed: string[] = [];
  const turnMs = new Map<number, number>();
  executor.execute = (request, reply) => {
    const takenMs = request.command.name === "get" ? 0 : costMs;
    executed.push(request.command.name);
    clock.advance(takenMs);
    turnMs.set(own.executors.turnCount, (turnMs.get(own.executors.turnCount) ?? 0) + takenMs);
    return execute(request, reply);
  };
  return { own, executed, longestTurnMs: () => Math.max(...turnMs.values()) };
}

const ELEMENTS = new Array(2000).fill("e");

test.each([
  { name: "rpush", node: 0, rest: ELEMENTS, reply: ":2000\r\n" },
  { name: "rpush", node: 1, rest: ELEMENTS, reply: ":2000\r\n" },
  { name: "sinter", node: 0, rest: [], reply: "*0\r\n" },
  { name: "sinter", node: 1, rest: [], reply: "*0\r\n" },
])(
  "a GET overtakes most of forty slow $name commands of other clients, at node $node",
  async ({ name, node, rest, reply }) => {
    const { own, executed, longestTurnMs } = await start(10);
    const clients = await Promise.all(Array.from({ length: 41 }, () => own.client(node)));
    for (const client of clients) await client.send(command("PING")).expect("+PONG\r\n");
    for (const [i, client] of clients.entries()) client.send(i < 40 ? command(name, i, ...rest) : command("GET", "a"));
    for (const [i, client] of clients.entries()) await client.expect(i < 40 ? reply : "$-1\r\n");
    expect(executed.indexOf("get")).toBeLessThan(20);
    expect(longestTurnMs()).toBeLessThanOrEqual(20);
  },
);

test("a long pipeline of quick commands does not block the event loop", async () => {
  const { own, longestTurnMs } = await start(0.01);
  const client = await own.client();
  await client.send(command("SET", "a", 1).repeat(20_000)).expect("+OK\r\n".repeat(20_000));
  expect(longestTurnMs()).toBeLessThan(20);
});

test("the node reads only a few megabytes per event-loop iteration when many clients send large values", async () => {
  const { own } = await start(0);
  const { server, executors } = own.node(0);
  const clients = await Promise.all(Array.from({ length: 12 }, () => own.client()));
  await waitFor(() => server.clients.count === 12);
  const endTurn = executors.endTurn.bind(executors);
  const readBytes = [0];
  executors.endTurn = () => {
    readBytes.push(server.statistics.inputBytes);
    return endTurn();
  };
  for (const client of clients) client.send(command("LPUSHX", "none", "v".repeat(2_000_000)));
  for (const client of clients) await client.expect(":0\r\n");
  expect(Math.max(...readBytes.map((sum, i) => sum - (readBytes[i - 1] ?? 0)))).toBeLessThan(5_000_000);
});
