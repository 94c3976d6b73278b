/**
 * The failure domains of nodes: machine and zone. Pure.
 * Placing a slot's replicas on different machines takes priority over placing them in different zones.
 * A node that reports no machine is assumed to share its machine with no other node.
 */

import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "./cluster-state.ts";

export interface Location {
  readonly id: NodeId;
  readonly machine?: string | undefined;
  /** The node's own zone, or else that of its machine; "" if neither is known. */
  readonly zone: string;
}

/**
 * The placement cost of two replicas sharing a machine. Sharing a zone costs 1, and a slot has far fewer than 1024 replicas, so a
 * shared machine always costs more than any number of shared zones.
 */
export const SHARED_MACHINE_COST = 1024;

export function locate(state: ClusterState, { id, zone }: TopologyNode): Location {
  const { machine, machineZone = "" } = describeMachine(state, state.nodes.get(id)?.machine);
  return { id, machine, zone: zone || machineZone };
}

export function describeMachine(
  state: ClusterState,
  machine: string | undefined,
): Pick<NodeReply, "machine" | "machineZone"> {
  if (machine === undefined) return {};
  const zones = state.settings.desired?.spec.machineZones ?? {};
  return Object.hasOwn(zones, machine) ? { machine, machineZone: zones[machine] } : { machine };
}

/**
 * Returns the penalty for placing a replica on `candidate`, given the slot's other replicas at `others`.
 * Each shared machine or zone adds to it.
 */
export function colocationCost(candidate: Location, others: readonly Location[]): number {
  let cost = 0;
  for (const { machine, zone } of others) {
    if (machine !== undefined && machine === candidate.machine) cost += SHARED_MACHINE_COST;
    if (zone === candidate.zone) cost++;
  }
  return cost;
}

/**
 * Sorts the nodes so that the first ones are on as many different machines as possible.
 * Different zones are the second criterion. Otherwise the nodes keep their order.
 */
export function interleave(nodes: readonly Location[]): Location[] {
  const machineRanks = rankWithin(nodes, ({ id, machine }) => machine ?? id);
  const zoneRanks = rankWithin(nodes.toSorted(byRank(machineRanks)), ({ zone }) => zone);
  return nodes.toSorted(byRank(zoneRanks)).sort(byRank(machineRanks));
}

/** Groups the nodes by `keyOf`, such as by zone, and numbers them from 0 within each group. */
function rankWithin(nodes: readonly Location[], keyOf: (node: Location) => string): Map<Location, number> {
  const groups = [...Map.groupBy(nodes, keyOf).values()];
  return new Map(groups.flatMap((group) => group.map((node, rank) => [node, rank] as const)));
}

function byRank(ranks: ReadonlyMap<Location, number>): (a: Location, b: Location) => number {
  return (a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0);
}

/**
 * Groups nodes into failure domains. The nodes of a domain are equally good for keeping a slot's replicas apart, so the planner
 * computes `colocationCost` once for each domain.
 * - A machine with several nodes is one domain.
 * - Within each zone, all nodes that are alone on their machine form one more domain.
 */
export class Domains {
  /** Each node's domain, indexed by node number. */
  readonly ofNode: Int32Array;
  /** Each domain's zone number. */
  readonly #zones: number[] = [];
  /** Each domain's machine number, or −1 if its nodes do not share a machine. */
  readonly #machines: number[] = [];

  constructor(nodes: readonly Location[]) {
    const byMachine = Map.groupBy(nodes, ({ machine }) => machine);
    const shared = [...byMachine].filter(([machine, its]) => machine !== undefined && its.length > 1);
    const machines = new Map(shared.map(([machine], number) => [machine, number]));
    const zones = [...new Set(nodes.map(({ zone }) => zone))];
    const domains = new Map<string, number>();
    this.ofNode = Int32Array.from(nodes, (node) => {
      const [zone, machine] = [zones.indexOf(node.zone), machines.get(node.machine) ?? -1];
      const domain = domains.getOrInsert(`${zone}/${machine}`, domains.size);
      this.#zones[domain] = zone;
      this.#machines[domain] = machine;
      return domain;
    });
  }

  /** Returns the numbers of the failure domains that `nodes` are in, keeping only one domain from each zone. */
  onePerZone(nodes: readonly number[]): number[] {
    const domains = nodes.map((node) => this.ofNode[node] as number);
    return [...new Map(domains.map((domain) => [this.#zones[domain], domain])).values()];
  }

  /**
   * Returns the penalty for placing a replica in the failure domain `domain`, given that `node` has a replica of the same slot.
   * As in `colocationCost`, a shared machine costs SHARED_MACHINE_COST, and a shared zone costs 1.
   */
  costOf(domain: number, node: number): number {
    const other = this.ofNode[node] as number;
    const machine = this.#machines[domain];
    const isSameMachine = machine !== -1 && machine === this.#machines[other];
    return (isSameMachine ? SHARED_MACHINE_COST : 0) + (this.#zones[domain] === this.#zones[other] ? 1 : 0);
  }
}
