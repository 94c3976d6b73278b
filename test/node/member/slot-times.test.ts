import { expect, test } from "vitest";
import { type ReplicaWork, SlotTimes, type TableWork } from "../../../node/member/slot-times.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import { MAX_LED_SHARES, threadReportSchema } from "../../../node/meta/reports/thread-report.ts";

const TABLE = 1 as TableId;

/** Returns the report after five seconds in which the table and its replicas did this work. `replicas[i]` is slot i. */
function measure(table: Partial<TableWork>, replicas: readonly Partial<ReplicaWork>[]) {
  const idle = replicas.map((_, slot) => ({
    id: slot,
    slot,
    isLeader: true,
    commandsPerSecond: 0,
    timedMs: 0,
    index: 0,
  }));
  const start: TableWork = { table: TABLE, isTogether: false, chargedMs: 0, clientCommandCount: 0, replicas: idle };
  const times = new SlotTimes();
  expect(times.report(0, () => [start])).toBeUndefined();
  return times.report(5000, () => [
    { ...start, ...table, replicas: idle.map((one, i) => ({ ...one, ...replicas[i] })) },
  ]);
}

const percentsOf = (report: ReturnType<typeof measure>) => report?.slots.map(([, slot, percent]) => [slot, percent]);

test("a slot with a few expensive commands is charged more time than a slot with many cheap ones", () => {
  const report = measure({ chargedMs: 3000 }, [{ commandsPerSecond: 9990 }, { commandsPerSecond: 10, timedMs: 2500 }]);
  expect(percentsOf(report)).toEqual([
    [1, 50],
    [0, 10],
  ]);
  expect(report?.percent).toBe(60);
});

test.each<[string, Partial<TableWork>, Partial<ReplicaWork>]>([
  ["forwarding", { clientCommandCount: 100_000 }, {}],
  ["replay", {}, { index: 95_000 }],
])("the time of %s is not charged to the slots that the node leads", (_, table, followed) => {
  const report = measure({ chargedMs: 2000, ...table }, [
    { commandsPerSecond: 1000 },
    { isLeader: false, ...followed },
  ]);
  expect(percentsOf(report)).toEqual([[0, 2]]);
});

test("a table's background work is not charged to a slot that gets few commands", () => {
  expect(measure({ chargedMs: 4000 }, [{ commandsPerSecond: 2 }])?.percent).toBe(0.2);
});

test("all slots of a Together table are reported as one entry", () => {
  const slots = Array.from({ length: 1024 }, () => ({ commandsPerSecond: 10 }));
  expect(percentsOf(measure({ chargedMs: 2000, isTogether: true }, slots))).toEqual([[0, 40]]);
});

test("the report lists at most MAX_LED_SHARES slots, but its total includes all slots", () => {
  const led = measure(
    { chargedMs: 5000 },
    Array.from({ length: 500 }, () => ({ commandsPerSecond: 100 })),
  );
  expect([led?.slots.length, led?.percent]).toEqual([MAX_LED_SHARES, 100]);
  expect(threadReportSchema.parse({ busyPercent: 100, led }).led).toEqual(led);
});
