import { expect, test } from "vitest";
import { engineOf, engineReportSchema, makeEngineReport } from "../../../../node/meta/reports/engine-report.ts";

test("a node that sends no report has LevelDB; one that is unheard or undecided has no engine", () => {
  expect(engineOf({})).toBe("LevelDB");
  expect(engineOf(null)).toBeUndefined();
  expect(engineOf({ storage: makeEngineReport(undefined, "auto") })).toBeUndefined();
  expect(engineOf({ storage: makeEngineReport({ engine: "RocksDB" }, "auto") })).toBe("RocksDB");
});

test("names the requested engine, and fits the schema whatever the blocker's length", () => {
  const report = makeEngineReport({ engine: "LevelDB", blocker: "x".repeat(5000) }, "rocksdb");
  expect(engineReportSchema.parse(report)).toMatchObject({ engine: "LevelDB", requested: "RocksDB" });
  expect(makeEngineReport({ engine: "LevelDB" }, "auto").requested).toBeUndefined();
});
