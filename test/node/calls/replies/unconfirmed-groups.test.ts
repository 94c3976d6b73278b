/** Tests multi-slot transactions in a table with `minInSyncReplicas`. The tests set the index that each follower acknowledges. */

import { afterEach, describe, expect, it } from "vitest";
import { NO_REPLICAS } from "../../../../node/calls/replies/refusals.ts";
import { MAX_BATCHES, UnconfirmedGroups } from "../../../../node/calls/replies/unconfirmed-groups.ts";
import { TableView } from "../../../../node/calls/tables.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { Harness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TABLE = tableId(1);
/** The slots of the keys `b` and `a`. */
const [B, A] = [0, 3];
const DOWN = -1;

describe("with minInSyncReplicas: 1", () => {
  const listeners = new Set<() => void>();
  let clock: VirtualClock;
  let harness: Harness;
  let acknowledged: number[];

  afterEach(async () => {
    const stopped = harness.stop();
    await clock.advanceAsync(2000);
    await stopped;
  });

  async function start() {
    clock = new VirtualClock();
    acknowledged = [0, 0, 0, 0];
    harness = await new Harness({ clock, tables: [{ name: "default", slots: 4, leaders: "Together" }] }).start();
    for (const { calls } of harness.nodes) {
      calls.held.followers = {
        countFollowersAt: ({ slot, index }) => Number(index <= (acknowledged[slot] as number)),
        onProgress: (changed) => {
          listeners.add(changed);
          return () => listeners.delete(changed);
        },
      };
    }
    changeTable({ minInSyncReplicas: 1 });
    return [await harness.client(), await harness.client()] as const;
  }

  function changeTable(change: object) {
    const { topology } = harness;
    topology.replace({ tables: new Map([...topology.value.tables].map(([id, one]) => [id, { ...one, ...change }])) });
  }

  function acknowledge(slot: number, index: number) {
    acknowledged[slot] = index;
    for (const listener of [...listeners]) listener();
  }

  const untilWritten = (slot: number, index: number) =>
    waitFor(() => harness.executors.find(TABLE, slot)?.state.index === index);

  /** Waits for a PING round trip, so that any reply that was ready before has arrived. */
  async function settle() {
    await (await harness.client()).send("PING\r\n").expect("+PONG\r\n");
  }

  it.each([false, true])(
    "a write waits until an earlier transaction is replicated in all its slots (the transaction timed out: %s)",
    async (isLate) => {
      const [first, second] = await start();
      first.send("MSET a 1 b 1\r\n");
      await untilWritten(B, 1);
      await settle();
      if (isLate) await clock.advanceAsync(20_000);
      second.send("INCR b\r\n");
      await untilWritten(B, 2);
      acknowledge(B, 2);
      await settle();
      expect(second.received).toBe("");
      acknowledge(A, 1);
      await second.expect(":2\r\n");
    },
  );

  it("a write does not wait for a later transaction", async () => {
    const [first, second] = await start();
    first.send("INCR b\r\n");
    await untilWritten(B, 1);
    await settle();
    second.send("MSET a 1 b 1\r\n");
    await untilWritten(B, 2);
    await settle();
    acknowledge(B, 1);
    await first.expect(":1\r\n");
  });

  it("a transaction is refused while one of its slots lacks followers, but writes to its other slots succeed", async () => {
    const [first, second] = await start();
    acknowledge(A, DOWN);
    acknowledge(B, 9);
    first.send("MSET a 5 b 5\r\n");
    await settle();
    await clock.advanceAsync(2200);
    await first.expect(`-${NO_REPLICAS}\r\n`);
    await second.send("INCR b\r\n").expect(":1\r\n");
  });

  it("a refused EXEC does not wait for the followers of the previous transaction's slots", async () => {
    const [first, second] = await start();
    for (const slot of [A, B]) acknowledge(slot, 9);
    await first.send("MSET a 1 b 1\r\n").expect("+OK\r\n");
    await second.send("MULTI\r\nINCR b\r\nINCR a\r\n").expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    changeTable({ leaders: undefined });
    acknowledge(A, DOWN);
    await second.send("EXEC\r\n").until(() => second.received.includes("CROSSSLOT"));
  });
});

it("unconfirmed transactions beyond MAX_BATCHES are merged into the last batch, and still delay later writes", () => {
  const [groups, table] = [new UnconfirmedGroups(), new TableView(TABLE, "default", hashLayout(2))];
  const lastTurn = MAX_BATCHES + 5;
  for (let turn = 1; turn <= lastTurn; turn++) groups.add(table, turn, [{ slot: 0, index: turn }]);
  groups.advance((_, { index }) => index < lastTurn);
  expect([MAX_BATCHES - 1, MAX_BATCHES].map((turn) => groups.holdsUp(table, turn))).toEqual([false, true]);
  groups.advance(() => true);
  expect(groups.holdsUp(table, lastTurn)).toBe(false);
});
