import { expect, test } from "vitest";
import { changeClaims } from "../../../../operator/controllers/volumes/claim-changer.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";

const claimOf = (name: string) => ({
  metadata: { namespace: "team", name, uid: `uid of ${name}`, resourceVersion: "5" },
});
const GROWTH = { spec: { resources: { requests: { storage: "20Gi" } } } };
const RELEASE = { metadata: { ownerReferences: [] } };

/** Changes the volumes `a` and `b`; `refusal` is what the API server says of `a`. */
async function change(refusal: Error, body: object = GROWTH) {
  const changed: string[] = [];
  const runtime = {
    isLeading: true,
    client: {
      merge: async (_: unknown, { scope }: { scope: { name: string } }) => {
        if (scope.name === "a") throw refusal;
        changed.push(scope.name);
        return claimOf(scope.name);
      },
    },
  };
  const caches = { claims: { byKey: () => undefined, put: () => undefined } };
  const call = { runtime, caches, signal: new AbortController().signal };
  const changes = ["a", "b"].map((name) => ({ claim: claimOf(name), body }));
  const trouble = await changeClaims(changes, call as never);
  return { changed, reason: trouble?.reason };
}

const refuse = (status: number, fields: readonly string[] = []) => new ApiError("no", { status, reason: "", fields });

test.each([
  ["changed meanwhile", refuse(409)],
  ["is gone", refuse(404)],
  ["is another one by now", refuse(422, ["metadata.uid"])],
])("a claim that %s is left for the next look, and is no trouble", async (_, refusal) => {
  expect(await change(refusal)).toEqual({ changed: ["b"], reason: undefined });
});

test("what is refused is told, and the others are changed; what the server cannot answer is thrown", async () => {
  expect(await change(refuse(403))).toEqual({ changed: ["b"], reason: "VolumeNotResized" });
  for (const status of [403, 422]) {
    expect(await change(refuse(status), RELEASE)).toEqual({ changed: ["b"], reason: "Forbidden" });
  }
  await expect(change(refuse(500))).rejects.toThrow("no");
});
