import { describe, expect, test } from "vitest";
import type { NodeLoad, TableReply } from "../../../node/meta/api/manager-api.ts";
import { diagnose } from "../../../operator/diagnosis/diagnose.ts";
import type { PreviousFinding } from "../../../operator/diagnosis/facts.ts";
import { IDLE_LOAD, nodeReply, snapshotOf, tableReply } from "../../console/server/core/snapshots.ts";

const TABLE = tableReply(1);
const best = { operationsPerSecond: 500, bytesPerSecond: 2 ** 21 };
const diskLoad = { readsPerSecond: 490, writesPerSecond: 10, bytesPerSecond: 2 ** 21, isSaturated: true, best };
const calm = { ...diskLoad, isSaturated: false };
const reads = { inFlight: 6, backlogPercent: 90, main: { kind: "command", table: TABLE.id, percent: 90 } };
const BY_TABLE = `, and most reads come from the commands of table ${TABLE.name}`;

function find(load: Partial<NodeLoad>, previous: PreviousFinding[] = [], { table = TABLE } = {}) {
  const members = [nodeReply(0, { load: { ...IDLE_LOAD, ...load } }), nodeReply(1), nodeReply(2)];
  const { status, nodes } = snapshotOf({ nodes: members });
  const facts = { status, nodes, tables: [table], backups: [], reported: [], previous, holdersOf: () => new Map() };
  return diagnose(facts)
    .ofCluster()
    .filter(({ reason }) => reason === "DiskSaturated");
}

test.each<[string, Partial<NodeLoad>, string]>([
  ["a table", { diskLoad, reads }, BY_TABLE],
  ["a table on a system without counters", { reads }, BY_TABLE],
  [
    "a table whose reads block the thread",
    { diskLoad: calm, reads: { ...reads, inFlight: 0.9 }, thread: { busyPercent: 5, diskWaitPercent: 90 } },
    BY_TABLE,
  ],
  [
    "a job",
    { diskLoad, reads: { inFlight: 1, main: { kind: "verify", percent: 99 } } },
    ", and most reads come from `pika verify`",
  ],
  ["nobody if many share the reads", { diskLoad, reads: { ...reads, main: { ...reads.main, percent: 30 } } }, ""],
  [
    "writes, and not a light reader",
    { diskLoad, reads: { ...reads, inFlight: 0.1, hasDelayedWrites: true } },
    " by writes",
  ],
])("DiskSaturated blames %s", (_, load, cause) => {
  const tables = cause === BY_TABLE ? [TABLE.name] : [];
  expect(find(load)).toMatchObject([{ text: `the disk of demo-nodes-0 is saturated${cause}`, tables }]);
});

test.each<[string, Partial<NodeLoad>]>([
  ["another process saturates the device", { diskLoad, reads: { inFlight: 0.1 } }],
  ["the device keeps up with many reads", { diskLoad: calm, reads }],
  ["reads wait for a busy thread", { reads: { inFlight: 27, backlogPercent: 0 }, thread: { busyPercent: 95 } }],
  ["the disk is failing", { diskLoad, reads, diskSpeed: { isPrompt: false, isSlow: true } }],
  ["the node reports no disk load", { thread: { busyPercent: 95 } }],
])("DiskSaturated is not raised if %s", (_, load) => {
  expect(find(load)).toEqual([]);
});

describe("if overwrites in one table cause most reads", () => {
  const main = { kind: "replay", table: TABLE.id, percent: 45 };
  const loadOf = (percent: number) => ({ reads: { ...reads, main, overwrites: { table: TABLE.id, percent } } });
  const withSpec = (spec: Partial<TableReply["spec"]>) => ({ table: { ...TABLE, spec: { ...TABLE.spec, ...spec } } });

  test("DiskSaturated names the table and keyCount, although no single reader has most of them", () => {
    expect(find(loadOf(80), [], withSpec({ quota: { maxOpsPerSecond: 1000 } }))).toMatchObject([
      {
        text: "the disk of demo-nodes-0 is saturated, and most reads come from overwrites in table t1",
        remedy: expect.stringMatching(/more IOPS.* table t1 .*`keyCount: Approximate`/),
        tables: ["t1"],
        figures: ["80 % of the reads come from overwrites in table t1"],
      },
    ]);
  });

  test("DiskSaturated first names the memory that stubs need, also for a table that must count exactly", () => {
    const load = { reads: { ...loadOf(80).reads, stubMemoryBytes: 1.5 * 2 ** 30 } };
    const remedies = [{}, withSpec({ orderedKeys: true })].map((cluster) => find(load, [], cluster)[0]?.remedy);
    expect(remedies).toEqual([
      expect.stringMatching(/^raise the nodes' memory limit to 1536Mi.*`keyCount: Approximate`/),
      expect.stringMatching(/^raise the nodes' memory limit to 1536Mi.*add nodes$/),
    ]);
  });

  test.each<[string, number, Parameters<typeof find>[2]]>([
    ["they cause only half", 50, {}],
    ["the table has it already", 80, withSpec({ keyCount: "Approximate" })],
    ["the table has a size quota", 80, withSpec({ quota: { maxBytes: 1e9 } })],
    ["the table has ordered keys", 80, withSpec({ orderedKeys: true })],
    ["the table is a standby", 80, { table: { ...TABLE, standby: { state: "Following" } } }],
  ])("DiskSaturated does not name keyCount if %s", (_, percent, cluster) => {
    expect(find(loadOf(percent), [], cluster)).toMatchObject([{ remedy: expect.not.stringContaining("keyCount") }]);
  });
});

test("DiskSaturated clears only well below its threshold", () => {
  const known = find({ reads });
  const counts = [
    find({ reads: { ...reads, backlogPercent: 70 } }),
    ...[70, 50].map((backlogPercent) => find({ reads: { ...reads, backlogPercent } }, known)),
  ];
  expect(counts.map(({ length }) => length)).toEqual([0, 1, 0]);
});
