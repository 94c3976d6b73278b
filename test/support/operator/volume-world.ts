/**
 * Tests volume replacement by running the real PikaCluster planner against a model of Kubernetes and the managers.
 * Any write of a reconcile can be lost, and any reaction of the model can be late.
 * The model throws as soon as data would be lost.
 */

import assert from "node:assert/strict";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { VolumesStatus } from "../../../operator/api/v1alpha1/cluster/volume-changes.ts";
import { type ClusterPlan, planCluster } from "../../../operator/controllers/cluster/core/plan-cluster.ts";
import type {
  Claim,
  ClusterObservation,
  Pod,
  StatefulSet,
} from "../../../operator/controllers/core/cluster-observation.ts";
import { isReady } from "../../../operator/controllers/pods/core/node-sets.ts";
import { DRAIN_OWNER, type NodeStep } from "../../../operator/controllers/pods/core/plan-spread.ts";
import { withSavedSets } from "../../../operator/controllers/replacement/core/claim-templates.ts";
import type { ReplacementAction } from "../../../operator/controllers/replacement/core/survey.ts";
import type { ClaimChange } from "../../../operator/controllers/volumes/core/plan-claims.ts";
import { PLACEMENT } from "../../../operator/resources/child-names.ts";
import { STATEFUL_SETS } from "../../../operator/resources/kinds.ts";
import { CLUSTER_ID, hashPassword, leads, memberReply, observe, readyPods, settings } from "./cluster-observations.ts";

const FRESH = { clusterId: CLUSTER_ID, clusterSecret: "", adminSecret: "" };
const RUNNING = { phase: "Running", ...readyPods("node", 1)[0]?.status };
const UNSCHEDULABLE = {
  phase: "Pending",
  conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }],
};
const DELETED = { deletionTimestamp: "2026-01-02T03:05:00Z" };
/** A StorageClass whose claims never bind. */
export const MISSING_CLASS = "nosuch";

export class VolumeWorld {
  nodeCount: number;
  readonly zones: readonly string[];
  nodeStorage: object = { storageClassName: "old" };
  etcdStorage: object = { storageClassName: "old" };
  /** Additional fields for the PikaCluster's spec. */
  spec: object = {};
  volumes: VolumesStatus = {};
  readonly sets = new Map<string, StatefulSet>();
  /** Pods, claims and nodes are all keyed by the name of the pod. A node's id is the UID of its claim. */
  readonly pods = new Map<string, Pod>();
  readonly claims = new Map<string, Claim>();
  readonly nodes = new Map<string, NodeReply>();
  /** The members whose bound claims were deleted, in order. */
  readonly replaced: string[] = [];
  /** Decides whether a write of the operator, or a reaction of the model, happens in this step. By default, all of them do. */
  happens = (): boolean => true;
  /** Decides whether a pod cannot be scheduled, although its claim is bound. */
  isMisplaced = (_pod: string, _claim: Claim | undefined): boolean => false;
  /** Returns the machine of a pod that starts. Without it, pods have no machine, and so no placement. */
  schedule: ((pod: Pod) => string) | undefined;
  #trial: ClusterObservation["volumeTrial"];
  #uidCount = 0;

  constructor(nodeCount: number, zones: readonly string[] = []) {
    this.nodeCount = nodeCount;
    this.zones = zones;
    this.settle();
    for (const node of this.nodes.values()) node.replicas = 2;
  }

  observe(): ClusterObservation {
    const nodes = { replicas: this.nodeCount, zones: this.zones.map((name) => ({ name })), storage: this.nodeStorage };
    const members = [...this.nodes.values()].map((node) => ({ ...node }));
    const manager = leads(this.nodeCount, { members });
    manager.status.nodes.ready = members.filter(({ isAlive }) => isAlive).length;
    const sets = [...this.sets].map(([name, set]) => {
      const replicas = [...this.pods.keys()].filter((pod) => pod.startsWith(name)).length;
      return { status: { replicas }, ...set };
    });
    const seen = observe(
      { nodes, manager: { replicas: 1 }, etcd: { managed: { storage: this.etcdStorage } }, ...this.spec },
      { sets, pods: [...this.pods.values()], claims: [...this.claims.values()], manager },
    );
    const status = { ...seen.live.status, volumes: this.volumes };
    return withSavedSets({ ...seen, live: { ...seen.live, status }, volumeTrial: this.#trial });
  }

  /** Runs one reconcile, and lets the model react. */
  step(): ClusterPlan {
    const plan = planCluster({ observation: this.observe(), settings, fresh: FRESH, hashPassword });
    const { actions = [], status = this.volumes, trialJob } = plan.replacement ?? {};
    for (const { resource, object } of plan.children)
      if (resource === STATEFUL_SETS && this.happens()) this.#apply(object);
    for (const change of plan.claims) if (this.happens()) this.#patch(change);
    for (const step of plan.spread?.steps ?? []) if (this.happens()) this.#stepNode(step);
    if (plan.update?.next && this.happens()) this.#stop(plan.update.next.pod.metadata.name ?? "");
    const succeeded = JSON.stringify(trialJob ?? {}).includes(MISSING_CLASS) ? 0 : 1;
    if (this.happens())
      this.#trial = trialJob && { job: { metadata: trialJob.metadata, status: { succeeded } }, pods: [] };
    for (const action of actions) if (this.happens()) this.#carryOut(action);
    if (this.happens()) this.volumes = status;
    this.#react();
    return plan;
  }

  /** Reconciles without faults until `isDone`, or until nothing changes any more. */
  settle(isDone = (): boolean => false): ClusterPlan {
    this.happens = () => true;
    for (let [count, before] = [0, ""]; count < 500; count++) {
      const plan = this.step();
      const after = JSON.stringify(this.observe());
      if (after === before || isDone()) return plan;
      before = after;
    }
    throw new Error(`the plans do not settle: ${JSON.stringify(this.volumes)}`);
  }

  #apply(set: StatefulSet): void {
    const { name = "" } = set.metadata;
    const live = this.sets.get(name);
    assert(!live?.metadata.deletionTimestamp, "the write could create the set again with its old template");
    if (live) assert.deepEqual(set.spec?.volumeClaimTemplates, live.spec?.volumeClaimTemplates);
    this.sets.set(name, { ...set, metadata: { ...set.metadata, uid: live?.metadata.uid ?? `${++this.#uidCount}` } });
  }

  #patch({ claim: planned, body }: ClaimChange): void {
    const name = planned.metadata.name?.replace("data-", "") ?? "";
    const claim = this.claims.get(name) ?? planned;
    const merged = { ...claim.metadata.annotations, ...(body.metadata as Claim["metadata"] | undefined)?.annotations };
    const annotations = Object.fromEntries(Object.entries(merged).filter(([, value]) => value !== null));
    this.claims.set(name, {
      ...claim,
      metadata: { ...claim.metadata, annotations },
      spec: { ...claim.spec, ...body.spec },
    });
  }

  #stepNode({ kind, node: { name }, owner = DRAIN_OWNER }: NodeStep): void {
    const node = this.nodes.get(name) ?? assert.fail(`${name} is a member`);
    if (kind === "retire") {
      assert.equal(node.replicas, 0);
      this.nodes.delete(name);
    } else if (kind === "undrain") Object.assign(node, { state: "active", drainedBy: null });
    else if (node.state === "active") Object.assign(node, { state: "draining", drainedBy: owner });
  }

  #carryOut(action: ReplacementAction): void {
    if (action.kind === "stepNode") this.#stepNode(action.step);
    else if (action.kind === "evictPod") this.#stop(action.member.name);
    else if (action.kind === "orphanSet") {
      const { set } = action;
      this.sets.set(set.metadata.name ?? "", { ...set, metadata: { ...set.metadata, ...DELETED } });
    } else {
      const { claim, member } = action;
      if (action.kind === "deleteUnusedClaim")
        assert(this.isMisplaced(member.name, claim), "no pod has used the claim");
      if (action.kind === "deleteClaim" && claim.status?.phase === "Bound") {
        const isEtcd = action.role === "etcd";
        assert("replaceWith" in (isEtcd ? this.etcdStorage : this.nodeStorage), "a deletion needs a request");
        const intact = [...this.pods].filter(
          ([name, pod]) =>
            name.includes(action.role) && isReady(pod) && !this.claims.get(name)?.metadata.deletionTimestamp,
        );
        assert.equal(intact.length, isEtcd ? 3 : this.nodeCount + 1, "all members and the spare are intact");
        this.replaced.push(member.name);
      }
      this.claims.set(member.name, { ...claim, metadata: { ...claim.metadata, ...DELETED } });
    }
  }

  #stop(name: string): void {
    this.pods.delete(name);
    Object.assign(this.nodes.get(name) ?? {}, { isAlive: false });
  }

  #react(): void {
    for (const [name, claim] of this.claims) {
      if (claim.metadata.deletionTimestamp) {
        assert(!this.nodes.get(name)?.replicas, `${name} has replicas on a deleted claim`);
        if (this.pods.get(name)?.status?.phase !== "Running" && this.happens()) this.claims.delete(name);
      } else if (claim.spec?.storageClassName !== MISSING_CLASS && this.happens())
        this.claims.set(name, {
          ...claim,
          status: { phase: "Bound", capacity: { ...claim.spec?.resources?.requests } },
        });
    }
    for (const [name, set] of this.sets) {
      if (!set.metadata.deletionTimestamp) this.#runSet(name, set);
      else if (this.happens()) this.sets.delete(name);
    }
    const alive = [...this.nodes.values()].filter(({ isAlive }) => isAlive);
    const [to] = alive.filter(({ state }) => state === "active").toSorted((a, b) => a.replicas - b.replicas);
    const from = alive.find(({ state, replicas }) => state === "draining" && replicas > 0);
    if (from && to && this.happens()) [from.replicas, to.replicas] = [from.replicas - 1, to.replicas + 1];
  }

  #runSet(setName: string, { spec }: StatefulSet): void {
    const [template] = spec?.volumeClaimTemplates ?? [];
    const { labels = {}, annotations = {} } = spec?.template.metadata ?? {};
    for (let ordinal = 0; ordinal < 8; ordinal++) {
      const name = `${setName}-${ordinal}`;
      const claim = this.claims.get(name);
      if (!this.happens()) continue;
      if (ordinal >= (spec?.replicas ?? 0)) this.#stop(name);
      else if (claim?.metadata.deletionTimestamp) continue;
      else if (!this.pods.has(name)) {
        const metadata = {
          name: `data-${name}`,
          uid: `${++this.#uidCount}`,
          labels,
          annotations: { ...template?.metadata?.annotations },
        };
        if (template && !claim)
          this.claims.set(name, { metadata, spec: { ...template.spec }, status: { phase: "Pending" } });
        // A StatefulSet that is not open creates its pods from an earlier revision, which has no placement.
        const { [PLACEMENT]: _, ...earlier } = annotations;
        const own = spec?.updateStrategy?.type === "OnDelete" ? annotations : earlier;
        this.pods.set(name, { metadata: { name, labels, annotations: own }, status: { phase: "Pending" } });
      } else if (!template || claim?.status?.phase === "Bound") this.#start(name, claim);
    }
  }

  /** Starts a pod, unless it is unschedulable. A node that starts on a new volume inherits its predecessor's drain state. */
  #start(name: string, claim: Claim | undefined): void {
    const isMisplaced = this.isMisplaced(name, claim);
    const pod = this.pods.get(name) ?? { metadata: {} };
    const spec = pod.spec ?? (this.schedule && !isMisplaced ? { nodeName: this.schedule(pod) } : undefined);
    this.pods.set(name, { ...pod, ...(spec && { spec }), status: isMisplaced ? UNSCHEDULABLE : RUNNING });
    if (isMisplaced || !name.includes("nodes")) return;
    const own = { id: claim?.metadata.uid, isAlive: true, load: { diskBytes: 1024 ** 3, tables: [] } };
    this.nodes.set(name, Object.assign(this.nodes.get(name) ?? memberReply(name), own));
  }
}
