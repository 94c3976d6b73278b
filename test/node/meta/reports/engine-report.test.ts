import { expect, test } from "vitest";
import { engineOf, engineReportSchema, makeEngineReport } from "../../../../node/meta/reports/engine-report.ts";

test("engineOf assumes LevelDB if a node's report omits the engine, and nothing if the node has not reported or chosen", () => {
  expect(engineOf({})).toBe("LevelDB");
  expect(engineOf(null)).toBeUndefined();
  expect(engineOf({ storage: makeEngineReport(undefined, "auto") })).toBeUndefined();
  expect(engineOf({ storage: makeEngineReport({ engine: "RocksDB" }, "auto") })).toBe("RocksDB");
});

test("an engine report names the requested engine, and fits its schema even with a very long blocker", () => {
  const report = makeEngineReport({ engine: "LevelDB", blocker: "x".repeat(5000) }, "rocksdb");
  expect(engineReportSchema.parse(report)).toMatchObject({ engine: "LevelDB", requested: "RocksDB" });
  expect(makeEngineReport({ engine: "LevelDB" }, "auto").requested).toBeUndefined();
});
