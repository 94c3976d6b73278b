import { expect, test } from "vitest";
import { replicaId } from "../../../../node/meta/ids.ts";
import { SlotsAheadFinder } from "../../../../node/shard/time/slots-ahead.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

test("after the clock is set back, a slot is reported as ahead until the clock catches up", async () => {
  const world = new VirtualClock();
  let offsetMs = 1e9 + 60_000;
  const clock = {
    after: world.after.bind(world),
    monotonicMs: () => world.monotonicMs(),
    wallMs: () => world.monotonicMs() + offsetMs,
  };
  const machine = new ReplicaMachine(clock);
  await machine.start();
  await machine.host.create([0, 1].map((slot) => ({ table: TABLE, slot, replica: replicaId(slot + 1) })));
  await machine.replica(0).becomeLeader(1);
  const { time, executors } = machine.plane;
  const finder = new SlotsAheadFinder(clock, time);
  const findAfter = (durationMs: number) => {
    world.advance(durationMs);
    executors.endTurn();
    return finder.find(executors.all());
  };
  expect(findAfter(0)).toEqual([]);
  offsetMs -= 60_000;
  time.rewind(clock.wallMs(), clock.monotonicMs());
  executors.endTurn();
  await machine.replica(1).becomeLeader(1);
  expect(findAfter(0)).toEqual([{ table: TABLE, slot: 0, aheadMs: 60_000 }]);
  // After 80 s, the clock has passed the time of the slot's last entry, but the slot's own time is still ahead.
  expect(findAfter(80_000)).toEqual([{ table: TABLE, slot: 0, aheadMs: 20_000 }]);
  expect(findAfter(31_000)).toEqual([]);
});
