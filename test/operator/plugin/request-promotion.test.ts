import { expect, test } from "vitest";
import { requestPromotion } from "../../../operator/plugin/request-promotion.ts";

function linkWith(spec: object, calls: (readonly string[])[]) {
  const metadata = { name: "copy", namespace: "west", uid: "uid" };
  const listMembers = async () => [{ metadata, spec: { clusterRef: { name: "main" }, tableName: "orders", ...spec } }];
  const kubectl = { run: async (words: readonly string[]) => `${calls.push(words)}` };
  return { name: "main", namespace: "west", listMembers, kubectl };
}

test("requestPromotion replaces the PikaTable's whole replicaOf.promote, with an absolute time", async () => {
  const calls: (readonly string[])[] = [];
  await requestPromotion(linkWith({ replicaOf: {} }, calls), "orders", {
    timeMs: 1500,
    expiries: "shift",
    acceptsLoss: true,
  });
  expect(calls.map((words) => words.slice(0, -1))).toEqual([["patch", "pikatables.pika.io", "copy", "--type=json"]]);
  expect(JSON.parse(calls[0]?.at(-1)?.replace("--patch=", "") ?? "")).toEqual([
    { op: "test", path: "/metadata/uid", value: "uid" },
    {
      op: "add",
      path: "/spec/replicaOf/promote",
      value: { time: "1970-01-01T00:00:01.500Z", expiries: "Shift", acceptLoss: true },
    },
  ]);
});

test("requestPromotion refuses a PikaTable without replicaOf", async () => {
  await expect(requestPromotion(linkWith({}, []), "orders", {})).rejects.toMatchObject({ code: "NotFound" });
});
