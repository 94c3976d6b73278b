/**
 * Gives a pod a new volume when the old one was lost with its machine:
 * 1. A node's pending pod is recreated with its placement. Kubernetes may give it the new claim as soon as the old one is gone.
 * 2. With `onScaleIn: Retain`, the old PersistentVolume's reclaim policy is set to `Retain`.
 * 3. The claim is deleted.
 * 4. The pending pod is evicted, so that the StatefulSet recreates both pod and claim.
 *
 * Each step is derived from the observed state, so another operator can take over at any point.
 * Invariant: just before a claim is deleted, every precondition is confirmed with the API server and the leading manager,
 * bypassing all caches.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import { CLAIMS, NODES, PIKA_CLUSTERS, PODS, VOLUMES } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { readUncached } from "../cluster/presence.ts";
import type { Claim, ClusterObservation, Pod } from "../core/cluster-observation.ts";
import { BLOCKED_RETRY_MS, type Blocker, retry } from "../core/task.ts";
import { isRightMissing } from "../forbidden.ts";
import { isTransient } from "../manager-poller.ts";
import type { ManagerPort } from "../manager-port.ts";
import { claimNameOf, memberNamed } from "../pods/core/node-places.ts";
import { isReady, podsOf, setOfPod } from "../pods/core/node-sets.ts";
import { findRefusal } from "../pods/pod-refusals.ts";
import { type SetPlacement, stageOf } from "../replacement/core/plan-placement.ts";
import { findRecreationBlocker } from "./claim-blockers.ts";
import {
  findMachinePins,
  findReplaceAfterSeconds,
  findStrandedPods,
  findVolumeNeed,
  isNodeReplaced,
  isUnschedulable,
  type MachinePin,
  type StrandedPod,
  type Volume,
} from "./core/lost-volumes.ts";

export interface VolumeReplacerDeps {
  readonly runtime: Pick<OperatorRuntime, "isLeading" | "events" | "client">;
  readonly clock: Clock;
  /** Whether the operator may read Kubernetes Nodes. */
  readonly readsNodes: boolean;
}

export interface ReplacementCall {
  readonly observation: ClusterObservation;
  readonly placements: readonly SetPlacement[];
  readonly connect: () => ManagerPort | undefined;
  readonly signal: AbortSignal;
}

type Bound = StrandedPod & { readonly claim: Claim };

export class VolumeReplacer {
  readonly #deps: VolumeReplacerDeps;
  /** The monotonic time at which each pod was first seen unschedulable, by the pod's UID. A restarted operator counts from zero. */
  #sinceMs = new Map<string | undefined, number>();

  constructor(deps: VolumeReplacerDeps) {
    this.#deps = deps;
  }

  /** Takes the next step of the volume replacement for each unschedulable pod. Returns the first pod's blocker. */
  async replace(call: ReplacementCall): Promise<Blocker | undefined> {
    const { observation } = call;
    const stranded = findStrandedPods(observation);
    const nowMs = this.#deps.clock.monotonicMs();
    const known = this.#sinceMs;
    const sinceMs = new Map(stranded.map(({ pod: { metadata } }) => [metadata.uid, known.get(metadata.uid) ?? nowMs]));
    this.#sinceMs = sinceMs;
    const waitMs = 1000 * (findReplaceAfterSeconds(observation) ?? Number.POSITIVE_INFINITY);
    let first: Blocker | undefined;
    for (const one of stranded) {
      const { pod, role, claim } = one;
      // For a node, the managers decide when it has been down long enough to be replaced.
      // The managers do not watch etcd members, so for an etcd pod the operator measures the downtime itself.
      const isDue =
        role === "node" ? isNodeReplaced(observation, one) : nowMs - (sinceMs.get(pod.metadata.uid) ?? nowMs) >= waitMs;
      if (claim === undefined) await this.#recreate(pod, call);
      else if (isDue) {
        const wait = await this.#replaceIfAllowed({ ...one, claim }, call);
        first ??= wait;
      }
    }
    return first;
  }

  async #replaceIfAllowed(stranded: Bound, call: ReplacementCall): Promise<Blocker | undefined> {
    try {
      if (this.#deps.readsNodes) return await this.#replaceIfLost(stranded, call);
    } catch (error) {
      // An object has changed since it was read. The next reconcile decides again.
      if (statusOf(error) === 409) return undefined;
      if (!isRightMissing(error)) throw error;
    }
    // The operator has these rights only on request. Unless the spec asks for replacement too, the scheduler's reason says more.
    if (call.observation.spec.failover.replaceAfterSeconds === undefined) return undefined;
    const { pod, claim } = stranded;
    const message =
      `${pod.metadata.name} cannot be scheduled, and the operator lacks the rights to replace a lost volume: set the chart values ` +
      `rbac.readNodes and rbac.replaceVolumes, or delete the claim ${claim.metadata.name} if its machine is gone for good`;
    return retry("Forbidden", message, BLOCKED_RETRY_MS);
  }

  async #replaceIfLost(stranded: Bound, call: ReplacementCall): Promise<Blocker | undefined> {
    const { runtime } = this.#deps;
    const { observation, signal } = call;
    const { pod, claim } = stranded;
    const { namespace = "", name = "", uid = "", resourceVersion = "" } = claim.metadata;
    const scope = { name: claim.spec?.volumeName ?? "" };
    const volume = await runtime.client.get<Volume>(VOLUMES, scope, { signal });
    const pins = volume?.spec?.claimRef?.uid === uid ? findMachinePins(volume, claim) : undefined;
    if (volume === undefined || pins === undefined || !(await this.#areGone(pins, signal))) return undefined;
    const lost = `the volume of ${pod.metadata.name} is on the Kubernetes node ${pins[0]?.name}, which no longer exists`;
    const need = findVolumeNeed(observation, stranded);
    if (need !== undefined) return retry("MachineLost", `${lost}: ${need}`);
    const blocker = await this.#findBlocker(stranded, call);
    if (blocker !== undefined) return retry("MachineLost", `${lost}: it stays, because ${blocker}`, BLOCKED_RETRY_MS);
    const replacing = retry("MachineLost", `${lost}: it is being replaced`);
    const stage = stageOf(call.placements, pod.metadata.name);
    if (stage === "open") await this.#evict(pod, "so that it prefers a free machine in its zone", call);
    if (stage !== "placed") return replacing;
    const evidence = await this.#confirm(stranded, call);
    if (evidence === undefined || !runtime.isLeading) return replacing;
    const isRetained = volume.spec?.persistentVolumeReclaimPolicy === "Retain";
    const isKept = isRetained || observation.spec.nodes.storage.onScaleIn === "Retain";
    if (isKept && !isRetained) {
      const metadata = { uid: volume.metadata.uid, resourceVersion: volume.metadata.resourceVersion };
      const body = { metadata, spec: { persistentVolumeReclaimPolicy: "Retain" } };
      await runtime.client.merge(VOLUMES, { scope, body, signal });
    }
    if (!(await runtime.client.delete(CLAIMS, { namespace, name }, { uid, resourceVersion, signal }))) return replacing;
    const fate = `the PersistentVolume ${scope.name} (${claim.status?.capacity?.storage}) is ${isKept ? "kept" : "released for deletion"}`;
    this.#record(observation.live, "VolumeReplaced", `${lost}: deleted the claim ${name}, since ${evidence}; ${fate}`);
    return replacing;
  }

  /**
   * Returns the reason why the StatefulSet could not create the claim and the pod again. A pending pod blocks no other pod, but a
   * missing one would. A dry run that RBAC forbids is skipped, because the cluster could not heal otherwise.
   */
  async #findBlocker({ pod, claim }: Bound, { observation, signal }: ReplacementCall): Promise<string | undefined> {
    const { name = "" } = pod.metadata;
    const [set, call] = [setOfPod(observation, name), { client: this.#deps.runtime.client, signal }];
    const blocker = await findRecreationBlocker({ set, pod: name, claim }, call);
    if (blocker && !blocker.isRightMissing) return blocker.message;
    const refusal = set && (await findRefusal({ set, name, leaving: pod }, call));
    return refusal && !refusal.isRightMissing ? `Kubernetes would refuse its new pod: ${refusal.message}` : undefined;
  }

  /**
   * Whether none of the machines exists any more.
   * Nodes are also searched by label, because a hostname label may differ from the Node's name.
   */
  async #areGone(pins: readonly MachinePin[], signal: AbortSignal): Promise<boolean> {
    const { client } = this.#deps.runtime;
    for (const { name, label } of pins) {
      if ((await client.get(NODES, { name }, { signal })) !== undefined) return false;
      if (label === undefined) continue;
      const parameters = { labelSelector: `${label}=${name}` };
      if ((await client.listPage(NODES, { parameters, isMetadataOnly: true, signal })).items.length > 0) return false;
    }
    return true;
  }

  /**
   * Checks again that the pod's volume can be replaced, bypassing all caches.
   * Returns the justification, such as "2 other etcd members are ready". Returns undefined if the volume may still be needed.
   */
  async #confirm({ pod, role }: Bound, call: ReplacementCall): Promise<string | undefined> {
    const { observation, signal } = call;
    const { live } = observation;
    const [cluster, current] = [await readUncached(live, this.#deps.runtime, signal), await this.#readPod(pod, signal)];
    if (cluster?.metadata.generation !== live.metadata.generation || !current || !isUnschedulable(current))
      return undefined;
    if (role === "node") return await confirmNode(pod, call);
    const members = await Promise.all(podsOf(observation, "etcd").map((member) => this.#readPod(member, signal)));
    const pods = members.filter((member) => member !== undefined);
    if (findVolumeNeed({ ...observation, pods }, { pod, role, claim: undefined }) !== undefined) return undefined;
    return `${pods.filter(isReady).length} other etcd members are ready`;
  }

  /** Evicts a pending pod whose claim is gone, because a StatefulSet reliably recreates a claim only when it recreates the pod. */
  async #recreate(pod: Pod, call: ReplacementCall): Promise<void> {
    const { namespace = "", name = "" } = pod.metadata;
    const { placements, signal } = call;
    if (stageOf(placements, name) === "announced") return;
    const claim = await this.#deps.runtime.client.get(CLAIMS, { namespace, name: claimNameOf(name) }, { signal });
    if (claim === undefined) await this.#evict(pod, "so that it gets a new claim", call);
  }

  /** Evicts the pod, if it still cannot be scheduled. */
  async #evict(pod: Pod, purpose: string, { observation, signal }: ReplacementCall): Promise<void> {
    const { runtime } = this.#deps;
    const current = await this.#readPod(pod, signal);
    if (!current || !isUnschedulable(current) || !runtime.isLeading) return;
    if (await runtime.client.evict(PODS, pod, { signal }))
      this.#record(observation.live, "PodRecreated", `deleted the pending pod ${pod.metadata.name}, ${purpose}`);
  }

  /** Reads the pod from the API server. Returns undefined if it has been deleted or recreated. */
  async #readPod({ metadata }: Pod, signal: AbortSignal): Promise<Pod | undefined> {
    const { namespace = "", name = "", uid } = metadata;
    const pod = await this.#deps.runtime.client.get<Pod>(PODS, { namespace, name }, { signal });
    return pod?.metadata.uid === uid ? pod : undefined;
  }

  #record(object: KubeObject, reason: "VolumeReplaced" | "PodRecreated", message: string): void {
    const type = reason === "VolumeReplaced" ? "Warning" : "Normal";
    this.#deps.runtime.events.record({ resource: PIKA_CLUSTERS, object, type, reason, action: "Replace", message });
  }
}

async function confirmNode(pod: Pod, { observation, connect }: ReplacementCall): Promise<string | undefined> {
  const id = memberNamed(observation, pod.metadata.name ?? "")?.id;
  try {
    const node = id === undefined ? undefined : await connect()?.node(id);
    if (!node?.isDiskDispensable) return undefined;
    return node.replicas === 0
      ? "all its replicas were rebuilt on other nodes"
      : `other nodes lead all ${countOf(node.replicas, "slot")} that it still holds`;
  } catch (error) {
    if (isTransient(error)) return undefined;
    throw error;
  }
}
