/** Reports the tables whose replicas share a machine or a zone, with the cause. Pure. */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Colocation, ReplicaSpread } from "../../../../node/meta/api/machines-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, type TableRecord, usableNodes } from "../../core/cluster-state.ts";
import { type Location, locate } from "../../core/locations.ts";
import { isAllowed } from "../../core/table-nodes.ts";
import { listNames } from "./plan-moves.ts";

const MAX_COLOCATIONS = 20;
const BY_SEVERITY = ["TooFewMachines", "SharedMachine", "SharedZone"];
const PENDING = "the managers move them apart once pods have stopped restarting, unless a move is blocked";

/**
 * Describes how replicas are spread over machines and zones.
 * Returns undefined if there is nothing to describe: no active node reports a machine, and no zone has a majority of the nodes.
 * Nodes under `pika up` report no machine.
 */
export function describeSpread(state: ClusterState): ReplicaSpread | undefined {
  const active = usableNodes(state).map((node) => locate(state, node));
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
  const locations = new Map(members.map(({ node }) => [node.id, locate(state, node)]));
  const all = [...locations.values()];
  // Check whether one machine or zone has a majority of the nodes. The total includes the nodes of `spec.nodes` that have not
  // joined yet, because they may run elsewhere.
  const nodeCount = Math.max(all.length, state.settings.desired?.spec.nodes ?? 0);
  const majorityMachine = findMajority(
    all.map(({ machine }) => machine),
    nodeCount,
  );
  // Look for a zone with a majority of the nodes only if at least two zones are known.
  // With fewer, the cluster may simply run in a single zone.
  const majorityZone =
    countZones(all) > 1
      ? findMajority(
          all.map(({ zone }) => zone || undefined),
          nodeCount,
        )
      : undefined;
  const counts = { machines: countMachines(active), zones: countZones(active) };
  if (active.every(({ machine }) => machine === undefined)) {
    return majorityZone === undefined ? undefined : { majorityZone, ...counts, colocations: [] };
  }
  const colocations = [...state.tables.values()]
    .flatMap((record) => findColocation(state, record, locations) ?? [])
    .sort((a, b) => BY_SEVERITY.indexOf(a.reason) - BY_SEVERITY.indexOf(b.reason) || a.table.localeCompare(b.table));
  return {
    ...(majorityMachine !== undefined && { majorityMachine }),
    ...(majorityZone !== undefined && { majorityZone }),
    ...counts,
    colocations: colocations.slice(0, MAX_COLOCATIONS),
  };
}

/**
 * Returns the machine or zone that has more than half of the cluster's `nodeCount` nodes.
 * Returns undefined if there is none, or if all registered nodes are in the same one.
 * @param places the machine or zone of each registered node.
 */
function findMajority(places: readonly (string | undefined)[], nodeCount: number): string | undefined {
  const groups = Map.groupBy(places, (place) => place);
  return [...groups].find(([, { length }]) => 2 * length > nodeCount && length < places.length)?.[0];
}

function findColocation(
  state: ClusterState,
  record: TableRecord,
  locations: ReadonlyMap<NodeId, Location>,
): Colocation | undefined {
  const { id, name: table, replicas } = record.table;
  const { sharedMachines, onOneMachine, inOneZone } = survey(state.assignments.get(id) ?? [], locations);
  if (onOneMachine + inOneZone === 0) return undefined;
  const allowed = [...locations.values()].filter((node) => isAllowed(record, state.nodes.get(node.id)?.node));
  const report = (reason: string, slots: number, text: string) => ({
    reason,
    table,
    slots,
    text: `table ${table}: ${text}`,
  });
  if (onOneMachine === 0) {
    if (countZones(allowed) < 2) return undefined;
    const text = `all replicas of a slot are in one zone; ${PENDING}`;
    return report("SharedZone", inOneZone, text);
  }
  const shared = `replicas of a slot share a machine (${listNames([...sharedMachines].sort())})`;
  const count = countMachines(allowed);
  if (count >= replicas) {
    return report("SharedMachine", onOneMachine, `${shared}; ${PENDING}`);
  }
  const remedy = `run nodes on more machines${record.spec.placement ? ", or widen the table's placement" : ""}`;
  const cause = `the table has ${countOf(replicas, "replica")} and its nodes run on ${countOf(count, "machine")}`;
  return report("TooFewMachines", onOneMachine, `${shared}, because ${cause}: ${remedy}`);
}

/**
 * Counts the slots whose replicas share a machine, or are all in one zone.
 * The target of a running move is ignored, because it adds no redundancy yet.
 */
function survey(slots: readonly SlotAssignment[], locations: ReadonlyMap<NodeId, Location>) {
  const found = { sharedMachines: new Set<string>(), onOneMachine: 0, inOneZone: 0 };
  for (const { replicas, move } of slots) {
    const its = replicas.flatMap(({ id, node }) => (id === move?.to ? [] : (locations.get(node) ?? [])));
    const repeated = its.filter((one, i) => one.machine && its.findIndex(({ machine }) => machine === one.machine) < i);
    for (const { machine = "" } of repeated) found.sharedMachines.add(machine);
    if (repeated.length > 0) found.onOneMachine++;
    if (its.length > 1 && its.every(({ zone }) => zone !== "" && zone === its[0]?.zone)) found.inOneZone++;
  }
  return found;
}

function countMachines(nodes: readonly Location[]): number {
  return new Set(nodes.map(({ id, machine }) => machine ?? id)).size;
}

function countZones(nodes: readonly Location[]): number {
  return new Set(nodes.map(({ zone }) => zone).filter((zone) => zone !== "")).size;
}
