import { expect, test } from "vitest";
import { engineReportSchema, makeEngineReport } from "../../../node/meta/reports/engine-report.ts";
import { diagnose } from "../../../operator/diagnosis/diagnose.ts";
import { IDLE_LOAD, nodeReply, snapshotOf } from "../../console/server/core/snapshots.ts";

function findWith(sizesKib: readonly (number | undefined)[]) {
  const members = sizesKib.map((largeReadAheadKib, number) => {
    const storage = engineReportSchema.parse(makeEngineReport({ largeReadAheadKib }));
    return nodeReply(number, { load: { ...IDLE_LOAD, storage } });
  });
  const { status, nodes } = snapshotOf({ nodes: members });
  const facts = { status, nodes, tables: [], backups: [], reported: [], previous: [], holdersOf: () => new Map() };
  return diagnose(facts)
    .ofCluster()
    .filter(({ reason }) => reason === "ReadAheadTooLarge");
}

test("ReadAheadTooLarge names the nodes that report it, their sizes and the size to set", () => {
  expect(findWith([undefined, undefined])).toEqual([]);
  expect(findWith([4096, undefined, 512])).toMatchObject([
    {
      nodes: ["demo-nodes-0", "demo-nodes-2"],
      remedy: expect.stringMatching(/read_ahead_kb .* to 128/),
      figures: ["demo-nodes-0: read_ahead_kb is 4096", "demo-nodes-2: read_ahead_kb is 512"],
    },
  ]);
});
