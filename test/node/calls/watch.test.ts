/** Tests WATCH and EXEC while the watched slot changes its leader. */

import * as fc from "fast-check";
import { afterEach, describe, test } from "vitest";
import type { RespClient } from "../../support/clients/resp-client.ts";
import { MovingSlots } from "../../support/nodes/moving-slots.ts";
import { budget, hangLimitMs } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";

const OK = "+OK\r\n";
const EXEC = "MULTI\r\nINCR {b}runs\r\nEXEC\r\n";
const QUEUED = "+OK\r\n+QUEUED\r\n";
const NIL = `${QUEUED}*-1\r\n`;
const ran = (count: number) => `${QUEUED}*1\r\n:${count}\r\n`;

let cluster: MovingSlots;
afterEach(async () => {
  const stopped = cluster.harness.stop();
  await cluster.clock.advanceAsync(2000);
  await stopped;
});

/** Starts the cluster, and returns two clients of `node`. Node 0 leads slot 0, which has `b` and all keys tagged `{b}`. */
async function start(node: number, { minInSync = 0 } = {}) {
  cluster = await new MovingSlots().start(minInSync);
  return { client: await cluster.harness.client(node), other: await cluster.harness.client(node) };
}

async function expectOneRun(client: RespClient): Promise<void> {
  await client.expect(ran(1));
  await client.send("GET {b}runs\r\n").expect("$1\r\n1\r\n");
}

describe.each([0, 1])("for a client at node %i", (node) => {
  describe.each([[[2]], [[1]], [[2, 0]], [[1, 2]]])("whose slot is handed over to the nodes %j", (leaders) => {
    test.each([0, 1])("EXEC runs if only other keys were written, with %i followers in sync", async (minInSync) => {
      const { client, other } = await start(node, { minInSync });
      await client.send("SET b 1 EX 1000\r\nWATCH b {b}absent\r\n").expect(OK + OK);
      for (const to of leaders) {
        await other.send("SET {b}other b\r\n").expect(OK);
        cluster.move(0, to);
      }
      // The SET and the EXEC run in one event-loop iteration, so EXEC must also check log entries that are not on disk yet.
      await client.send(`SET {b}other 1\r\n${EXEC}`).expect(OK);
      await expectOneRun(client);
    });

    test.each(["before", "after"])(
      "EXEC returns nil if a watched key was changed and changed back %s the hand-over",
      async (when) => {
        const { client, other } = await start(node);
        await client.send("SET b 1\r\nWATCH b\r\n").expect(OK + OK);
        const change = () => other.send("SET b 2\r\nSET b 1\r\n").expect(OK + OK);
        if (when === "before") await change();
        for (const to of leaders) cluster.move(0, to);
        if (when === "after") await change();
        await client.send(`${EXEC}EXISTS {b}runs\r\n`).expect(`${NIL}:0\r\n`);
      },
    );
  });

  test.each([[[2]], [[1]], [[2, 0]]])(
    "an EXEC that arrives during a hand-over runs exactly once (next leaders: %j)",
    async (leaders) => {
      const { client } = await start(node);
      await client.send("WATCH b\r\n").expect(OK);
      await cluster.fence(0);
      client.send(EXEC);
      for (const to of leaders) {
        await cluster.settle();
        cluster.assign(0, to);
      }
      await cluster.settle();
      cluster.serve(0, leaders.at(-1));
      await expectOneRun(client);
    },
  );

  test.each([0, 1, 2])(
    "a WATCH that arrives during a hand-over succeeds once the slot is served by node %i",
    async (to) => {
      const { client } = await start(node);
      await cluster.fence(0);
      client.send("WATCH b\r\n");
      if (node === 1) await waitFor(() => cluster.harness.links.watchCount === 1);
      await cluster.settle();
      if (to === 0) cluster.serve(0, 0);
      else cluster.move(0, to);
      await client.expect(OK);
      await expectOneRun(client.send(EXEC));
    },
  );

  test.each([1, 2])(
    "EXEC returns nil after a failover, which may have lost a write of the watched key (new leader: node %i)",
    async (to) => {
      const { client } = await start(node);
      await client.send("WATCH b\r\n").expect(OK);
      cluster.bar(0);
      cluster.move(0, to);
      await client.send(EXEC).expect(NIL);
      await client.send("WATCH b\r\n").expect(OK);
      cluster.move(0, 3 - to);
      await expectOneRun(client.send(EXEC));
    },
  );

  test("a key that was written before it was watched does not count as changed after a hand-over", async () => {
    const { client } = await start(node);
    await client.send("WATCH {b}1\r\nWATCH {b}2\r\nSET b 1\r\n").expect(OK.repeat(3));
    cluster.move(0, 2);
    await client.send("WATCH b\r\n").expect(OK);
    cluster.move(0, 1);
    await expectOneRun(client.send(EXEC));
  });

  test("EXEC returns nil if the leader has restarted without the managers since the WATCH", async () => {
    const { client } = await start(node);
    await client.send("WATCH b\r\n").expect(OK);
    cluster.raiseTerm(0);
    await client.send(EXEC).expect(NIL);
  });
});

test("an EXEC that is in flight during a hand-over runs exactly once", async () => {
  const { client } = await start(1);
  await client.send("WATCH b\r\n").expect(OK);
  const release = cluster.harness.links.hold("requests");
  client.send(EXEC);
  await waitFor(() => cluster.node(1).calls.forwardingClient.inFlightCount === 1);
  cluster.move(0, 2);
  release();
  await expectOneRun(client);
});

test("EXEC returns nil after the watched slot's leader restarts, even if the client's node learns of it late", async () => {
  const { client } = await start(1);
  const { topology, links } = cluster.harness;
  await client.send("WATCH b\r\n").expect(OK);
  cluster.move(0, 2);
  topology.lag(1);
  // Simulate a restart of node 2. To the other nodes, it is a takeover: a new term without a hand-over.
  cluster.move(0, 2);
  client.send(EXEC);
  await waitFor(() => links.arrived.length === 1);
  await cluster.settle();
  topology.catchUp(1);
  await client.expect(NIL);
});

test.each([1, 2])(
  "EXEC returns nil if the link to the old leader broke, since it may have restarted (new leader: node %i)",
  async (to) => {
    const { client } = await start(1);
    const { links } = cluster.harness;
    await client.send("WATCH b\r\nGET b\r\n").expect(`${OK}$-1\r\n`);
    links.disconnect();
    cluster.move(0, to);
    await links.connect();
    await client.send(EXEC).expect(NIL);
    await client.send("WATCH b\r\n").expect(OK);
    cluster.move(0, 3 - to);
    await expectOneRun(client.send(EXEC));
  },
);

test("a WATCH stays valid after the old leader has handed over and shut down cleanly", async () => {
  const { client } = await start(1);
  const { links } = cluster.harness;
  await client.send("WATCH b\r\n").expect(OK);
  cluster.move(0, 2);
  await cluster.node(0).calls.forwardingServer.stop();
  await links.peers[0]?.stop();
  await waitFor(() => [...(links.peers[1]?.links ?? [])].every(({ peer }) => peer !== cluster.node(0).id));
  await expectOneRun(client.send(EXEC));
});

const anyKey = fc.constantFrom("{b}1", "{b}2", "{b}3", "{b}4");
const anyStep = fc.oneof(
  fc.record({ kind: fc.constant("watch" as const), key: anyKey }),
  fc.record({ kind: fc.constantFrom("set" as const, "del" as const), key: anyKey }),
  fc.record({ kind: fc.constant("handOver" as const), by: fc.constantFrom(1, 2) }),
);
const anyRound = fc.record({
  node: fc.nat(2),
  first: anyKey,
  steps: fc.array(anyStep, { maxLength: 8 }),
  isExecFenced: fc.boolean(),
});

test(
  "EXEC runs if and only if no watched key has changed, whenever hand-overs happen",
  async () => {
    const { other } = await start(1);
    const clients = await Promise.all([0, 1, 2].map((node) => cluster.harness.client(node)));
    const present = new Set<string>();
    let [leader, runCount] = [0, 0];
    const handOver = (by: number) => {
      leader = (leader + by) % 3;
      cluster.move(0, leader);
    };
    const property = fc.property(anyRound, async ({ node, first, steps, isExecFenced }) => {
      const client = clients[node] as RespClient;
      const watched = new Set<string>();
      let isTouched = false;
      for (const step of [{ kind: "watch", key: first } as const, ...steps]) {
        if (step.kind === "handOver") handOver(step.by);
        else if (step.kind === "watch") {
          await client.send(`WATCH ${step.key}\r\n`).expect(OK);
          watched.add(step.key);
        } else {
          const isChange = step.kind === "set" ? Boolean(present.add(step.key)) : present.delete(step.key);
          if (step.kind === "set") await other.send(`SET ${step.key} same\r\n`).expect(OK);
          else await other.send(`DEL ${step.key}\r\n`).expect(`:${Number(isChange)}\r\n`);
          isTouched ||= isChange && watched.has(step.key);
        }
      }
      if (isExecFenced) await cluster.fence(0);
      await client.send(EXEC).expect(QUEUED);
      if (isExecFenced) handOver(1);
      await client.expect(isTouched ? "*-1\r\n" : `*1\r\n:${++runCount}\r\n`);
    });
    await fc.assert(property, { numRuns: budget(200), endOnFailure: true });
  },
  hangLimitMs(),
);
