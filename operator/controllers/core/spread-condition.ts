/** The condition `ReplicasSpread` of a PikaCluster: whether the replicas of each slot are on different machines and in several zones. Pure. */

import { listMajorities, type ReplicaSpread } from "../../../node/meta/machines-api.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import type { ClusterObservation } from "./cluster-observation.ts";
import { makeCondition } from "./conditions.ts";

const MAX_TABLES_SHOWN = 3;
const MACHINE_RISK = "one failed machine can take down several replicas of a slot";
/** The reasons that the managers report, each with what is at stake. */
const RISKS = [
  { reason: "TooFewMachines", risk: MACHINE_RISK },
  { reason: "SharedMachine", risk: MACHINE_RISK },
  { reason: "SharedZone", risk: "one failed zone can take down all replicas of a slot" },
  { reason: "WaitingForFeatureLevel", risk: "placement does not use machines and zone labels yet" },
];

/** None while no node reports a machine. While no manager answers, the last one stays. It does not affect `Ready`. */
export function spreadConditions({ live, manager }: ClusterObservation): Condition[] {
  if (manager.kind === "Away") return live.status?.conditions?.filter(({ type }) => type === "ReplicasSpread") ?? [];
  const { spread } = manager.status;
  if (spread === undefined) return [];
  const [worst] = spread.colocations;
  const [majority] = listMajorities(spread);
  if (worst === undefined && majority) {
    const reason = majority.kind === "machine" ? "MajorityOnOneMachine" : "MajorityInOneZone";
    return [makeCondition("ReplicasSpread", false, { reason, message: majority.text })];
  }
  if (worst === undefined) return [makeCondition("ReplicasSpread", true, describeSuccess(spread))];
  const texts = spread.colocations.slice(0, MAX_TABLES_SHOWN).map(({ text }) => text);
  if (spread.colocations.length > MAX_TABLES_SHOWN) texts.push("`pika status` lists more tables");
  if (majority) texts.push(majority.text);
  const risks = RISKS.filter(({ reason }) => reason === worst.reason).map(({ risk }) => risk);
  return [makeCondition("ReplicasSpread", false, { reason: worst.reason, message: [...risks, ...texts].join("; ") })];
}

function describeSuccess({ zones }: ReplicaSpread): Pick<Condition, "reason" | "message"> {
  const apart = "the replicas of each slot are on different machines";
  if (zones > 1)
    return { reason: "AcrossZones", message: `${apart}, and in several zones if the table may use several` };
  const why =
    zones === 1
      ? "the nodes run in only one known zone"
      : "no zone is known: the Kubernetes nodes have no label topology.kubernetes.io/zone, or the operator may not get Nodes (chart value rbac.readNodes)";
  return { reason: "AcrossMachines", message: `${apart}; ${why}` };
}
