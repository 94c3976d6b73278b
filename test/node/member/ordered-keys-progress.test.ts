import { expect, test } from "vitest";
import { type ReplicaIndex, reportOrderedKeys } from "../../../node/member/ordered-keys-progress.ts";
import { replicaId, tableId } from "../../../node/meta/ids.ts";
import { orderedKeysReportSchema } from "../../../node/meta/reports/ordered-keys-report.ts";

function indexOf(replica: number, over: Partial<ReplicaIndex> = {}): ReplicaIndex {
  return { table: tableId(1), replica: replicaId(replica), keyCount: 100, isComplete: true, builtShare: 1, ...over };
}

test("the progress of index builds is reported in keys for each table", () => {
  const building = indexOf(7, { keyCount: 901, isComplete: false, builtShare: 0.5 });
  expect(reportOrderedKeys([indexOf(9), indexOf(3, { table: tableId(2) }), building])).toEqual([
    { table: 1, readyReplicas: 1, knownUpTo: 9, unready: [7], indexedKeys: 550, keys: 1001 },
    { table: 2, readyReplicas: 1, knownUpTo: 3, indexedKeys: 100, keys: 100 },
  ]);
});

test("a truncated report about 16,384 replicas never implies that an incomplete index is ready", () => {
  const indexes = Array.from({ length: 16_384 }, (_, i) => indexOf(16_384 - i, { isComplete: i % 2 === 1 }));
  const report = orderedKeysReportSchema.parse(reportOrderedKeys(indexes)[0]);
  const vouched = indexes.filter(({ replica }) => replica <= report.knownUpTo && !report.unready?.includes(replica));
  expect([report.readyReplicas, vouched.length]).toEqual([8192, 65]);
  expect(vouched.filter(({ isComplete }) => !isComplete)).toEqual([]);
});
