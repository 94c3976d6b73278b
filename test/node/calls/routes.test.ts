/** Tests the replies that clients get while slots change their leaders. */

import * as fc from "fast-check";
import { afterEach, describe, expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { command } from "../../support/clients/resp-client.ts";
import { MovingSlots, SLOT_KEYS } from "../../support/nodes/moving-slots.ts";
import { budget, hangLimitMs } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";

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

const arrived = (count: number) => waitFor(() => cluster.harness.links.arrived.length === count);
const POPPED = "*2\r\n$1\r\nb\r\n$1\r\nx\r\n";

/** Returns a command of the given kind and its expected reply. `lengths` tracks the length of each of the client's values. */
function request(kind: string, keys: readonly string[], lengths: Map<string, number>): [string, string] {
  const [key = "", other = ""] = keys;
  const length = lengths.get(key) ?? 0;
  if (kind === "read") return [command("STRLEN", key), `:${length}\r\n`];
  if (kind === "all") return [command("KEYS", "none"), "*0\r\n"];
  if (kind === "scan") return [command("SCAN", 0, "MATCH", "none", "COUNT", 100_000), "*2\r\n$1\r\n0\r\n*0\r\n"];
  if (kind === "split") {
    lengths.set(key, 1).set(other, 1);
    return [command("MSET", key, 1, other, 2) + command("MGET", key, other), "+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n"];
  }
  lengths.set(key, length + 1);
  const [append, reply] = [command("APPEND", key, "x"), `:${length + 1}\r\n`];
  return kind === "exec" ? [`MULTI\r\n${append}EXEC\r\n`, `+OK\r\n+QUEUED\r\n*1\r\n${reply}`] : [append, reply];
}

test.each([0, 1])(
  "pipelines get the same replies as from a single Redis when nodes learn of hand-overs late, with minInSyncReplicas %i",
  async (minInSync) => {
    const clients = [await start(0, minInSync), await cluster.harness.client(1), await cluster.harness.client(2)];
    const { topology } = cluster.harness;
    const kind = fc.oneof(
      fc.constantFrom("write", "read"),
      fc.constantFrom("write", "exec", "split", "all", "scan"),
      fc.constantFrom("fence", "assign", "serve", "lag", "hear", "lapse", "regain"),
      fc.constant("turn"),
    );
    const steps = fc.array(fc.record({ kind, slot: fc.nat(3), who: fc.nat(2) }), { minLength: 60, maxLength: 150 });
    const leaders = [0, 1, 2, 0];
    const serve = (slot: number) => {
      topology.catchUp(leaders[slot] as number);
      cluster.serve(slot, leaders[slot]);
    };
    const lengths = new Map<string, number>();
    const property = fc.property(steps, async (all) => {
      const expected = ["", "", ""];
      for (const { kind, slot, who } of all) {
        if (kind === "turn") await nextTurn();
        if (kind === "fence" || kind === "assign") await cluster.fence(slot);
        if (kind === "assign" && leaders[slot] !== who) {
          leaders[slot] = who;
          cluster.assign(slot, who);
        } else if (kind === "serve") serve(slot);
        else if (kind === "lag") topology.lag(who);
        else if (kind === "hear") topology.catchUp(who);
        else if (kind === "lapse") void cluster.lapse();
        else if (kind === "regain") cluster.regain();
        else if (!["turn", "fence", "assign"].includes(kind)) {
          const [asked, reply] = request(
            kind,
            [slot, (slot + 1) % 4].map((one) => `{${SLOT_KEYS[one]}}${who}`),
            lengths,
          );
          clients[who]?.send(asked);
          expected[who] += reply;
        }
      }
      cluster.regain();
      for (const node of clients.keys()) topology.catchUp(node);
      for (const slot of leaders.keys()) serve(slot);
      for (const [who, client] of clients.entries()) await client.expect(expected[who] as string);
    });
    await fc.assert(property, { numRuns: budget(40), endOnFailure: true });
  },
  hangLimitMs(),
);

describe("a hand-over", () => {
  test("that is aborted lets the leader run the commands that were waiting, without their being resent", async () => {
    const client = await start(1);
    await cluster.fence(0);
    client.send("INCR b\r\nINCR b\r\n");
    await arrived(2);
    cluster.serve(0, 0);
    await client.expect(":1\r\n:2\r\n");
    expect(cluster.harness.links.arrived).toHaveLength(2);
  });

  test("does not lose the replies to commands that the old leader has executed", async () => {
    const client = await start(1);
    const release = cluster.harness.links.hold("answers");
    client.send("INCR b\r\n");
    await arrived(1);
    cluster.move(0, 2);
    release();
    await client.expect(":1\r\n");
  });

  test("makes DBSIZE and FLUSHDB wait for the new leader", async () => {
    const client = await start(1);
    await client.send("MSET a 1 b 1 c 1\r\n").expect("+OK\r\n");
    for (const [asked, reply, to] of [
      ["DBSIZE", ":3", 2],
      ["FLUSHDB", "+OK", 0],
      ["DBSIZE", ":0", 1],
    ] as const) {
      await cluster.fence(0);
      client.send(`${asked}\r\n`);
      await cluster.settle();
      cluster.move(0, to);
      await client.expect(`${reply}\r\n`);
    }
  });
});

describe.each([0, 1])("across hand-overs, at node %i", (node) => {
  test("a blocked pop keeps waiting, with its original deadline", async () => {
    const patient = (await start(node)).send("BLPOP b 0\r\n");
    const hasty = (await cluster.harness.client(node)).send("BLPOP b 40\r\n");
    for (const to of [2, 1, 0]) {
      await cluster.settle();
      cluster.clock.advance(10_000);
      cluster.move(0, to);
    }
    await cluster.settle();
    expect(hasty.received).toBe("");
    cluster.clock.advance(10_000);
    await hasty.expect("*-1\r\n");
    await hasty.send("RPUSH b x y\r\n").expect(":2\r\n");
    await patient.expect(POPPED);
    await hasty.send("LLEN b\r\n").expect(":1\r\n");
  });

  test("a pending WAIT counts the followers of the new leader", async () => {
    const client = await start(node);
    cluster.acknowledge(0);
    await client.send("INCR b\r\nWAIT 1 0\r\n").expect(":1\r\n");
    await waitFor(() => cluster.listenerCount === 1);
    cluster.move(0, 2);
    await cluster.settle();
    cluster.acknowledge(1);
    await client.expect(":1\r\n");
  });
});

describe("when a leader fails", () => {
  test("a write in flight gets `outcome unknown` at the failover, and reads, blocked pops and new writes go to the new leader", async () => {
    const client = await start(1);
    const { links, topology } = cluster.harness;
    const blocked = (await cluster.harness.client(1)).send("BLPOP b 0\r\n");
    await arrived(1);
    topology.lag(0);
    for (const link of links.peers[0]?.links ?? []) link.hold();
    client.send("INCR {b}1\r\nEXISTS {b}2\r\n");
    await waitFor(() => cluster.node(1).calls.forwardingClient.inFlightCount === 3);
    cluster.bar(0);
    const later = (await cluster.harness.client(1)).send("RPUSH b x\r\n");
    await cluster.settle();
    await cluster.clock.advanceAsync(8500);
    cluster.move(0, 2);
    await later.expect(":1\r\n");
    await blocked.expect(POPPED);
    await waitFor(() => client.received.endsWith(":0\r\n"));
    expect(client.received).toMatch(/^-ERR outcome unknown[^\r]*\r\n:0\r\n$/);
  });

  test("a blocked pop whose link broke has its connection closed if no failover follows", async () => {
    const client = (await start(1)).send("BLPOP b 0\r\n");
    await arrived(1);
    cluster.harness.links.cut();
    await client.closed();
    expect(client.received).toBe("");
  });

  test("a timed-out pop whose reply was lost has its connection closed, without a nil, if no failover follows", async () => {
    const client = (await start(1)).send("BLPOP b 1\r\n");
    await arrived(1);
    cluster.harness.links.hold("answers");
    await cluster.clock.advanceAsync(1100);
    cluster.harness.links.cut();
    cluster.clock.advance(1);
    await client.closed();
    expect(client.received).toBe("");
  });

  test.each(["BLMOVE b {b}1 LEFT LEFT 0", "BRPOPLPUSH b {b}1 0"])(
    "a blocked list move is not retried at the new leader, and its connection is closed: %s",
    async (asked) => {
      const client = (await start(1)).send(`${asked}\r\n`);
      await arrived(1);
      cluster.harness.topology.lag(0);
      cluster.bar(0);
      cluster.move(0, 2);
      await client.closed();
      expect(client.received).toBe("");
    },
  );

  test("writes are not forwarded to it while it misses heartbeats, and resume when it answers again", async () => {
    const client = await start(1);
    const { forwardingClient: forwarder } = cluster.node(1).calls;
    for (let round = 0; round < 3; round++) forwarder.noteRound();
    client.send("INCR b\r\n");
    await cluster.settle();
    expect(cluster.harness.links.arrived).toEqual([]);
    for (const link of cluster.harness.links.peers[1]?.links ?? []) forwarder.noteHeard(link);
    await client.expect(":1\r\n");
  });

  test("WAIT returns 0 for writes from before the failover, and counts followers for later writes", async () => {
    const client = await start(1);
    await client.send("INCR b\r\n").expect(":1\r\n");
    cluster.bar(0);
    const later = (await cluster.harness.client(1)).send("INCR b\r\nWAIT 1 0\r\n");
    await cluster.settle();
    cluster.move(0, 2);
    await later.expect(":2\r\n:1\r\n");
    await client.send("WAIT 1 0\r\nWAIT 1 0\r\nINCR b\r\nWAIT 1 0\r\n").expect(":0\r\n:0\r\n:3\r\n:1\r\n");
  });
});

describe("a blocking command that times out during a failover", () => {
  const ENTRY = "*1\r\n*2\r\n$1\r\nb\r\n*1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n";
  const CASES = [
    ["XREAD BLOCK 100 STREAMS b 0", "XADD b 1 f v", ENTRY],
    ["XREAD BLOCK 0 BLOCK 100 STREAMS b {b}1 0 0", "XADD b 1 f v", ENTRY],
    ["BLPOP b 0.1", "RPUSH b x", POPPED],
    ["BLMPOP 0.1 1 b LEFT", "RPUSH b x", "*2\r\n$1\r\nb\r\n*1\r\n$1\r\nx\r\n"],
    ["BZPOPMIN b 0.1", "ZADD b 1 x", "*3\r\n$1\r\nb\r\n$1\r\nx\r\n$1\r\n1\r\n"],
  ];

  /**
   * Returns a client of node 1 whose blocking command never reached node 0, because that node has died.
   * The command's timeout has already passed.
   */
  async function loseLeader(asked: string, write = "PING") {
    const client = await start(1);
    const { links } = cluster.harness;
    const writer = (await cluster.harness.client(0)).send(`${write}\r\n`);
    await waitFor(() => writer.received.endsWith("\r\n"));
    links.hold("requests");
    client.send(`${asked}\r\n`);
    await waitFor(() => cluster.node(1).calls.forwardingClient.inFlightCount === 1);
    cluster.serve(0, undefined);
    links.disconnect();
    await waitFor(() => cluster.node(1).calls.forwardingClient.inFlightCount === 0);
    await cluster.clock.advanceAsync(500);
    return client;
  }

  /** Advances the clock until the client has a reply or is closed. */
  const outcomeOf = (client: RespClient) =>
    waitFor(async () => {
      await cluster.clock.advanceAsync(500);
      return client.received !== "" || client.isClosed;
    });

  test.each(CASES)(
    "still returns the data that was acknowledged before the failover: %s",
    async (asked, write, served) => {
      const client = await loseLeader(asked, write);
      cluster.bar(0);
      cluster.move(0, 1);
      await outcomeOf(client);
      await client.expect(served);
    },
  );

  test.each(CASES)("returns nil only after the new leader has found no data: %s", async (asked) => {
    const client = await loseLeader(asked);
    await cluster.settle();
    expect(client.received).toBe("");
    cluster.bar(0);
    cluster.move(0, 2);
    await cluster.harness.links.connect();
    await outcomeOf(client);
    await client.expect("*-1\r\n");
  });

  test("returns CLUSTERDOWN if the slot gets no new leader", async () => {
    const client = await loseLeader("XREAD BLOCK 100 STREAMS b 0", "XADD b 1 f v");
    await outcomeOf(client);
    await client.expect("-CLUSTERDOWN");
  });

  test.each([0, 1])(
    "does not return nil from a leader that does not know yet that it was replaced, at node %i",
    async (node) => {
      const client = (await start(node)).send("BLPOP b 1\r\n");
      await cluster.settle();
      cluster.harness.topology.lag(0);
      cluster.move(0, 2);
      await (await cluster.harness.client(2)).send("RPUSH b x\r\n").expect(":1\r\n");
      await cluster.clock.advanceAsync(1000);
      await cluster.settle();
      cluster.harness.topology.catchUp(0);
      await outcomeOf(client);
      await client.expect(POPPED);
    },
  );
});

describe("a node that stops", () => {
  test("refuses a forwarded write that was in flight, so that it is retried at the new leader", async () => {
    const client = await start(1);
    const { links } = cluster.harness;
    const release = links.hold("requests");
    client.send("INCR b\r\n");
    await waitFor(() => cluster.node(1).calls.forwardingClient.inFlightCount === 1);
    const stopped = cluster
      .node(0)
      .calls.forwardingServer.stop()
      .then(() => links.peers[0]?.stop());
    await cluster.settle();
    release();
    await stopped;
    cluster.move(0, 2);
    await client.expect(":1\r\n");
  });

  test("answers pending commands and closes without a TCP reset, even if the client keeps sending", async () => {
    const client = await start(1);
    const errors: Error[] = [];
    const socket = Object.assign(client.socket, { allowHalfOpen: true }).on("error", (error) => errors.push(error));
    await cluster.fence(0);
    client.send("INCR b\r\n");
    await arrived(1);
    const stopped = cluster.node(1).server.stop();
    client.send("INCR b\r\n");
    await arrived(2);
    cluster.serve(0, 0);
    await waitFor(() => socket.readableEnded);
    for (let i = 0; i < 3; i++) await new Promise((resolve) => socket.write("INCR b\r\n", () => setImmediate(resolve)));
    expect([client.received, errors]).toEqual([":1\r\n:2\r\n", []]);
    socket.end();
    await stopped;
    expect(cluster.indexOf(0)).toBe(2);
  });
});
