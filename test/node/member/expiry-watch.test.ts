import { expect, test } from "vitest";
import { ExpiryWatch, type WatchedPlane } from "../../../node/member/expiry-watch.ts";
import { NodeReporter, type ReportSources } from "../../../node/member/node-report.ts";
import { replicaId, tableId } from "../../../node/meta/ids.ts";
import { lateExpirySchema } from "../../../node/meta/reports/late-expiry.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { ReplicaMachine } from "../../support/replication/replica-machine.ts";

const [EXACT, APPROXIMATE] = [1, 2];
/** A sweep of this many small records takes 100 s. */
const RECORD_COUNT = 3_200_000;

/** Returns a function that keeps the table's expiry lag at a given value for some seconds, and then returns the reported lag. */
function watchTable(table: number) {
  const shard = { recordCount: RECORD_COUNT, data: { sizeBytes: 2 ** 28 } };
  const replicas = [EXACT, APPROXIMATE].map((id) => ({ table: id, slot: 0, shard }));
  const watch = new ExpiryWatch();
  let nowMs = 0;
  return (lagSeconds: number, seconds: number): number | undefined => {
    const engine = {
      slot: (id: number) => id,
      expirer: { lag: { measureMs: () => 0 } },
      sweeper: { lagMsOf: (id: number) => (id === table ? 1000 * lagSeconds : 0) },
    };
    const plane = { replicas: { all: () => replicas }, engine } as unknown as WatchedPlane;
    const report = () => watch.report(plane, nowMs, (id) => id === APPROXIMATE);
    report();
    nowMs += 1000 * seconds;
    const [late] = report();
    return late?.table === table ? late.lagMs / 1000 : undefined;
  };
}

test.each([
  ["an overloaded exact table", EXACT, 40, undefined],
  ["an exact table beside a large approximate one", EXACT, 121, 121],
  ["an approximate table within two sweeps", APPROXIMATE, 320, undefined],
  ["an approximate table far beyond two sweeps", APPROXIMATE, 321, 321],
])("the lasting lag of %s is judged by what is usual for it", (_, table, lagSeconds, reported) => {
  expect(watchTable(table)(lagSeconds, 3600)).toBe(reported);
});

test("a lag is reported only after three minutes without a break, and then until it is usual again", () => {
  const keep = watchTable(EXACT);
  expect([keep(7200, 179), keep(0, 1), keep(7200, 179)]).toEqual([undefined, undefined, undefined]);
  expect([keep(7200, 1), keep(61, 600), keep(60, 1)]).toEqual([7200, 61, undefined]);
});

test("the heartbeat has the worst lag of a table's followers while their expiry stands still, and nothing before", async () => {
  const clock = new VirtualClock();
  const machine = new ReplicaMachine(clock);
  await machine.start();
  const { plane } = machine;
  const [table, slots] = [tableId(EXACT), [0, 1]];
  await machine.host.create(slots.map((slot) => ({ table, slot, replica: replicaId(1 + slot) })));
  const sources = { clock, plane: () => plane, peering() {}, server() {}, diskBytes: () => 0 };
  const reporter = new NodeReporter(sources as unknown as ReportSources);
  plane.setActiveExpiry(false);
  for (const slot of slots) {
    await machine.replica(slot).becomeLeader(1);
    await machine.run(slot, "SET", "session", "v", "EX", 2 - slot);
  }
  await plane.save();
  clock.advance(101_000);
  for (const slot of slots) {
    await machine.run(slot, "SET", "other", "advances the slot's time");
    machine.replica(slot).becomeFollower(2);
  }
  expect(reporter.load()).not.toHaveProperty("lateExpiry");
  clock.advance(180_000);
  expect(lateExpirySchema.parse(reporter.load().lateExpiry)).toEqual([{ table, lagMs: 280_000 }]);
});
