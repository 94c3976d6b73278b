import { expect, test } from "vitest";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import { formatTimeLeft } from "../../../node/meta/reports/disk-forecast.ts";
import { diagnose } from "../../../operator/diagnosis/diagnose.ts";
import type { PreviousFinding } from "../../../operator/diagnosis/facts.ts";
import { IDLE_LOAD, nodeReply, snapshotOf } from "../../console/server/core/snapshots.ts";

function find(days: number, state = "Ok", previous: PreviousFinding[] = []) {
  const filling: Partial<NodeReply> = {
    load: { ...IDLE_LOAD, roomBytes: 2 ** 30, disk: { state, sizeBytes: 2 ** 32, availableBytes: 2 ** 31 } },
    diskForecast: { bytesPerDay: 1, fullInSeconds: days * 86_400, basisSeconds: 86_400 },
  };
  const { status, nodes, tables } = snapshotOf({ nodes: [nodeReply(0, filling), nodeReply(1), nodeReply(2)] });
  const facts = { status, nodes, tables, backups: [], reported: [], previous, holdersOf: () => new Map() };
  return diagnose(facts)
    .ofCluster()
    .filter(({ reason }) => reason.startsWith("Disk"));
}

test("DiskFillingUp is raised if a disk will be full in under three days, and clears once the forecast reaches 4.5 days", () => {
  expect(find(3)).toEqual([]);
  const near = find(2);
  const figures = ["demo-nodes-0: 2 GiB of 4 GiB free, 1 GiB above the watermark, full in 2 days"];
  expect(near).toMatchObject([{ reason: "DiskFillingUp", severity: "warning", nodes: ["demo-nodes-0"], figures }]);
  // The text must not depend on the forecast, or the condition that shows it would be rewritten for each new forecast.
  expect(find(4, "Ok", near).map(({ text }) => text)).toEqual(near.map(({ text }) => text));
  expect(find(4.5, "Ok", near)).toEqual([]);
});

test("a disk with low space gets only DiskSpaceLow, which includes the forecast", () => {
  expect(find(1, "Low")).toMatchObject([
    { reason: "DiskSpaceLow", figures: [expect.stringMatching(/full in 24 hours$/)] },
  ]);
});

test.each([
  [1, "1 minute"],
  [7140, "119 minutes"],
  [7200, "2 hours"],
  [172_800, "2 days"],
])("%i seconds left are formatted as %s", (seconds, text) => {
  expect(formatTimeLeft(seconds)).toBe(text);
});
