import * as fc from "fast-check";
import { expect, test } from "vitest";
import { DurationHistogram } from "../../../node/base/durations.ts";
import { finishSteps } from "../../../node/base/steps.ts";
import { CommandCounts, rowOfKind } from "../../../node/calls/command-counts.ts";
import { LedSlots } from "../../../node/member/slot-census.ts";
import { tableNameSchema } from "../../../node/meta/schemas.ts";
import { KeyspaceCounts } from "../../../node/shard/keyspace-counts.ts";
import { OTHER_TABLES, type TableRow, TableSeries } from "../../../node/status/table-series.ts";
import { budget } from "../../support/random-budget.ts";

const NAMES = ["a", "b", "c", "d", "e"];

function tableNamed(name: string) {
  const counters = { commands: new CommandCounts(), keyspace: new KeyspaceCounts(), commits: new DurationHistogram() };
  return { name, ...counters, led: new LedSlots(), expiryLagMs: 0, clientCount: 1, threadMs: 0 };
}

/** Adds `count` to each of the table's counters that `countersOf` returns. */
function use(table: ReturnType<typeof tableNamed>, count: number): void {
  const { commands, keyspace, commits } = table;
  table.threadMs += count;
  for (let i = 0; i < count; i++) {
    commands.add(rowOfKind("write"), 0, 1);
    commands.addError("full");
    commits.add(1);
  }
  keyspace.hits += count;
  keyspace.misses += count;
  keyspace.expiredKeys += count;
}

function countersOf({ commands, keyspace, commits, threadMs }: TableRow): readonly number[] {
  const { hits, misses, expiredKeys } = keyspace;
  return [
    commands.commands(),
    commands.errors(),
    commands.latency().sumMs,
    hits,
    misses,
    expiredKeys,
    commits?.sumMs ?? 0,
    threadMs,
  ];
}

test("the label of the (other) series is not a valid table name", () => {
  expect(tableNameSchema.safeParse(OTHER_TABLES).success).toBe(false);
});

test("counters never decrease or count twice as tables move in and out of the (other) series", async () => {
  const change = fc.record({
    name: fc.constantFrom(...NAMES),
    what: fc.constantFrom("use", "use", "use", "delete", "replace"),
    count: fc.nat(300),
  });
  const round = fc.record({ changes: fc.array(change), limit: fc.nat(5), elapsedMs: fc.nat(7_200_000) });
  await fc.assert(
    fc.property(fc.array(round, { minLength: 5 }), (rounds) => {
      const series = new TableSeries(0);
      const tables = new Map<string, ReturnType<typeof tableNamed>>();
      const shown = new Map<string, number>();
      let nowMs = 0;
      for (const { changes, limit, elapsedMs } of rounds) {
        const added = new Map<string, number>();
        for (const { name, what, count } of changes) {
          if (what !== "use") for (const map of [tables, added]) map.delete(name);
          if (what === "delete") continue;
          const table = tables.get(name) ?? tableNamed(name);
          tables.set(name, table);
          use(table, count);
          added.set(name, (added.get(name) ?? 0) + count);
        }
        for (const name of NAMES) if (!tables.has(name)) shown.delete(name);
        series.limit = limit;
        nowMs += elapsedMs;
        finishSteps(series.update(tables.values(), nowMs));
        const own = series.rows.map(({ name }) => name).filter((name) => tables.has(name));
        expect(own).toHaveLength(Math.min(limit, tables.size));
        expect(series.rows.slice(own.length).map(({ name }) => name)).toEqual(
          tables.size > limit ? [OTHER_TABLES] : [],
        );
        for (const [name, count] of added) {
          const label = own.includes(name) ? name : OTHER_TABLES;
          shown.set(label, (shown.get(label) ?? 0) + count);
        }
        for (const row of series.rows) expect(countersOf(row)).toEqual(new Array(8).fill(shown.get(row.name) ?? 0));
        expect(series.rows.reduce((sum, { clientCount }) => sum + clientCount, 0)).toBe(tables.size);
      }
    }),
    { numRuns: budget(60) },
  );
});

test.each<[string, (table: ReturnType<typeof tableNamed>) => unknown]>([
  ["commands", ({ commands }) => Array.from({ length: 500 }, () => commands.addUntimed(0))],
  ["errors", ({ commands }) => Array.from({ length: 50 }, () => commands.addError("unavailable"))],
  ["a slow command", ({ commands }) => commands.add(0, 0, 900)],
  ["thread time", (table) => (table.threadMs = 5000)],
  ["bytes", ({ led }) => (led.sizeBytes = 1e9)],
  ["clients", (table) => (table.clientCount = 500)],
  ["replication lag", ({ led }) => (led.lagMs = 15_000)],
  ["commit lag", ({ led }) => (led.commitLagMs = 2000)],
])("a table that stands out in one measure gets its own series at the next update: %s", (_, fault) => {
  const [quiet, loud] = [tableNamed("quiet"), tableNamed("loud")];
  const series = new TableSeries(1);
  const namesAt = (nowMs: number) => {
    finishSteps(series.update([quiet, loud], nowMs));
    return series.rows.map(({ name }) => name);
  };
  expect(namesAt(0)).toEqual(["quiet", OTHER_TABLES]);
  fault(loud);
  expect(namesAt(15_000)).toEqual(["loud", OTHER_TABLES]);
});

test("the (other) series shows the sum of its tables' sizes and their highest lag", () => {
  const tables = [1, 3, 2].map((n) => {
    const table = tableNamed(`t${n}`);
    Object.assign(table.led, { keyCount: n, lagEntries: n, lagMs: n, commitLagMs: n });
    return table;
  });
  const series = new TableSeries(0);
  for (const nowMs of [0, 1]) finishSteps(series.update(tables, nowMs));
  expect(series.rows).toMatchObject([{ led: { keyCount: 6, lagEntries: 6, lagMs: 3, commitLagMs: 3 } }]);
});
