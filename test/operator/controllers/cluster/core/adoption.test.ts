/** Tests a PikaCluster whose managers find another cluster's metadata. test/kube/gitops/adoption.test.ts runs a whole adoption. */

import { expect, test } from "vitest";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type {
  ClusterObservation,
  ClusterStatus,
  Pod,
} from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { makeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { refusalOfError, wrongCluster } from "../../../../../operator/manager/core/store-refusal.ts";
import {
  base64,
  hashPassword,
  leads,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";

const [OLD, NEW] = ["a".repeat(32), "b".repeat(32)];
const REFUSAL = refusalOfError(wrongCluster("/p", { id: OLD, version: "0.8.0", tlsMode: "required" }, NEW));
const ADOPTED = { clusterID: OLD, adopted: { replacedID: NEW, version: "0.8.0", tlsMode: "Required" } } as const;

function refusingManager(refusal: object | undefined): Pod {
  const lastState = { terminated: { exitCode: 1, message: JSON.stringify(refusal) } };
  return { ...readyPods("manager", 1)[0], status: { containerStatuses: [{ name: "manager", lastState }] } } as Pod;
}

const child = (name: string, role: string, id: string) => ({
  metadata: { name, labels: { "app.kubernetes.io/component": role }, annotations: { "pika.io/cluster-id": id } },
});

interface Scene extends Partial<Pick<ClusterObservation, "pods" | "claims" | "sets" | "manager">> {
  readonly annotation?: string;
  readonly status?: ClusterStatus;
}

function plan({ annotation, status, ...over }: Scene) {
  const seen = observe({}, { pods: [...readyPods("etcd", 3), refusingManager(REFUSAL)], ...over });
  const metadata = { ...seen.live.metadata, ...(annotation && { annotations: { "pika.io/adopt": annotation } }) };
  const observation = { ...seen, live: { ...seen.live, metadata, status: { clusterID: NEW, ...status } } };
  const fresh = { clusterId: "f".repeat(32), clusterSecret: base64("s"), adminSecret: base64("p") };
  const made = planCluster({ observation, settings, fresh, hashPassword });
  return { ...made, blocker: chooseBlocker(made.outcomes) };
}

test.each([{}, { annotation: "c".repeat(32) }, { pods: [...readyPods("etcd", 2), refusingManager(REFUSAL)] }])(
  "the message offers adoption until the annotation has that id: %j",
  (scene) => {
    const { blocker, clusterId, children } = plan(scene);
    expect(blocker).toMatchObject({ kind: "Wait", reason: "AdoptionMismatch" });
    expect(blocker?.message).toMatch(new RegExp(`^[^.]*\\. To adopt .* \`kubectl annotate .* pika.io/adopt=${OLD}\``));
    expect(blocker?.message).not.toMatch(/delete |remove /);
    expect(clusterId).toBe(NEW);
    expect(
      children.filter(
        ({ object, resource }) => resource.kind === "StatefulSet" && object.metadata.name === "demo-nodes",
      ),
    ).toEqual([]);
  },
);

test("the status gets the adopted id, version and TLS mode before any child changes", () => {
  const made = plan({ annotation: OLD, claims: [child("data-demo-etcd-0", "etcd", NEW)] });
  expect(made).toMatchObject({
    clusterId: OLD,
    children: [],
    adoption: { adopted: ADOPTED.adopted, claims: [], sets: [] },
  });
});

test("a cluster whose version is too old is adopted only with spec.version", () => {
  const pods = [refusingManager(refusalOfError(wrongCluster("/p", { id: OLD, version: "0.6.0" }, NEW)))];
  const { clusterId, outcomes } = plan({ annotation: OLD, pods: [...readyPods("etcd", 3), ...pods] });
  expect(clusterId).toBe(NEW);
  expect(chooseBlocker(outcomes)?.message).toContain("Also set spec.version to 0.9.0");
});

test.each<[string, Scene]>([
  ["has had a leading manager", { status: { epoch: 3 } }],
  ["has the claim of a node", { claims: [child("data-demo-nodes-0", "node", NEW)] }],
])("a cluster that %s keeps its id, and is not offered another", (_, scene) => {
  const { blocker, clusterId, adoption } = plan({ annotation: OLD, ...scene });
  expect([clusterId, adoption]).toEqual([NEW, undefined]);
  expect(blocker).toMatchObject({
    reason: "AdoptionMismatch",
    message: expect.stringMatching(/its own volumes again$/),
  });
});

test("an adoption ends without the annotation, and starts no manager while an earlier one may run", () => {
  const [claim, set] = [child("data-demo-etcd-0", "etcd", NEW), child("demo-etcd", "etcd", NEW)];
  const claims = [claim, child("data-demo-etcd-1", "etcd", OLD), child("data-demo-etcd-2", "etcd", "c".repeat(32))];
  expect(plan({ status: ADOPTED, claims, sets: [set] })).toMatchObject({
    children: [],
    adoption: { claims: [claim], sets: [set] },
  });
  expect(plan({ status: ADOPTED })).toMatchObject({ children: [], blocker: { reason: "Adopting" } });
  const { children, blueprint } = plan({ status: ADOPTED, pods: [] });
  expect(children.find(({ resource }) => resource.kind === "ConfigMap")?.object.data).toEqual({
    PIKA_CLUSTER_ID: OLD,
    PIKA_RAISE_HELD_LEVEL: "true",
  });
  expect(blueprint?.version).toBe("0.8.0");
});

/** Plans the cluster before it has nodes, while a manager leads that has the spec of `owner`. */
function planWithOwner(owner: string, status?: Parameters<typeof leads>[1]) {
  const manager = leads(3, status);
  return plan({
    status: { clusterID: manager.cluster.clusterId },
    pods: [...readyPods("etcd", 3), ...readyPods("manager", 3)],
    manager: { ...manager, cluster: { ...manager.cluster, owner } },
  });
}

test("no node starts before the managers know that the cluster is adopted", () => {
  const hasNodes = ({ children }: ReturnType<typeof plan>) =>
    children.some(({ object, resource }) => resource.kind === "StatefulSet" && object.metadata.name === "demo-nodes");
  const before = planWithOwner("earlier");
  expect([hasNodes(before), before.desired?.owner, hasNodes(planWithOwner("uid-1"))]).toEqual([false, "uid-1", true]);
});

test("Ready names the command for a node that is refused, instead of counting pods", () => {
  const finding = makeFinding("VolumeMissing", { title: "", text: "it is empty", remedy: "`pika retire 1 --force`" });
  expect(planWithOwner("uid-1", { findings: [finding] }).blocker).toMatchObject({
    reason: "VolumeMissing",
    message: expect.stringContaining("`kubectl pika retire 1 --force`"),
  });
});
