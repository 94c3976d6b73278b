/** Tests the replies to commands that run out of memory in the middle of their work. */

import { afterEach, expect, test } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { type Harness, startHarness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const LIMIT = { ...testMemory };
const MIB = 1024 * 1024;
/** This command needs 10 MB of memory, twice the size of its result. */
const BITOP = command("BITOP", "NOT", "{b}not", "b");
const SCRIPT = command("EVAL", "redis.call('INCR', KEYS[1]) return #string.rep('x', 2e7)", 1, "{b}n");
const EXEC = command("MULTI") + command("INCR", "{b}n") + BITOP + command("EXEC");
const MANY_KEYS = Array.from({ length: 10_000 }, (_, i) => `{b}${i}`);
const QUEUED = "+OK\r\n+QUEUED\r\n+QUEUED\r\n";

let harness: Harness | undefined;
afterEach(() => {
  Object.assign(testMemory, LIMIT);
});

/** Starts two nodes, of which node 0 leads the key `b`. The nodes refuse and count all memory requests above 9 MiB. */
async function start(node = 0) {
  const clock = new VirtualClock();
  harness = await startHarness({ clock, nodeCount: 2, tables: [{ name: "default", slots: 2 }] });
  const client = await harness.client(node);
  await client.send(command("SETBIT", "b", 39_999_999, 1)).expect(":0\r\n");
  const refused = { count: 0 };
  testMemory.tryMakeRoom = (sizeBytes) => {
    if (sizeBytes > 9 * MIB) refused.count++;
    return sizeBytes <= 9 * MIB;
  };
  const until = (isTrue: () => boolean, stepMs = 5) =>
    waitFor(() => {
      clock.advance(stepMs);
      return isTrue();
    });
  return { client, refused, until };
}

test.each([
  ["a long command", 0, BITOP, ":5000000\r\n:1\r\n"],
  ["a forwarded command", 1, BITOP, ":5000000\r\n:1\r\n"],
  ["a union of many keys", 0, command("SUNIONSTORE", "{b}u", ...MANY_KEYS), ":0\r\n:1\r\n"],
  ["a script", 0, SCRIPT, ":20000000\r\n:2\r\n"],
  ["a transaction", 0, EXEC, `${QUEUED}*2\r\n:1\r\n:5000000\r\n:2\r\n`],
])(
  "a command that lacks memory waits, and then runs once before the client's next command: %s",
  async (_, node, sent, expected) => {
    const { client, refused, until } = await start(node);
    client.send(sent + command("INCR", "{b}n"));
    await until(() => refused.count >= 2);
    testMemory.tryMakeRoom = () => true;
    await until(() => client.received.length >= expected.length);
    await client.expect(expected);
  },
);

test.each([0, 1])(
  "a large transaction waits until its leader has the memory to commit it, for a client of node %i",
  async (node) => {
    const { client, refused, until } = await start(node);
    const sets = Array.from({ length: 50 }, (_, i) => command("SET", `{b}${i}`, "v".repeat(100_000)));
    await client.send(command("MULTI") + sets.join("")).expect(`+OK\r\n${"+QUEUED\r\n".repeat(50)}`);
    client.send(command("EXEC"));
    await until(() => refused.count >= 2);
    expect(client.received).toBe("");
    testMemory.tryMakeRoom = () => true;
    await until(() => client.received !== "");
    await client.expect(`*50\r\n${"+OK\r\n".repeat(50)}`);
  },
);

test("a transaction that finds no memory for several seconds fails with OOM and changes nothing", async () => {
  const { client, refused, until } = await start();
  client.send(EXEC + command("EXISTS", "{b}n"));
  await until(() => client.received.endsWith(":0\r\n"), 500);
  expect(client.received).toMatch(/-EXECABORT .* OOM 'bitop' needs \d+ more bytes .* does not have now\r\n:0\r\n$/);
  expect(refused.count).toBeLessThan(15);
});

test("a command that needs more memory than the node has fails at once, with the limit in its error", async () => {
  const { client, refused, until } = await start();
  testMemory.capacityBytes = 9 * MIB;
  client.send(BITOP);
  await until(() => client.received !== "");
  expect(client.received).toMatch(/^-OOM 'bitop' needs \d+ more bytes of memory, but this node has at most 9437184: /);
  expect(refused.count).toBe(1);
});
