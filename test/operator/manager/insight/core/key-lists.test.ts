import { expect, test } from "vitest";
import { joinKeyLists, type NodeKeys } from "../../../../../operator/manager/insight/core/key-lists.ts";

function answerOf(node: string, hot: readonly (readonly [digest: number, rate: number, error: number])[]): NodeKeys {
  const key = { key: "k", keyBytes: 1000, database: 0, slot: 1 };
  return {
    kind: "keys",
    node,
    hot: hot.map(([digest, opsPerSecond, errorPerSecond]) => ({ ...key, digest, opsPerSecond, errorPerSecond })),
    usesPerSecond: 500,
    large: [{ ...key, type: "set", sizeBytes: 9 }],
    sampledKeys: 1,
    totalKeys: 5,
  };
}

test("joinKeyLists adds up a hot key's rates from all nodes, and lists a large key only once", () => {
  const joined = joinKeyLists([
    answerOf("a", [
      [1, 100, 30],
      [2, 250, 5],
    ]),
    answerOf("b", [[1, 200, 40]]),
  ]);
  expect(joined).toMatchObject({
    hot: [
      { node: "b", opsPerSecond: 300, errorPerSecond: 50, share: 0.3 },
      { node: "a", opsPerSecond: 250 },
    ],
    large: [{ sizeBytes: 9 }],
    totalKeys: 10,
  });
});
