/**
 * The route table, which says where to send the commands of each slot. It is built once per topology, and consulted for every
 * command. A lookup allocates nothing, because route objects are shared. Pure.
 */

import type { NodeId, TableId } from "../../meta/ids.ts";
import type { SlotAssignment, Topology, TopologyNode } from "../../meta/topology/topology.ts";

export type Route =
  /** This node leads the slot. */
  | { readonly kind: "local" }
  /** Forward the command to the peer that leads the slot. */
  | { readonly kind: "forward"; readonly node: NodeId }
  /** A peer leads the slot, and the table redirects its clients: answer MOVED. */
  | { readonly kind: "redirect"; readonly node: TopologyNode }
  /** The slot currently has no leader. */
  | { readonly kind: "noLeader" }
  /** No such table or slot in this topology. */
  | { readonly kind: "noSlot" };

const LOCAL: Route = { kind: "local" };
const NO_LEADER: Route = { kind: "noLeader" };
/** The route of a slot that has no replica at all. This occurs in quarantined data, for the slots that their node never held. */
const NO_REPLICA: Route = { kind: "noLeader" };
const NO_SLOT: Route = { kind: "noSlot" };

export class RouteTable {
  readonly epoch: number;
  readonly #routes = new Map<TableId, readonly Route[]>();
  readonly #leaders = new Map<TableId, readonly NodeId[]>();
  readonly #self: NodeId;
  readonly #topology: Topology;

  /** @param previous an earlier `RouteTable` of the same node. Its routes are reused for the slots that have not changed. */
  constructor(topology: Topology, self: NodeId, previous?: RouteTable) {
    this.#self = self;
    this.#topology = topology;
    this.epoch = topology.epoch;
    const base = previous && haveSameNodes(previous.#topology, topology) ? previous : undefined;
    for (const [id, assignments] of topology.assignments) this.#routes.set(id, this.#route(id, assignments, base));
  }

  #route(id: TableId, assignments: readonly SlotAssignment[], base: RouteTable | undefined): readonly Route[] {
    const topology = this.#topology;
    const table = topology.tables.get(id);
    const isComparable = base !== undefined && base.#topology.tables.get(id) === table;
    const before = isComparable ? base.#topology.assignments.get(id) : undefined;
    const routesBefore = (isComparable && base.#routes.get(id)) || [];
    if (before === assignments) return routesBefore;
    const shared = new Map<NodeId, Route>();
    const routeOf = (assignment: SlotAssignment): Route => {
      const node = leadingNode(topology, assignment);
      if (node === undefined) return assignment.replicas.length === 0 ? NO_REPLICA : NO_LEADER;
      if (node.id === this.#self) return LOCAL;
      const known = shared.get(node.id);
      if (known !== undefined) return known;
      const isRedirecting = table?.clientRouting === "Redirect";
      const route: Route = isRedirecting ? { kind: "redirect", node } : { kind: "forward", node: node.id };
      shared.set(node.id, route);
      return route;
    };
    if (before?.length !== assignments.length) return assignments.map(routeOf);
    const routes = routesBefore.slice();
    for (let slot = 0; slot < assignments.length; slot++) {
      if (assignments[slot] !== before[slot]) routes[slot] = routeOf(assignments[slot] as SlotAssignment);
    }
    return routes;
  }

  /** Where commands for a slot go. */
  find(table: TableId, slot: number): Route {
    return this.#routes.get(table)?.[slot] ?? NO_SLOT;
  }

  /** Returns the peer that leads a slot, whether the table forwards or redirects. Returns undefined if no peer leads the slot. */
  peerOf(table: TableId, slot: number): NodeId | undefined {
    const route = this.find(table, slot);
    if (route.kind === "forward") return route.node;
    return route.kind === "redirect" ? route.node.id : undefined;
  }

  /**
   * Returns a string that identifies the slot's leader and term.
   * Compare it between two route tables to detect a change of either.
   */
  leadershipOf(table: TableId, slot: number): string {
    const assignment = this.#topology.assignments.get(table)?.[slot];
    return `${assignment?.replicas[assignment.leader]?.node}/${assignment?.term}`;
  }

  /** Whether a table is there in both topologies, and each of its slots has the same leader and term in both. */
  hasSameLeaders(table: TableId, other: RouteTable | undefined): boolean {
    const isSame = (_: Route, slot: number) => this.leadershipOf(table, slot) === other?.leadershipOf(table, slot);
    return this.#routes.get(table)?.every(isSame) ?? false;
  }

  /** Returns the distinct nodes that lead slots of a table, which may include this node. Used by commands that visit all leaders. */
  leaders(table: TableId): readonly NodeId[] {
    const assignments = this.#topology.assignments.get(table);
    if (assignments === undefined) return [];
    const leaders = this.#leaders.get(table) ?? leadersOf(this.#topology, assignments);
    this.#leaders.set(table, leaders);
    return leaders;
  }

  /** The slots of a table that a node leads, or is about to. */
  slotsOf(table: TableId, node: NodeId): number[] {
    const routes = this.#routes.get(table) ?? [];
    const isIts = (route: Route, slot: number) =>
      node === this.#self ? route === LOCAL : this.peerOf(table, slot) === node;
    return routes.flatMap((route, slot) => (isIts(route, slot) ? [slot] : []));
  }

  /** Whether the table has a slot with replicas but no leader. A command that visits all leaders would miss that slot. */
  hasLeaderless(table: TableId): boolean {
    return this.#routes.get(table)?.includes(NO_LEADER) ?? false;
  }
}

function haveSameNodes({ nodes }: Topology, other: Topology): boolean {
  if (nodes === other.nodes) return true;
  return nodes.size === other.nodes.size && nodes.values().every((node) => other.nodes.get(node.id) === node);
}

function leadingNode(topology: Topology, assignment: SlotAssignment): TopologyNode | undefined {
  const replica = assignment.replicas[assignment.leader];
  return replica && topology.nodes.get(replica.node);
}

function leadersOf(topology: Topology, assignments: readonly SlotAssignment[]): readonly NodeId[] {
  const nodes = new Set<NodeId>();
  for (const assignment of assignments) {
    const node = leadingNode(topology, assignment);
    if (node !== undefined) nodes.add(node.id);
  }
  return [...nodes];
}
