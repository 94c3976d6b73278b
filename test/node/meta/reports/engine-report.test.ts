import { expect, test } from "vitest";
import { engineReportSchema, makeEngineReport } from "../../../../node/meta/reports/engine-report.ts";

test("an engine report names RocksDB, and fits its schema even with a very long description of damage", () => {
  expect(engineReportSchema.parse(makeEngineReport({ damage: "x".repeat(5000) }))).toMatchObject({ engine: "RocksDB" });
});
