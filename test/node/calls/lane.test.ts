/** Tests that one client's calls stay in order, whatever they wait for and whichever nodes lead their slots. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { command } from "../../support/clients/resp-client.ts";
import { openHarness } from "../../support/nodes/open-nodes.ts";
import type { HarnessOptions } from "../../support/nodes/server-harness.ts";
import { budget } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";

const TABLE = tableId(1);
/** Keys of the slots 0 to 3 of a table with four slots. */
const KEYS = ["b", "c", "d", "a"] as const;

async function start(options: HarnessOptions = {}) {
  const own = await openHarness({ nodeCount: 3, tables: [{ name: "default", slots: 4 }], ...options });
  const leaders = [0, 1, 2, 0];
  const slots = leaders.map((node, slot) => own.nodes[node]?.executors.find(TABLE, slot));
  // All nodes share one executor for each slot, so a new leader has all the data, as if it had the whole log.
  for (const [node, { executors }] of own.nodes.entries()) {
    executors.find = (_table, slot) => (leaders[slot] === node ? slots[slot] : undefined);
  }
  const handOver = (slot: number, to: number) => {
    leaders[slot] = to;
    const node = own.node(to).id;
    const assignments = (own.topology.value.assignments.get(TABLE) ?? []).map((old, i) =>
      i === slot ? { ...old, term: old.term + 1, replicas: old.replicas.map((one) => ({ ...one, node })) } : old,
    );
    own.topology.replace({ assignments: new Map([[TABLE, assignments]]) });
  };
  const executorOf = (slot: number) => slots[slot] as NonNullable<(typeof slots)[0]>;
  /** Makes the slot's next command wait for a disk read, until the returned `load` is called. */
  const stall = (slot: number) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    Object.assign(executorOf(slot), { missNext: 1, loaded: () => promise });
    return { missed: () => waitFor(() => executorOf(slot).missNext === 0), load: resolve };
  };
  return { own, stall, handOver, executorOf, forwarder: own.node(0).calls.forwardingClient };
}

test("pipelines get the same replies as from a single Redis despite leader changes, paused slots and cache misses", async () => {
  const { own, handOver, executorOf } = await start();
  const clients = [await own.client(0), await own.client(0), await own.client(1)];
  const kind = fc.constantFrom("write", "write", "read", "read", "large", "exec", "move", "pause", "miss", "turn");
  const steps = fc.array(fc.record({ kind, slot: fc.nat(3), who: fc.nat(2) }), { minLength: 20, maxLength: 80 });
  let round = 0;
  await fc.assert(
    fc.property(steps, async (all) => {
      round++;
      const lengths = new Map<string, number>();
      const expected = ["", "", ""];
      for (const { kind, slot, who } of all) {
        const key = `{${KEYS[slot]}}${round}/${who}`;
        if (kind === "move") handOver(slot, who);
        else if (kind === "pause") executorOf(slot).isServing = who === 0;
        else if (kind === "miss") executorOf(slot).missNext = who + 1;
        else if (kind === "turn") await nextTurn();
        else {
          const length = (lengths.get(key) ?? 0) + (kind === "read" ? 0 : 1);
          lengths.set(key, length);
          const asked = kind === "read" ? command("STRLEN", key) : command("APPEND", key, "x");
          if (kind === "large")
            clients[who]?.send(command("SETNX", key, "") + command("SETNX", key, "v".repeat(270_000)));
          if (kind === "large") expected[who] += `:${length === 1 ? 1 : 0}\r\n:0\r\n`;
          clients[who]?.send(kind === "exec" ? command("MULTI") + asked + command("EXEC") : asked);
          expected[who] += `${kind === "exec" ? "+OK\r\n+QUEUED\r\n*1\r\n" : ""}:${length}\r\n`;
        }
      }
      for (const slot of KEYS.keys()) executorOf(slot).isServing = true;
      for (const [who, client] of clients.entries()) await client.expect(expected[who] as string);
    }),
    { numRuns: budget(100), endOnFailure: true },
  );
});

test("a new topology pauses a pipeline only if it changes a slot that has commands in flight", async () => {
  const { own, handOver, forwarder } = await start();
  const { statistics } = own.node(0).server;
  const release = own.links.hold("requests");
  const client = await own.client(0);
  const inFlight: number[] = [];
  for (const [i, changedSlot] of [2, 2, 1].entries()) {
    handOver(changedSlot, 2);
    client.send(command("INCR", KEYS[1]));
    await waitFor(() => statistics.readCount === i + 1);
    inFlight.push(forwarder.inFlightCount);
  }
  expect(inFlight).toEqual([1, 2, 2]);
  release();
  await client.expect(":1\r\n:2\r\n:3\r\n");
});

test("a refused write is never executed after a later write of its client", async () => {
  const { own, executorOf } = await start();
  const release = own.links.hold("answers");
  const client = await own.client(0);
  for (const value of [1, 2]) {
    executorOf(1).isServing = value === 2;
    client.send(command("SET", KEYS[1], value));
    await waitFor(() => own.links.arrived.length === value);
  }
  release();
  client.send(command("GET", KEYS[1]));
  await waitFor(() => /\$1\r\n.\r\n/.test(client.received));
  expect(client.received).toBe("+OK\r\n+OK\r\n$1\r\n2\r\n");
});

test.each([0, 1])("a pipelined read never sees older data than the read before it, at node %i", async (node) => {
  const { own, stall } = await start();
  const { missed, load } = stall(0);
  const client = (await own.client(node)).send(command("EXISTS", "{b}flag") + command("EXISTS", "{b}data"));
  await missed();
  await (await own.client(0)).send(command("MSET", "{b}flag", 1, "{b}data", 1)).expect("+OK\r\n");
  load();
  await client.expect(":1\r\n:1\r\n");
});

test("when the leader refuses a read, an earlier read of another slot is not resent", async () => {
  const { own, stall, handOver } = await start();
  const { missed, load } = stall(0);
  const release = own.links.hold("requests");
  const client = (await own.client(1)).send(command("EXISTS", KEYS[0]) + command("STRLEN", KEYS[3]));
  await waitFor(() => own.nodes[1]?.calls.forwardingClient.inFlightCount === 2);
  handOver(3, 2);
  release();
  await missed();
  load();
  await client.expect(":0\r\n:0\r\n");
  expect(own.links.arrived).toEqual(["EXISTS", "STRLEN", "STRLEN"]);
});

test("writes that wait for the disk are still executed after their client resets the connection", async () => {
  const { own, stall } = await start();
  const { missed, load } = stall(0);
  const client = (await own.client(0)).send(KEYS.map((key) => command("INCR", key) + command("GET", key)).join(""));
  await missed();
  client.socket.resetAndDestroy();
  const other = await own.client(0);
  await other.send(command("PING")).expect("+PONG\r\n");
  load();
  await waitFor(() => own.nodes[0]?.server.clients.count === 1);
  await other.send(command("DBSIZE")).expect(":4\r\n");
});

test("CLIENT PAUSE also delays a write that was already waiting for the disk", async () => {
  const { own, stall } = await start();
  const { missed, load } = stall(0);
  const client = (await own.client(0)).send(command("INCR", "b"));
  await missed();
  const admin = await own.client(0);
  await admin.send(command("CLIENT", "PAUSE", 600_000, "WRITE")).expect("+OK\r\n");
  load();
  await admin.send(command("EXISTS", "b") + command("CLIENT", "UNPAUSE")).expect(":0\r\n+OK\r\n");
  await client.expect(":1\r\n");
});
