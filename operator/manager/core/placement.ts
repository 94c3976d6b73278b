/**
 * Chooses the nodes for replicas. Pure and deterministic: the same nodes, loads and slots give the same placement.
 *
 * Invariants
 * 1. A node never has two replicas of one slot.
 * 2. A slot's replicas are spread over machines and zones as far as possible. Different machines take priority.
 * 3. In a new table, the nodes' leader counts differ by at most one.
 *    By default, each node leads a contiguous block of slots, which keeps the reply to CLUSTER SLOTS short.
 * 4. Placed replicas do not move, and unchanged slots keep their object identity.
 */

import { assert, present } from "../../../node/base/assert.ts";
import { type NodeId, type ReplicaId, replicaId } from "../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { asLearned, withLeaderMarked } from "../in-sync/core/set-marks.ts";
import { colocationCost, type Location } from "./locations.ts";
import type { TableRoom } from "./room-ledger.ts";

export type PlacementNode = Location;

/** Counts the leaders and replicas on each node, either over all tables or for a single table. */
export class NodeLoads {
  readonly #leaders = new Map<NodeId, number>();
  readonly #replicas = new Map<NodeId, number>();

  /** Adds the leaders and replicas of `slots` to the counts. */
  add(slots: Iterable<SlotAssignment>): void {
    for (const slot of slots) {
      for (const [index, { node }] of slot.replicas.entries()) this.addReplica(node, index === slot.leader);
    }
  }

  addReplica(node: NodeId, isLeader: boolean): void {
    this.#replicas.set(node, this.replicas(node) + 1);
    if (isLeader) this.#leaders.set(node, this.leaders(node) + 1);
  }

  leaders(node: NodeId): number {
    return this.#leaders.get(node) ?? 0;
  }

  replicas(node: NodeId): number {
    return this.#replicas.get(node) ?? 0;
  }
}

/** Allocates replica ids in sequence. The caller must store `next` together with the new replicas. */
export class ReplicaIdSource {
  #next: number;

  constructor(next: number) {
    this.#next = next;
  }

  get next(): number {
    return this.#next;
  }

  take(): ReplicaId {
    return replicaId(this.#next++);
  }
}

export interface PlacementInput {
  /** The candidate nodes, at least one. Their order breaks ties. */
  readonly nodes: readonly PlacementNode[];
  /** The desired number of replicas per slot. A slot gets fewer if there are not enough nodes. */
  readonly replicas: number;
  /** The nodes' loads over all placed tables. Newly placed replicas are added to it. */
  readonly loads: NodeLoads;
  readonly ids: ReplicaIdSource;
  /**
   * Whether all slots must be on the same nodes, as in a `Together` table.
   * If so, the node for a missing replica is chosen only by `colocationCost`, which favours other machines and zones.
   * On a tie, the node that comes first in `nodes` wins.
   */
  readonly isTogether?: boolean;
  /**
   * Whether neighbouring slots get different leaders.
   * This spreads the load of a Range table, whose large or busy ranges tend to be adjacent.
   */
  readonly isInterleaved?: boolean;
}

/** Places all slots of a new table, each with a leader in term 1. */
export function placeTable(slotCount: number, input: PlacementInput): readonly SlotAssignment[] {
  assert(input.nodes.length > 0, "a table is placed on at least one node");
  if (input.isTogether) return placeTogether(slotCount, input);
  const quotas = leaderQuotas(slotCount, input);
  const table = new NodeLoads();
  for (const [i, node] of input.nodes.entries()) {
    for (let count = 0; count < (quotas[i] as number); count++) table.addReplica(node.id, true);
  }
  const firstSlots = quotas.map((_, i) => quotas.slice(0, i).reduce((sum, quota) => sum + quota, 0));
  const groups: NodeId[][] = Array.from({ length: slotCount }, () => []);
  let placedCount = 0;
  // Choose the followers in rounds. Each round handles one slot of every leading node, so that no node gets the first pick of
  // followers for all its slots.
  for (let round = 0; round < Math.max(...quotas); round++) {
    for (const [i, node] of input.nodes.entries()) {
      if (round >= (quotas[i] as number)) continue;
      const group = [node.id];
      const rotation = i + 1 + round;
      while (group.length < input.replicas) {
        const chosen = chooseNode(group, { ...input, table, rotation });
        if (chosen === undefined) break;
        group.push(chosen);
        table.addReplica(chosen, false);
      }
      groups[input.isInterleaved ? placedCount++ : (firstSlots[i] as number) + round] = group;
    }
  }
  const slots = groups.map((group) => ({
    term: 1,
    leader: 0,
    replicas: group.map((node): Replica => ({ id: input.ids.take(), node })),
  }));
  input.loads.add(slots);
  return slots;
}

function placeTogether(slotCount: number, input: PlacementInput): readonly SlotAssignment[] {
  const first = present(placeTable(1, { ...input, isTogether: false })[0], "a slot");
  const alike = () => ({ ...first, replicas: first.replicas.map(({ node }) => ({ id: input.ids.take(), node })) });
  const others = Array.from({ length: slotCount - 1 }, alike);
  input.loads.add(others);
  return [first, ...others];
}

/**
 * The number of slots that each node is to lead. Slots are split evenly, and the remainder goes to the nodes with the fewest
 * leaders over all tables.
 */
function leaderQuotas(slotCount: number, input: PlacementInput): number[] {
  const count = input.nodes.length;
  const quotas: number[] = new Array(count).fill(Math.floor(slotCount / count));
  const byLeaders = input.nodes
    .map((node, i) => ({ i, leaders: input.loads.leaders(node.id), replicas: input.loads.replicas(node.id) }))
    .toSorted((a, b) => a.leaders - b.leaders || a.replicas - b.replicas || a.i - b.i);
  for (const { i } of byLeaders.slice(0, slotCount % count)) quotas[i] = (quotas[i] as number) + 1;
  return quotas;
}

interface Choice {
  readonly nodes: readonly PlacementNode[];
  readonly loads: NodeLoads;
  readonly table: NodeLoads;
  /**
   * The index in `nodes` at which the search for a replica's node starts. On a tie, the first node found wins.
   * It differs from slot to slot, so that ties do not always go to the same node.
   */
  readonly rotation: number;
}

interface Candidate {
  readonly id: NodeId;
  readonly cost: number;
  readonly inTable: number;
  readonly inAll: number;
}

/**
 * Chooses the node for one more replica of a slot whose replicas are on the nodes in `group`.
 * It prefers the lowest `colocationCost`, and then the node with the fewest replicas.
 */
function chooseNode(group: readonly NodeId[], choice: Choice): NodeId | undefined {
  const { nodes, loads, table } = choice;
  const others = nodes.filter(({ id }) => group.includes(id));
  let best: Candidate | undefined;
  for (let step = 0; step < nodes.length; step++) {
    const node = nodes[(choice.rotation + step) % nodes.length] as PlacementNode;
    const { id } = node;
    if (group.includes(id)) continue;
    const candidate = {
      id,
      cost: colocationCost(node, others),
      inTable: table.replicas(id),
      inAll: loads.replicas(id),
    };
    if (best === undefined || isBetter(candidate, best)) best = candidate;
  }
  return best?.id;
}

function chooseFirstApart(group: readonly NodeId[], nodes: readonly PlacementNode[]): NodeId | undefined {
  const others = nodes.filter(({ id }) => group.includes(id));
  const free = nodes.filter(({ id }) => !group.includes(id));
  return free.sort((a, b) => colocationCost(a, others) - colocationCost(b, others))[0]?.id;
}

function isBetter(a: Candidate, b: Candidate): boolean {
  if (a.cost !== b.cost) return a.cost < b.cost;
  if (a.inTable !== b.inTable) return a.inTable < b.inTable;
  return a.inAll < b.inAll;
}

/** The input of `repairTable`, which adjusts slots that are already placed. */
export interface RepairInput extends PlacementInput {
  /** Whether the node is a member, active or draining. A replica on any other node counts as lost. */
  readonly isMember: (node: NodeId) => boolean;
  /**
   * Chooses a leader for a slot that has none. Returns an index into `slot.replicas`, or −1 if no replica may lead yet.
   * Called only for slots that still have a replica on a member.
   */
  readonly chooseLeader: (slot: SlotAssignment) => number;
  /** The highest term that any member has reported for the slot, or 0 if none has reported. */
  readonly reportedTerm: (slot: SlotAssignment) => number;
  /**
   * Whether the manager is in contact with the node. `repairTable` does not raise a slot's term while its leader is cut off.
   * The followers would move to the new term, and stop following a leader that has not heard of it.
   */
  readonly isAlive: (node: NodeId) => boolean;
  /** The free disk space for this table's new replicas. If absent, every disk is assumed to have space. */
  readonly room?: TableRoom | undefined;
}

/**
 * Replaces a table's lost replicas and adds missing ones, as learners. Returns the same array if nothing changes.
 * The move planner removes surplus replicas.
 * If a slot has lost all its replicas, they are not replaced, because their data may come back.
 * The slot is left without a leader.
 */
export function repairTable(slots: readonly SlotAssignment[], input: RepairInput): readonly SlotAssignment[] {
  const context = new RepairContext(slots, input);
  let repaired: SlotAssignment[] | undefined;
  for (const [slotIndex, slot] of slots.entries()) {
    context.slotIndex = slotIndex;
    const after = repairSlot(slot, context);
    if (after === slot) continue;
    repaired ??= [...slots];
    repaired[slotIndex] = after;
  }
  return repaired ?? slots;
}

/** The state of one `repairTable` call. It counts the table's replicas lazily, because most calls have nothing to repair. */
class RepairContext {
  readonly input: RepairInput;
  readonly #slots: readonly SlotAssignment[];
  #table: NodeLoads | undefined;
  slotIndex = 0;

  constructor(slots: readonly SlotAssignment[], input: RepairInput) {
    this.#slots = slots;
    this.input = input;
  }

  get table(): NodeLoads {
    if (this.#table === undefined) {
      this.#table = new NodeLoads();
      this.#table.add(this.#slots);
    }
    return this.#table;
  }
}

function repairSlot(slot: SlotAssignment, context: RepairContext): SlotAssignment {
  const { input } = context;
  // Do not change a slot's replicas until its hand-over has finished or been abandoned.
  if (slot.successor !== undefined) return slot;
  if (slot.consensus !== undefined) return repairLearners(slot, context);
  if (slot.replicas.length > 0 && slot.replicas.every(({ node }) => !input.isMember(node))) {
    return slot.leader === -1 ? slot : { ...slot, leader: -1 };
  }
  let led = slot;
  const leader = slot.replicas[slot.leader];
  if (leader === undefined || !input.isMember(leader.node)) {
    const chosen = input.chooseLeader(slot);
    // No replica can lead yet, so leave the slot without a leader and keep its replica list.
    // The lost replica is replaced later, in the change that sets the new leader.
    if (chosen === -1) return slot.leader === -1 ? slot : { ...slot, leader: -1 };
    const replicas = slot.replicas.map((one, i) => (i === chosen && one.id === slot.move?.to ? asLearned(one) : one));
    const term = Math.max(slot.term, input.reportedTerm(slot)) + 1;
    led = withLeaderMarked({ ...slot, replicas, leader: chosen, term });
  } else if (input.reportedTerm(slot) > slot.term && input.isAlive(leader.node)) {
    // A replica has seen a later term, as after a metadata restore. Raise the term, or that replica would follow no leader.
    led = { ...slot, term: input.reportedTerm(slot) + 1 };
  }
  // A lost set member stays until the leader has it dropped. A suspect leader would otherwise serve without its writes.
  const isKept = ({ node, isSetMember }: Replica) => input.isMember(node) || isSetMember === true;
  if (!led.replicas.every(isKept)) led = keepReplicas(led, isKept);
  const wanted = input.replicas + Number(led.move?.to !== undefined);
  if (led.replicas.length < wanted) return addMissing(led, { wanted, had: slot.replicas.length }, context);
  return led;
}

/** Repairs a consistent table's slot by adding and removing learners only. Voters are changed in voter-changes.ts. */
function repairLearners(slot: SlotAssignment, context: RepairContext): SlotAssignment {
  const { input } = context;
  const isKept = ({ node, isLearner }: Replica) => !isLearner || input.isMember(node);
  const kept = slot.replicas.every(isKept) ? slot : keepReplicas(slot, isKept);
  const wanted = input.replicas + Number(kept.move?.to !== undefined);
  return kept.replicas.length < wanted ? addMissing(kept, { wanted, had: 0 }, context) : kept;
}

/** Drops the slot's replicas that fail `isKept`. Dropping the source or the target of a move also ends the move. */
export function keepReplicas({ move, ...slot }: SlotAssignment, isKept: (replica: Replica) => boolean): SlotAssignment {
  const leader = slot.replicas[slot.leader];
  const replicas = slot.replicas.filter(isKept);
  const goesOn = slot.replicas.every(
    (replica) => isKept(replica) || (replica.id !== move?.from && replica.id !== move?.to),
  );
  return {
    ...slot,
    replicas,
    leader: leader === undefined ? -1 : replicas.indexOf(leader),
    ...(move && goesOn && { move }),
  };
}

/**
 * Adds replicas until the slot has `wanted` of them, on nodes with enough disk space.
 *
 * Lost replicas are replaced even if no node has space, and are moved later.
 * The reason is that a failover works out from the slot's replica count which replicas may have acknowledged a write.
 * So the count must not stay below `had`, its value before the loss.
 */
function addMissing(
  slot: SlotAssignment,
  { wanted, had }: { readonly wanted: number; readonly had: number },
  context: RepairContext,
): SlotAssignment {
  const { input, table, slotIndex } = context;
  const group = slot.replicas.map(({ node }) => node);
  const replicas = [...slot.replicas];
  const chooseAmong = (isFit: (node: NodeId) => boolean) => {
    const nodes = input.nodes.filter(({ id }) => group.includes(id) || isFit(id));
    return input.isTogether
      ? chooseFirstApart(group, nodes)
      : chooseNode(group, { nodes, loads: input.loads, table, rotation: slotIndex });
  };
  const choose = (isFit: (node: NodeId) => boolean) =>
    chooseAmong((node) => isFit(node) && input.isAlive(node)) ?? chooseAmong(isFit);
  while (group.length < wanted) {
    const chosen =
      choose((node) => input.room?.fits(slotIndex, node) ?? true) ??
      (group.length < had ? choose(() => true) : undefined);
    if (chosen === undefined) break;
    group.push(chosen);
    replicas.push({ id: input.ids.take(), node: chosen, isLearner: true });
    table.addReplica(chosen, false);
    input.loads.addReplica(chosen, false);
    input.room?.take(slotIndex, chosen);
  }
  return replicas.length === slot.replicas.length ? slot : { ...slot, replicas };
}
