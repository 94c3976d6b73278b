import { expect, test } from "vitest";
import { engineOf, engineReportSchema, makeEngineReport } from "../../../../node/meta/reports/engine-report.ts";

test("engineOf reads LevelDB from the report of a node of 0.7.0, and nothing if the node has not reported or chosen", () => {
  expect(engineOf({ storage: engineReportSchema.parse({ engine: "LevelDB", requested: "LevelDB" }) })).toBe("LevelDB");
  expect([engineOf(null), engineOf({ storage: engineReportSchema.parse({}) })]).toEqual([undefined, undefined]);
});

test("an engine report names RocksDB, and fits its schema even with a very long description of damage", () => {
  expect(engineReportSchema.parse(makeEngineReport({ damage: "x".repeat(5000) }))).toMatchObject({ engine: "RocksDB" });
});
