import { expect, test } from "vitest";
import { MissingPods, RETRY_MS } from "../../../../operator/controllers/pods/missing-pods.ts";
import { readApiError } from "../../../../operator/kube/api-error.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const template = { spec: { containers: [] } };
const set = {
  metadata: { namespace: "team", name: "demo-nodes", uid: "s" },
  spec: { replicas: 3, selector: {}, template, volumeClaimTemplates: [{ metadata: { name: "data" } }] },
};
const pod = (ordinal: number, more = {}) => ({ metadata: { name: `demo-nodes-${ordinal}`, ...more } });
const HOLDER = {
  metadata: { name: "debug" },
  spec: { nodeName: "m", volumes: [{ persistentVolumeClaim: { claimName: "data-demo-nodes-1" } }] },
};

/** The pod with the ordinal 1 is missing. `refused` is the resource whose dry run fails. */
function start() {
  const clock = new VirtualClock();
  const missing = new MissingPods(clock);
  const world = {
    pods: [pod(0), pod(2)] as object[],
    refused: "",
    claim: undefined as object | undefined,
    requestCount: 0,
  };
  const client = {
    async create({ plural }: { plural: string }) {
      world.requestCount++;
      const body = JSON.stringify({ reason: "Forbidden", message: `no ${plural}` });
      if (plural === world.refused) throw readApiError({ what: `create ${plural} team`, status: 403, body });
    },
    get: async () => world.claim,
    listPage: async () => ({ items: [HOLDER] }),
  };
  const after = async (waitMs: number) => {
    clock.advance(waitMs);
    const blockers = await missing.explain({ sets: [set], pods: world.pods, claims: [] } as never, { client } as never);
    return [blockers.get("demo-nodes"), missing.takeDueRetries().length];
  };
  return { world, after };
}

test.each([
  ["a refused pod", { refused: "pods" }, "no pods"],
  ["a refused claim", { refused: "persistentvolumeclaims" }, "no persistentvolumeclaims"],
  [
    "a held claim",
    { claim: { metadata: { name: "data-demo-nodes-1", deletionTimestamp: "x" } } },
    "the pod debug holds the claim data-demo-nodes-1: delete that pod",
  ],
  ["a refusal beside a terminating pod", { refused: "pods", pods: [pod(0, { deletionTimestamp: "x" })] }, "no pods"],
  [
    "the refused claim of a pending pod",
    { refused: "persistentvolumeclaims", pods: [pod(0), { ...pod(1), status: { phase: "Pending" } }, pod(2)] },
    "no persistentvolumeclaims",
  ],
])("%s is named after ten seconds, and the StatefulSet retries once that is fixed", async (_, cause, message) => {
  const { world, after } = start();
  Object.assign(world, cause);
  expect([await after(0), await after(9999), world.requestCount]).toEqual([[undefined, 0], [undefined, 0], 0]);
  expect(await after(1)).toEqual([message, 0]);
  Object.assign(world, { refused: "", claim: undefined });
  expect([await after(5000), await after(RETRY_MS - 1), await after(1)]).toEqual(
    [1, 0, 1].map((count) => [undefined, count]),
  );
});

test("a StatefulSet with all its pods causes no request and no retry", async () => {
  const { world, after } = start();
  await after(0);
  world.pods.push(pod(1));
  expect([await after(60_000), await after(60_000), world.requestCount]).toEqual([[undefined, 0], [undefined, 0], 0]);
});

test("a pending pod without a claim is not reported as refused, although its quota has no room for another pod", async () => {
  const { world, after } = start();
  Object.assign(world, { refused: "pods", pods: [pod(0), { ...pod(1), status: { phase: "Pending" } }, pod(2)] });
  await after(0);
  expect(await after(10_000)).toEqual([undefined, 1]);
});
