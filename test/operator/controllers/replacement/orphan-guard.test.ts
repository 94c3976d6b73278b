import { expect, test } from "vitest";
import type { ClusterCall } from "../../../../operator/controllers/cluster/presence.ts";
import { guardPods } from "../../../../operator/controllers/replacement/orphan-guard.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import { KubeClient } from "../../../../operator/kube/kube-client.ts";
import { MemoryApi } from "../../../support/operator/memory-api.ts";

const PATH = "/api/v1/namespaces/team/pods/demo-nodes-0";

async function guard(before: MemoryApi["before"] = () => {}) {
  const api = new MemoryApi();
  const ownerReferences = [{ uid: "set", controller: true }];
  const pod = api.put(PATH, { metadata: { namespace: "team", name: "demo-nodes-0", ownerReferences } });
  api.before = before;
  const call = { runtime: { client: new KubeClient(api) }, cluster: { metadata: { name: "demo", uid: "cluster" } } };
  const isGuarded = await guardPods({ metadata: { uid: "set" } }, [pod], call as unknown as ClusterCall);
  const { metadata } = api.objects.get(PATH) ?? pod;
  return { isGuarded, owners: metadata.ownerReferences?.map(({ uid }) => uid), annotations: metadata.annotations };
}

const refuseOwners = (status: number, reason: string): MemoryApi["before"] => {
  return ({ body }) => {
    if (body?.includes("ownerReferences")) throw new ApiError(reason, { status, reason, fields: [] });
  };
};

const annotations = { "argocd.argoproj.io/sync-options": "Prune=false" };

test("a pod that is about to lose its StatefulSet gets the PikaCluster as a second owner", async () => {
  expect(await guard()).toEqual({ isGuarded: true, owners: ["set", "cluster"], annotations });
});

test("a platform that forbids the second owner does not block the replacement", async () => {
  expect(await guard(refuseOwners(403, "Forbidden"))).toEqual({ isGuarded: true, owners: ["set"], annotations });
});

test("the StatefulSet has to stay if a pod has changed since it was observed", async () => {
  expect(await guard(refuseOwners(409, "Conflict"))).toMatchObject({ isGuarded: false });
});
