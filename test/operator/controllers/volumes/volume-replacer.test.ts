import { expect, test } from "vitest";
import { REPLACEMENT_OWNER } from "../../../../node/meta/api/replacement-api.ts";
import type { ClusterObservation } from "../../../../operator/controllers/core/cluster-observation.ts";
import type { SetPlacement } from "../../../../operator/controllers/replacement/core/plan-placement.ts";
import { VolumeReplacer } from "../../../../operator/controllers/volumes/volume-replacer.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import { CLUSTER_ID as ID_ANNOTATION } from "../../../../operator/resources/child-names.ts";
import { CLUSTER_ID, leads, memberReply, observe, readyPods } from "../../../support/operator/cluster-observations.ts";

const FAILOVER = { failover: { replaceAfterSeconds: 60 } };
const UNSCHEDULABLE = { conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }] };
const REPLACED = { state: "draining", drainedBy: REPLACEMENT_OWNER, isDiskDispensable: true } as const;

function termOf(key: string, ...values: string[]) {
  return { matchExpressions: [{ key, operator: "In", values }] };
}

interface Scene {
  readonly role?: "node" | "etcd";
  readonly spec?: object;
  readonly terms?: readonly object[];
  /** The names of the Kubernetes Nodes that exist, and the label selectors that match an existing Node. */
  readonly machines?: readonly string[];
  /**
   * `seen` is the node's state in the operator's last poll. `now` is its state in the manager's reply just before the deletion.
   */
  readonly seen?: object;
  readonly now?: object;
  readonly generation?: number;
  readonly readyCount?: number;
  readonly hasClaim?: boolean;
  readonly isForbidden?: boolean;
  readonly waitedMs?: number;
  readonly finalizers?: string[];
  /** The stage of the pending pod's placement, if it has one. */
  readonly stage?: SetPlacement["stage"];
}

/** Reconciles twice, `waitedMs` apart. The last pod of the role is pending. Returns the second reconcile's writes and result. */
async function run(scene: Scene) {
  const { role = "node", spec = FAILOVER, machines = [], hasClaim = true, readyCount = 2, waitedMs = 60_000 } = scene;
  const pods = readyPods(role, 3).map((pod, i) => ({
    metadata: { ...pod.metadata, uid: `pod-${i}` },
    status: i === 2 ? UNSCHEDULABLE : i < readyCount ? pod.status : {},
  }));
  const name = pods[2]?.metadata.name ?? "";
  const annotations = { [ID_ANNOTATION]: CLUSTER_ID, "volume.kubernetes.io/selected-node": "m" };
  const metadata = { name: `data-${name}`, uid: "claim", annotations, finalizers: scene.finalizers };
  const claim = { metadata, spec: { volumeName: "pv" }, status: { phase: "Bound" } };
  const manager = leads(3, { members: [memberReply(name, { ...REPLACED, ...scene.seen })] });
  const base = observe(spec, { pods, claims: hasClaim ? [claim] : [], manager } as Partial<ClusterObservation>);
  const live = base.live;
  const nodeAffinity = { required: { nodeSelectorTerms: scene.terms ?? [termOf("kubernetes.io/hostname", "m")] } };
  const objects: Record<string, (name: string) => object | undefined> = {
    pikaclusters: () => ({ metadata: { ...live.metadata, generation: scene.generation ?? 1 } }),
    pods: (wanted) => pods.find((pod) => pod.metadata.name === wanted),
    nodes: (wanted) => (machines.includes(wanted) ? {} : undefined),
    persistentvolumes: () => {
      if (scene.isForbidden) throw new ApiError('x cannot get resource "y"', { status: 403, reason: "Forbidden" });
      return { metadata: {}, spec: { claimRef: { uid: "claim" }, nodeAffinity } };
    },
  };
  const writes: string[] = [];
  const write = (verb: string) => async (resource: { plural: string }) => writes.push(`${verb} ${resource.plural}`) > 0;
  const client = {
    get: async ({ plural }: { plural: string }, scope: { name: string }) => objects[plural]?.(scope.name),
    listPage: async (_: unknown, query: { parameters: { labelSelector: string } }) => ({
      items: machines.filter((one) => one === query.parameters.labelSelector),
    }),
    merge: write("patch"),
    delete: write("delete"),
    evict: write("evict"),
  };
  let nowMs = 0;
  const runtime = { isLeading: true, client, events: { record() {} } };
  const replacer = new VolumeReplacer({ runtime, clock: { monotonicMs: () => nowMs }, readsNodes: true } as never);
  const connect = () => ({ node: async () => memberReply(name, { ...REPLACED, ...scene.now }) }) as never;
  const placements = scene.stage
    ? [{ set: "demo-nodes", placement: { pod: name, taken: [] }, stage: scene.stage }]
    : [];
  const call = { observation: { ...base, live }, placements, connect, signal: new AbortController().signal };
  await replacer.replace(call);
  writes.length = 0;
  nowMs += waitedMs;
  return { result: await replacer.replace(call), writes };
}

const RETAINED = ["patch persistentvolumes", "delete persistentvolumeclaims"];

test.each<[string, Scene, string[]]>([
  ["a node's PV is set to Retain before its PVC is deleted", {}, RETAINED],
  ["an etcd member's PV is set to Retain before its PVC is deleted", { role: "etcd" }, RETAINED],
  ["the PV is tied to the machine by a CSI driver's own label", { terms: [termOf("lvm.example/node", "m")] }, RETAINED],
  [
    "onScaleIn Delete leaves the volume to its reclaim policy",
    { spec: { ...FAILOVER, nodes: { storage: { onScaleIn: "Delete" } } } },
    ["delete persistentvolumeclaims"],
  ],
  ["nothing happens before the StatefulSet has the pod's placement", { stage: "announced" }, []],
  ["the pod gets its placement before its PVC is deleted", { stage: "open" }, ["evict pods"]],
  ["the PVC is deleted once the pod has its placement", { stage: "placed" }, RETAINED],
  ["by default", { spec: {} }, ["patch persistentvolumes", "delete persistentvolumeclaims"]],
  ["a pending pod without a PVC is evicted so that it is recreated", { hasClaim: false }, ["evict pods"]],
])("the volume of a lost machine is replaced: %s", async (_, scene, writes) => {
  expect((await run(scene)).writes).toEqual(writes);
});

test.each<[string, Scene, string?]>([
  ["with replaceAfterSeconds 0", { spec: { failover: { replaceAfterSeconds: 0 } } }],
  ["for an etcd member before the default time has passed", { spec: {}, role: "etcd", waitedMs: 1_799_000 }],
  ["and no permissions are demanded, if the spec does not ask for it", { spec: {}, isForbidden: true }],
  ["during a suspension", { spec: { ...FAILOVER, suspend: true } }],
  ["while the Node exists", { machines: ["m"] }],
  ["while another Node has the machine's hostname label", { machines: ["kubernetes.io/hostname=m"] }],
  [
    "while another machine in the PV's node affinity exists",
    { terms: [termOf("kubernetes.io/hostname", "m", "n")], machines: ["n"] },
  ],
  ["for a zonal volume", { terms: [termOf("topology.kubernetes.io/zone", "a")] }],
  [
    "if the PV's node affinity also allows a whole zone",
    { terms: [termOf("kubernetes.io/hostname", "m"), termOf("zone", "a")] },
  ],
  ["if the PV has no node affinity", { terms: [] }],
  ["if a user started the drain", { seen: { drainedBy: "cli" } }],
  ["while the node has data that others lack", { seen: { isDiskDispensable: undefined } }, "MachineLost"],
  [
    "if the manager no longer reports the disk as dispensable",
    { now: { isDiskDispensable: undefined } },
    "MachineLost",
  ],
  ["if the spec has changed meanwhile", { generation: 2 }, "MachineLost"],
  ["for an etcd member before replaceAfterSeconds has passed", { role: "etcd", waitedMs: 59_000 }],
  ["for an etcd member if the other members have no quorum", { role: "etcd", readyCount: 1 }, "MachineLost"],
  ["if the operator lacks the permissions", { isForbidden: true }, "Forbidden"],
])("no volume is replaced %s", async (_, scene, reason = undefined) => {
  const { writes, result } = await run(scene);
  expect([writes, result?.reason]).toEqual([[], reason]);
});

test("`replaceAfterSeconds` is 0 or at least 10", () => {
  expect(() => observe({ failover: { replaceAfterSeconds: 9 } })).toThrow(/at least 10, or 0/);
});

test("the claim of a lost machine stays while its deletion would block the StatefulSet", async () => {
  const { result, writes } = await run({ finalizers: ["provisioner.storage.kubernetes.io/cloning-protection"] });
  expect([result?.message, writes]).toEqual([expect.stringContaining("it stays, because the finalizer"), []]);
});
