/** Tests commands that run in steps, through client connections. */

import { afterEach, expect, test } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const VALUE = "0123456789".repeat(300_000);
const REPLY = `$${VALUE.length}\r\n${VALUE}\r\n`;
const LIMIT = { ...testMemory };

afterEach(() => {
  Object.assign(testMemory, LIMIT);
});

/** Starts two nodes. Node 0 leads the key `b`, which holds a long string. `runs` counts the long commands in progress. */
async function start() {
  const clock = new VirtualClock();
  const own = await startHarness({ clock, nodeCount: 2, tables: [{ name: "default", slots: 2 }] });
  const other = await own.client();
  await other.send(command("SET", "b", VALUE)).expect("+OK\r\n");
  const [executor] = own.executors.leading(1 as never);
  if (executor === undefined) throw new Error("node 0 leads a slot");
  const beginLong = executor.beginLong.bind(executor);
  const runs = { count: 0, most: 0 };
  executor.beginLong = (what, argv) => {
    const run = beginLong(what, argv);
    runs.most = Math.max(runs.most, ++runs.count);
    const cancel = () => {
      runs.count--;
      run.cancel();
    };
    return { step: (reply) => run.step(reply), loaded: () => run.loaded(), cancel };
  };
  /** Lets time pass until the condition holds. */
  const until = (isTrue: () => boolean, stepMs = 1) =>
    waitFor(() => {
      clock.advance(stepMs);
      return isTrue();
    });
  return { own, other, executor, runs, until };
}

test.each([0, 1])(
  "a pipeline that mixes large replies, small replies and writes keeps its order, at node %i",
  async (node) => {
    const { own, until } = await start();
    const client = await own.client(node);
    client.send((command("GET", "b") + command("STRLEN", "b")).repeat(5) + command("DEL", "b") + command("GET", "b"));
    client.socket.end();
    await until(() => client.isClosed);
    await client.expect(`${`${REPLY}:${VALUE.length}\r\n`.repeat(5)}:1\r\n$-1\r\n`);
  },
);

test("large GETs wait for memory and run at most four at a time, without delaying small commands", async () => {
  const { own, other, runs, until } = await start();
  const clients = await Promise.all(Array.from({ length: 8 }, () => own.client()));
  await waitFor(() => own.nodes[0]?.server.clients.count === 9);
  testMemory.tryMakeRoom = () => false;
  for (const client of clients) client.send(command("GET", "b"));
  await waitFor(() => runs.most > 1 && runs.count === 1);
  await other.send(command("STRLEN", "b")).expect(`:${VALUE.length}\r\n`);
  testMemory.tryMakeRoom = () => true;
  await until(() => clients.every(({ received }) => received.length === REPLY.length));
  for (const client of clients) await client.expect(REPLY);
  expect(runs).toEqual({ count: 0, most: 4 });
});

test("a large GET that finds no memory for several seconds fails with OOM", async () => {
  const { other, runs, until } = await start();
  testMemory.tryMakeRoom = () => false;
  other.send(command("GET", "b"));
  await until(() => other.received !== "", 1000);
  expect([other.received.slice(0, 5), runs.count]).toEqual(["-OOM ", 0]);
});

test("a node forwards a read again if it had no memory for the first reply", async () => {
  const { own, runs, until } = await start();
  testMemory.tryMakeRoom = () => runs.count > 0 || own.links.arrived.length > 1;
  const client = (await own.client(1)).send(command("GET", "b"));
  await until(() => client.received !== "");
  await client.expect(REPLY);
  expect(own.links.arrived).toEqual(["GET", "GET"]);
});

test.each(["its client leaves", "its slot stops serving"])(
  "a GET of a large value releases its key when %s",
  async (what) => {
    const { own, other, executor, runs, until } = await start();
    let askedCount = 0;
    testMemory.tryMakeRoom = () => ++askedCount === 1;
    const client = (await own.client()).send(command("GET", "b"));
    await waitFor(() => askedCount > 1);
    testMemory.tryMakeRoom = () => true;
    if (what === "its client leaves") client.socket.resetAndDestroy();
    else executor.isServing = false;
    await until(() => runs.count === 0, executor.isServing ? 0 : 10);
    executor.isServing = true;
    await other.send(command("SET", "b", "new")).expect("+OK\r\n");
    await until(() => client.isClosed || client.received === "$3\r\nnew\r\n");
  },
);

test("the reply size limit applies to a large GET, and to the total reply of a multi-slot MGET", async () => {
  const { other } = await start();
  testMemory.maxReplyBytes = 300_000;
  const half = "v".repeat(200_000);
  other.send(command("GET", "b") + command("MSET", "a", half, "c", half) + command("MGET", "a", "c") + command("PING"));
  await waitFor(() => other.received.endsWith("+PONG\r\n"));
  expect(other.received).toMatch(/^-ERR the reply is too large.*\r\n\+OK\r\n-ERR the reply is too large.*\r\n\+PONG/);
});

test("a forwarded reply is kept despite low memory if the client's next command has deleted the value", async () => {
  const { own, runs } = await start();
  testMemory.tryMakeRoom = () => runs.count > 0;
  await (await own.client(1)).send(command("GET", "b") + command("DEL", "b")).expect(`${REPLY}:1\r\n`);
});
