/** Tests replies that are held back until the lease is valid. test/node/replication/in-sync has those that wait for followers. */

import { afterEach, describe, expect, test } from "vitest";
import { STALE_READ, UNCONFIRMED_WRITE } from "../../../../node/calls/replies/refusals.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { MovingSlots } from "../../../support/nodes/moving-slots.ts";
import { waitFor } from "../../../support/wait-for.ts";

let cluster: MovingSlots;
afterEach(async () => {
  const stopped = cluster.harness.stop();
  await cluster.clock.advanceAsync(2000);
  await stopped;
});

/** Starts the cluster, and returns a client of `node`. Node 0 leads the keys `a` and `b`. */
async function start(node: number) {
  cluster = await new MovingSlots().start();
  return await cluster.harness.client(node);
}

const WRITES = [
  ["a pipeline", "INCR b\r\nSTRLEN b\r\nINCR a\r\nPING\r\n", ":1\r\n:1\r\n:1\r\n+PONG\r\n"],
  ["EXEC", "MULTI\r\nINCR b\r\nEXEC\r\n", "*1\r\n:1\r\n"],
  ["EXEC with PING", "MULTI\r\nINCR b\r\nPING\r\nEXEC\r\n", "*2\r\n:1\r\n+PONG\r\n"],
  ["a multi-slot MSET", "MSET a 1 b 1\r\n", "+OK\r\n"],
  ["FLUSHDB", "SET b 1\r\nFLUSHDB\r\n", "+OK\r\n+OK\r\n"],
  ["an RPUSH of 20,000 elements", command("RPUSH", "b", ...new Array(20_000).fill("x")), ":20000\r\n"],
];
const withoutQueued = (text: string) => text.replace(/^\+OK\r\n(\+QUEUED\r\n)+/, "");

describe.each([0, 1])("for a client of node %i", (node) => {
  test.each(WRITES)(
    "a reply is delayed until the leader regains its expired lease: %s",
    async (_name, asked, replies) => {
      const client = (await start(node)).send(asked);
      await cluster.lapse();
      await cluster.settle();
      expect(withoutQueued(client.received)).toBe("");
      cluster.regain();
      await waitFor(() => withoutQueued(client.received) === replies);
    },
  );

  test("a failover while the lease is expired fails only the pending replies of the slot that failed over", async () => {
    const client = (await start(node)).send("PING\r\nINCR b\r\nINCR a\r\nEXISTS c\r\nEXISTS {b}1\r\n");
    await cluster.lapse();
    cluster.harness.topology.lag(1);
    cluster.bar(0);
    cluster.move(0, 2);
    cluster.bar(0, true);
    cluster.regain();
    await client.expect(`+PONG\r\n-${UNCONFIRMED_WRITE}\r\n:1\r\n:0\r\n`);
    cluster.harness.topology.catchUp(1);
    await client.expect(node === 0 ? `-${STALE_READ}\r\n` : ":0\r\n");
  });

  test("a write gets `outcome unknown` if the leader does not regain its lease in time", async () => {
    const client = (await start(node)).send("INCR b\r\n");
    await cluster.lapse();
    await cluster.clock.advanceAsync(9200);
    await client.expect(`-${UNCONFIRMED_WRITE}\r\n`);
  });

  test("the time for which the leader's process stalls does not count against the timeout for regaining the lease", async () => {
    const client = (await start(node)).send("INCR b\r\n");
    await cluster.lapse();
    const waiting = (await cluster.harness.client(0)).send("INCR b\r\n");
    await cluster.settle();
    cluster.clock.stall(20_000);
    await cluster.clock.advanceAsync(200);
    cluster.regain();
    await client.expect(":1\r\n");
    await waiting.expect(":2\r\n");
  });
});

test("new log entries are written to the peer links before any reply is sent", async () => {
  await start(0);
  const { executors, calls } = cluster.node(0);
  const links = [...(cluster.harness.links.peers[0]?.links ?? [])].filter(({ role }) => role === "acceptor");
  executors.endTurn = () => {
    for (const link of links) link.send("binlogSync", 1, { term: 1, lastIndex: 0, entries: [] });
    return undefined;
  };
  const queued = new Promise((resolve) => {
    calls.turn.join({ onTurnEnd: () => resolve(links.map(({ queuedBytes }) => queuedBytes)) });
  });
  expect(await queued).toEqual([0, 0]);
});
