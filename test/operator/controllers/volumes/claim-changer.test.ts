import { expect, test } from "vitest";
import { changeClaims } from "../../../../operator/controllers/volumes/claim-changer.ts";
import { refusalOf } from "../../../../operator/controllers/volumes/core/growth-marks.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";

const claimOf = (name: string) => ({
  metadata: { namespace: "team", name, uid: `uid of ${name}`, resourceVersion: "5" },
});
const GROWTH = { spec: { resources: { requests: { storage: "20Gi" } } } };
const RELEASE = { metadata: { ownerReferences: [] } };

/** Patches the claims `a` and `b`. The API server fails the patch of `a` with `refusal`. */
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
  const blocker = await changeClaims(changes, call as never);
  return { changed, reason: blocker?.reason };
}

const refuse = (status: number, fields: readonly string[] = []) => new ApiError("no", { status, reason: "", fields });

test.each([
  ["changed meanwhile", refuse(409)],
  ["is gone", refuse(404)],
  ["was recreated with a new UID", refuse(422, ["metadata.uid"])],
])(
  "a claim patch that loses a race is left for the next reconcile without an error: the claim %s",
  async (_, refusal) => {
    expect(await change(refusal)).toEqual({ changed: ["b"], reason: undefined });
  },
);

test("a 4xx response to one claim patch is reported without stopping the other patches, but a 500 is thrown", async () => {
  // An admission webhook that sets no status code refuses with 400.
  for (const status of [400, 403, 422]) {
    expect(await change(refuse(status))).toEqual({ changed: ["b"], reason: "VolumeNotResized" });
    expect(await change(refuse(status), RELEASE)).toEqual({ changed: ["b"], reason: "Forbidden" });
  }
  await expect(change(refuse(500))).rejects.toThrow("no");
});

test("the error of a refused volume expansion is written to the PVC at most every five minutes, even if its text keeps changing", async () => {
  let claim = claimOf("a");
  let attemptCount = 0;
  const recorded: (string | undefined)[] = [];
  const merge = async (_: unknown, { body }: { body: typeof claim }) => {
    if ("spec" in body) throw new ApiError(`request ${++attemptCount}`, { status: 403, reason: "", fields: [] });
    claim = { metadata: { ...claim.metadata, ...body.metadata } };
    recorded.push(refusalOf(claim));
    return claim;
  };
  const caches = { claims: { byKey: () => claim, put: () => undefined } };
  const call = { runtime: { isLeading: true, client: { merge } }, caches, signal: new AbortController().signal };
  // The last attempt happens after the clock has been set back.
  for (const minutes of [60, 60, 64, 65, 66, 0]) {
    const growth = { cluster: {}, message: "", nowMs: minutes * 60_000 };
    expect(await changeClaims([{ claim, body: GROWTH, growth }] as never, call as never)).toBeUndefined();
  }
  expect(recorded).toEqual(["request 1", "request 4", "request 6"]);
});

test("VolumeNotModified is reported if the API server silently drops a PVC's `volumeAttributesClassName`", async () => {
  const claim = claimOf("a");
  const caches = { claims: { byKey: () => claim, put: () => undefined } };
  const call = { runtime: { isLeading: true, client: { merge: async () => claim } }, caches };
  const planned = { claim, body: { spec: { volumeAttributesClassName: "gold" } }, attributesClass: "gold" };
  expect(await changeClaims([planned], call as never)).toMatchObject({ reason: "VolumeNotModified" });
});
