import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { SlowLog } from "../../../../node/clients/admin/slow-log.ts";
import type { Client } from "../../../../node/clients/client.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";

/** Returns the command arguments of all SLOWLOG entries, newest first. */
async function listSlow(own: Harness, node: number, user?: string): Promise<unknown> {
  const client = await own.client(node);
  if (user !== undefined) await client.send(command("AUTH", user, "pw")).expect("+OK\r\n");
  const entries = (await client.call("SLOWLOG GET -1")) as unknown[][];
  client.socket.destroy();
  return entries
    .map((entry) => entry[3])
    .filter((args) => !["AUTH", "SLOWLOG", "ECHO"].includes((args as string[])[0] ?? ""));
}

it.each([1, 2])(
  "SLOWLOG records a command at the client's node, whichever node executed it (%i nodes)",
  async (nodeCount) => {
    const harness = await openHarness({ nodeCount, server: { slowLogMicros: 0 } });
    const client = await harness.client();
    for (const key of ["a", "b", "c", "d"]) await client.send(command("SET", key, 1)).expect("+OK\r\n");
    await client.send(command("MGET", "a", "b")).expect("*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    client.send(command("MULTI") + command("GET", "a") + command("INCR", "a") + command("EXEC"));
    await client.expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\n1\r\n:2\r\n");
    const asked = [
      ["EXEC", "GET a", "INCR a"],
      ["MULTI"],
      ["MGET", "a", "b"],
      ...["d", "c", "b", "a"].map((key) => ["SET", key, "1"]),
    ];
    expect(await listSlow(harness, 0)).toEqual(asked);
    if (nodeCount > 1) expect(await listSlow(harness, 1)).toEqual([]);
  },
);

it("one table's slow log entries neither evict another table's entries nor appear among them", async () => {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 4, password: "pw" },
  ];
  const harness = await openHarness({ tables, server: { slowLogMicros: 0 } });
  const orders = await harness.client();
  await orders.send(command("AUTH", "orders", "pw")).expect("+OK\r\n");
  await orders.send(command("SET", "secret", 1)).expect("+OK\r\n");
  const client = await harness.client();
  await client.send(command("PING").repeat(500)).expect("+PONG\r\n".repeat(500));
  await client.send(command("SLOWLOG", "LEN")).expect(":128\r\n");
  await client.send(command("SLOWLOG", "RESET")).expect("+OK\r\n");
  expect(await listSlow(harness, 0, "orders")).toEqual([["SET", "secret", "1"]]);
});

it("the slow log of a passwordless table survives another table's SLOWLOG RESET, but not its own table's deletion", async () => {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 4, password: "pw" },
  ];
  const harness = await openHarness({ tables, server: { slowLogMicros: 0 } });
  await (await harness.client()).send(command("SET", "k", 1)).expect("+OK\r\n");
  const orders = await harness.client();
  await orders.send(command("AUTH", "orders", "pw") + command("SLOWLOG", "RESET")).expect("+OK\r\n+OK\r\n");
  expect(await listSlow(harness, 0)).toEqual([["SET", "k", "1"]]);
  const { topology } = harness;
  const isKept = ([id]: readonly [number, unknown]) => id !== tableId(1);
  topology.replace({
    tables: new Map([...topology.value.tables].filter(isKept)),
    assignments: new Map([...topology.value.assignments].filter(isKept)),
  });
  expect(await listSlow(harness, 0, "orders")).toEqual([]);
});

it("the slow logs of all tables share a memory limit, and the largest log loses entries first", () => {
  const log = new SlowLog(new VirtualClock());
  log.maxLength = 100_000;
  const client = { address: "a:1", session: { identity: { name: "" } } } as Client;
  const viewOf = (id: number) => log.viewOf({ isSeen: (table) => table === id, isOwn: () => false });
  log.add(client, { table: tableId(1), argv: Argv.of("GET", "small") }, 1);
  const large = { table: tableId(2), argv: Argv.of(...Array.from({ length: 40 }, () => "x".repeat(1000))) };
  for (let i = 0; i < 10_000; i++) log.add(client, large, 1);
  expect(viewOf(1).length).toBe(1);
  const kept = viewOf(2).list(100_000);
  expect(kept.length).toBeGreaterThan(1000);
  const sizeBytes = kept.reduce((sum, { args }) => sum + args.reduce((all, arg) => all + arg.length, 0), 0);
  expect(sizeBytes).toBeLessThan(16 * 1024 * 1024);
});

it("a slow log entry copies its arguments, so that it retains no input buffer", () => {
  const log = new SlowLog(new VirtualClock());
  const client = { address: "a:1", session: { identity: { name: "" } } } as Client;
  const argv = Argv.of("GET", "small");
  log.add(client, { table: tableId(1), argv }, 1);
  argv.view(1).fill(0);
  expect(log.listOf(tableId(1), 1)[0]?.args).toEqual(["GET", "small"]);
});

it("SLOWLOG returns binary arguments unchanged, and cuts them after 128 bytes", async () => {
  const client = await (await openHarness({ nodeCount: 1, server: { slowLogMicros: 0 } })).client();
  const bytes = String.fromCharCode(...Array.from({ length: 130 }, (_, i) => 255 - i));
  await client.send(command("SET", "k", bytes)).expect("+OK\r\n");
  const [entry] = (await client.call("SLOWLOG GET 1")) as unknown[][];
  expect(entry?.[3]).toEqual(["SET", "k", `${bytes.slice(0, 128)}... (2 more bytes)`]);
});
