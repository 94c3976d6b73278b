/**
 * Checks the memory limits in pod templates against what each component needs (docs/operations/sizing.md, "Smallest limits").
 * A limit with which a process cannot run is refused. A limit that is only risky gets a warning. Pure.
 */

import type { NodeConfig } from "../../api/v1alpha1/cluster/node-config.ts";
import { readAcceptedSpec, valueAt } from "../../api/v1alpha1/cluster/stored-spec.ts";
import { nanosOf } from "../../kube/core/quantity.ts";
import type { Component } from "../../resources/child-names.ts";
import { ioThreadBytes } from "../../resources/node-memory.ts";
import type { ClusterObservation, ClusterSpec } from "./cluster-observation.ts";

const MIB = 2 ** 20;

/**
 * The components that have their own memory limit in a spec.
 * The `volume-trial` Job has none, because it uses etcd's pod template.
 */
type LimitedComponent = Exclude<Component, "volume-trial">;

interface MemoryNeed {
  /** The spec field that contains the component's `podTemplate`, such as `etcd.managed` for `spec.etcd.managed.podTemplate`. */
  readonly field: string;
  readonly subject: string;
  /** With this limit or less, the process is killed at startup or by a few seconds of load. */
  readonly fatalMiB: number;
  /** Below this limit, ordinary work may get the process killed. */
  readonly advisedMiB: number;
}

const NEEDS: Readonly<Record<LimitedComponent, MemoryNeed>> = {
  node: { field: "nodes", subject: "a node", fatalMiB: 95, advisedMiB: 192 },
  manager: { field: "manager", subject: "a manager", fatalMiB: 39, advisedMiB: 128 },
  // These figures are the needs of the etcd pod's init container, which gets the same memory limit as etcd.
  etcd: { field: "etcd.managed", subject: "an etcd pod", fatalMiB: 32, advisedMiB: 128 },
  archiver: { field: "backup", subject: "the archiver", fatalMiB: 64, advisedMiB: 256 },
  restore: { field: "restore", subject: "a restore", fatalMiB: 64, advisedMiB: 512 },
  replicator: { field: "replicaOf", subject: "a replicator", fatalMiB: 64, advisedMiB: 512 },
};

const OF_CLUSTER: readonly LimitedComponent[] = ["node", "manager", "etcd", "archiver"];

function limitFieldOf(component: LimitedComponent): string {
  return `${NEEDS[component].field}.podTemplate.resources.limits.memory`;
}

function limitOf(spec: unknown, component: LimitedComponent): string {
  return String(valueAt(spec, limitFieldOf(component).split(".")) ?? "");
}

function adviseMiB(spec: unknown, component: LimitedComponent): number {
  const config = component === "node" ? (valueAt(spec, ["nodes", "config"]) as NodeConfig | undefined) : undefined;
  return NEEDS[component].advisedMiB + ioThreadBytes(config ?? {}) / MIB;
}

/**
 * Whether the memory limit, a Kubernetes quantity, is less than `bytes`. That includes `512m`, which means 0.512 bytes.
 * False for 0, which means no limit. Also false for a malformed or negative quantity, which Kubernetes refuses itself.
 */
function isBelow(limit: string, bytes: number): boolean {
  const nanos = nanosOf(limit) ?? 0n;
  return nanos > 0n && nanos < BigInt(bytes) * 1_000_000_000n;
}

/** Returns an error message if the component's memory limit in `spec` is too low for it to run. Otherwise returns undefined. */
export function findUnusableLimit(spec: unknown, component: LimitedComponent): string | undefined {
  const { subject, fatalMiB } = NEEDS[component];
  const advisedMiB = adviseMiB(spec, component);
  const limit = limitOf(spec, component);
  if (!isBelow(limit, fatalMiB * MIB + 1)) return undefined;
  return `spec.${limitFieldOf(component)} is ${limit}, and ${subject} runs out of memory with ${fatalMiB}Mi or less: set ${advisedMiB}Mi or more`;
}

/**
 * Finds a newly set memory limit that is too low for its process to run. Returns the error, and the field's path below `spec`.
 * A limit that may already be in effect is let through. An earlier operator may have accepted it, and refusing it now would leave
 * the cluster unmanaged.
 */
export function findNewUnusableLimit({
  live,
  spec,
}: Pick<ClusterObservation, "live" | "spec">):
  | { readonly message: string; readonly path: readonly string[] }
  | undefined {
  const accepted = readAcceptedSpec(live);
  if (accepted === undefined && live.status?.epoch !== undefined) return undefined;
  for (const component of OF_CLUSTER) {
    const message = findUnusableLimit(spec, component);
    if (message === undefined || limitOf(spec, component) === limitOf(accepted, component)) continue;
    return { message, path: limitFieldOf(component).split(".") };
  }
  return undefined;
}

/** A warning for each of the cluster's components whose memory limit is below the advised one. */
export function listLowLimits(spec: ClusterSpec): string[] {
  return OF_CLUSTER.flatMap((component) => {
    const { subject } = NEEDS[component];
    const advisedMiB = adviseMiB(spec, component);
    const limit = limitOf(spec, component);
    if (!isBelow(limit, advisedMiB * MIB)) return [];
    return `spec.${limitFieldOf(component)} is ${limit}, so Kubernetes may kill ${subject} under load: set ${advisedMiB}Mi or more`;
  });
}
