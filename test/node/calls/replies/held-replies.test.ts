/** Tests replies that are held back until the lease is valid, or until followers have acknowledged the write. */

import { afterEach, describe, expect, test } from "vitest";
import {
  NO_REPLICAS,
  STALE_READ,
  UNCONFIRMED_WRITE,
  UNREPLICATED_WRITE,
} from "../../../../node/calls/replies/refusals.ts";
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
async function start(node: number, minInSync = 0) {
  cluster = await new MovingSlots().start(minInSync);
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

  test.each(WRITES)(
    "with minInSyncReplicas, a reply is delayed until a follower has acknowledged the write: %s",
    async (_name, asked, replies) => {
      const client = (await start(node, 1)).send(asked);
      cluster.acknowledge(0);
      await waitFor(() => cluster.indexOf(0) > 0);
      await cluster.settle();
      expect(withoutQueued(client.received)).toBe("");
      cluster.acknowledge(9);
      await waitFor(() => withoutQueued(client.received) === replies);
    },
  );

  test("a write still waits for its follower if the table begins to become consistent meanwhile", async () => {
    const client = (await start(node, 1)).send("INCR b\r\n");
    cluster.acknowledge(0);
    await waitFor(() => cluster.indexOf(0) > 0);
    await cluster.settle();
    const { topology } = cluster.harness;
    const joining = [...topology.value.assignments].map(
      ([id, slots]) => [id, slots.map((slot) => ({ ...slot, consensus: "joining" as const }))] as const,
    );
    topology.replace({ assignments: new Map(joining) });
    await cluster.settle();
    expect(client.received).toBe("");
    cluster.acknowledge(1);
    await client.expect(":1\r\n");
  });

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

  test("a write waits beyond its timeout as long as the follower is known to be busy", async () => {
    const client = (await start(node, 1)).send("INCR b\r\nINCR b\r\n");
    cluster.acknowledge(0);
    await waitFor(() => cluster.indexOf(0) === 2);
    await cluster.settle();
    cluster.node(0).calls.routes.isBusy = () => true;
    await cluster.clock.advanceAsync(12_000);
    cluster.acknowledge(1);
    await client.expect(":1\r\n");
    cluster.node(0).calls.routes.isBusy = () => false;
    await cluster.clock.advanceAsync(300);
    await client.expect(`-${UNREPLICATED_WRITE}\r\n`);
  });

  test("pipelined writes run without waiting for the followers, and those that are never replicated get `outcome unknown`", async () => {
    const client = (await start(node, 1)).send("INCR b\r\n".repeat(10));
    cluster.acknowledge(0);
    await waitFor(() => cluster.indexOf(0) === 10);
    cluster.acknowledge(2);
    await client.expect(":1\r\n:2\r\n");
    await cluster.clock.advanceAsync(9200);
    await client.expect(`-${UNREPLICATED_WRITE}\r\n`.repeat(8));
  });

  test("the reply of a woken BLPOP waits for both a follower's acknowledgement and a valid lease", async () => {
    const client = (await start(node, 1)).send("BLPOP b 0\r\n");
    await cluster.settle();
    cluster.acknowledge(1);
    (await cluster.harness.client(0)).send("RPUSH b x\r\n");
    await waitFor(() => cluster.indexOf(0) === 2);
    await cluster.settle();
    cluster.node(0).executors.lease.set(Number.NEGATIVE_INFINITY);
    cluster.acknowledge(2);
    await cluster.settle();
    expect(client.received).toBe("");
    cluster.regain();
    await client.expect("*2\r\n$1\r\nb\r\n$1\r\nx\r\n");
  });

  test.each([true, false])(
    "without an in-sync follower, pipelined writes share one short wait before NOREPLICAS (a follower appears: %s)",
    async (comes) => {
      const client = (await start(node, 1)).send("INCR b\r\nINCR a\r\nEXISTS b\r\n");
      cluster.acknowledge(-1);
      await waitFor(() => cluster.listenerCount === 1);
      if (comes) cluster.acknowledge(9);
      else await cluster.clock.advanceAsync(2200);
      await client.expect(comes ? ":1\r\n".repeat(3) : `${`-${NO_REPLICAS}\r\n`.repeat(2)}:0\r\n`);
    },
  );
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
