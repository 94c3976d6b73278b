/**
 * Where replicas go. Pure and deterministic: the same nodes, loads and slots give the same placement.
 * Invariants: never two replicas of a slot on one node; replicas of a slot are on different machines, and then in
 * different zones, as far as the nodes allow; a fresh table's leaders differ by at most one between nodes, and lie in contiguous blocks of slots
 * (so CLUSTER SLOTS is short) unless they are interleaved; what is already placed does not move, and unchanged slots stay the same objects.
 */

import { assert, present } from "../../../node/base/assert.ts";
import { type NodeId, type ReplicaId, replicaId } from "../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { colocationCost, type Location } from "./locations.ts";
import type { TableRoom } from "./room-ledger.ts";

export type PlacementNode = Location;

/** How much each node has: leaders and replicas over all tables, and replicas of the table at hand. */
export class NodeLoads {
  readonly #leaders = new Map<NodeId, number>();
  readonly #replicas = new Map<NodeId, number>();

  /** Counts slots of one table. */
  add(slots: Iterable<SlotAssignment>): void {
    for (const slot of slots) {
      for (const [index, { node }] of slot.replicas.entries()) this.addReplica(node, index === slot.leader);
    }
  }

  addReplica(node: NodeId, isLeader: boolean): void {
    this.#replicas.set(node, this.replicas(node) + 1);
    if (isLeader) this.#leaders.set(node, this.leaders(node) + 1);
  }

  removeReplica(node: NodeId): void {
    this.#replicas.set(node, this.replicas(node) - 1);
  }

  leaders(node: NodeId): number {
    return this.#leaders.get(node) ?? 0;
  }

  replicas(node: NodeId): number {
    return this.#replicas.get(node) ?? 0;
  }
}

/** Gives replica ids in order; the caller stores `next` with what it made of them. */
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
  /** In the order that ties are decided by; at least one. */
  readonly nodes: readonly PlacementNode[];
  /** Replicas of each slot that are aimed at; fewer where there are fewer nodes. */
  readonly replicas: number;
  /** Over all tables that are placed; what is placed here is added to it. */
  readonly loads: NodeLoads;
  readonly ids: ReplicaIdSource;
  /** All slots get the same nodes. A missing replica then goes to the first of `nodes` with the lowest `colocationCost`. */
  readonly isTogether?: boolean;
  /** Neighbouring slots get different leaders. Neighbouring ranges of keys tend to be large or busy together. */
  readonly isInterleaved?: boolean;
}

/** A whole new table: every slot with a leader in term 1. */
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
  // One slot of each leader in turn, so that no node's followers are chosen before the others have theirs.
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

/** How many slots each node leads: even, the rest to those that lead the fewest of all tables. */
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
  /** Which node ties begin with. */
  readonly rotation: number;
}

interface Candidate {
  readonly id: NodeId;
  readonly cost: number;
  readonly inTable: number;
  readonly inAll: number;
}

/** The best node for one more replica of a group: the lowest `colocationCost`, then the fewest replicas. */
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

/** What a slot that is placed already should become: see `repairTable`. */
export interface RepairInput extends PlacementInput {
  /** Members that may keep replicas (draining ones too). A replica elsewhere is gone. */
  readonly isMember: (node: NodeId) => boolean;
  /**
   * The replica that shall lead a slot that has no leader now, an index into its replicas; −1 where none may yet.
   * Asked only while members hold replicas of it.
   */
  readonly chooseLeader: (slot: SlotAssignment) => number;
  /** The highest term that a member said it knows of the slot; 0 where none said anything. */
  readonly reportedTerm: (slot: SlotAssignment) => number;
  /** Whether it is alive and has all that its leader has; leaders do. */
  readonly isInSync: (replica: Replica) => boolean;
  /** A leader that the manager does not hear keeps its term, since its followers would leave it for the new one. */
  readonly isAlive?: (node: NodeId) => boolean;
  /** Whether the feature level has moves. New replicas are then learners, and surplus ones are left to the plan of moves. */
  readonly hasMoves?: boolean;
  /** Absent: every disk has room. */
  readonly room?: TableRoom | undefined;
}

/**
 * A table's slots with lost replicas replaced, missing ones added and surplus ones removed; the same array where
 * nothing is to do. A slot all of whose replicas are gone keeps them and has no leader: its data may come back.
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

/** Counts the table only once something must be chosen: most of the time nothing is wrong. */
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
  // A hand-over keeps its replicas until it is finished or given up.
  if (slot.successor !== undefined) return slot;
  if (slot.consensus !== undefined) return repairLearners(slot, context);
  const hasGone = slot.replicas.some(({ node }) => !input.isMember(node));
  if (slot.replicas.length > 0 && slot.replicas.every(({ node }) => !input.isMember(node))) {
    return slot.leader === -1 ? slot : { ...slot, leader: -1 };
  }
  let led = slot;
  const leader = slot.replicas[slot.leader];
  if (leader === undefined || !input.isMember(leader.node)) {
    const chosen = input.chooseLeader(slot);
    // Until a leader may be chosen the group stays as it is: a lost replica is replaced together with its leadership.
    if (chosen === -1) return slot.leader === -1 ? slot : { ...slot, leader: -1 };
    const replicas = slot.replicas.map((one, i) =>
      i === chosen && one.id === slot.move?.to ? { id: one.id, node: one.node } : one,
    );
    led = { ...slot, replicas, leader: chosen, term: Math.max(slot.term, input.reportedTerm(slot)) + 1 };
  } else if (input.reportedTerm(slot) > slot.term && input.isAlive?.(leader.node) !== false) {
    // A replica has seen a later term (metadata of an old copy): it would follow nobody in this one.
    led = { ...slot, term: input.reportedTerm(slot) + 1 };
  }
  if (hasGone) led = keepReplicas(led, (replica) => input.isMember(replica.node));
  const wanted = input.hasMoves
    ? input.replicas + Number(led.move?.to !== undefined)
    : Math.min(input.replicas, input.nodes.length);
  if (!input.hasMoves && led.replicas.length > input.replicas) return removeSurplus(led, context);
  if (led.replicas.length < wanted) return addMissing(led, { wanted, had: slot.replicas.length }, context);
  return led;
}

/** In a consistent table's slot, only learners are added and removed here. Its voters change through the gate (voter-changes.ts). */
function repairLearners(slot: SlotAssignment, context: RepairContext): SlotAssignment {
  const { input } = context;
  const isKept = ({ node, isLearner }: Replica) => !isLearner || input.isMember(node);
  const kept = slot.replicas.every(isKept) ? slot : keepReplicas(slot, isKept);
  const wanted = input.replicas + Number(kept.move?.to !== undefined);
  return kept.replicas.length < wanted ? addMissing(kept, { wanted, had: 0 }, context) : kept;
}

/** A move ends with either of its replicas. */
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
 * A new replica waits for a node with room, unless it stands in for one that the slot `had`. A failover counts the replicas that
 * may have acknowledged a write, so a lost one must not vanish from that count. The plan of moves finds such a replica a better node.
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
    chooseAmong((node) => isFit(node) && (!input.hasMoves || input.isAlive?.(node) === true)) ?? chooseAmong(isFit);
  while (group.length < wanted) {
    const chosen =
      choose((node) => input.room?.fits(slotIndex, node) ?? true) ??
      (group.length < had ? choose(() => true) : undefined);
    if (chosen === undefined) break;
    group.push(chosen);
    replicas.push({ id: input.ids.take(), node: chosen, ...(input.hasMoves && { isLearner: true }) });
    table.addReplica(chosen, false);
    input.loads.addReplica(chosen, false);
    input.room?.take(slotIndex, chosen);
  }
  return replicas.length === slot.replicas.length ? slot : { ...slot, replicas };
}

/**
 * Removes followers: of a zone that has another replica first, then from the node with the most replicas. None goes before
 * those that stay are in sync: it may be the one that has what they lack.
 */
function removeSurplus(slot: SlotAssignment, context: RepairContext): SlotAssignment {
  const { input, table } = context;
  const surplus: Replica[] = [];
  let left = slot;
  while (left.replicas.length > input.replicas) {
    const next = chooseSurplus(left, context);
    if (next === undefined) break;
    left = keepReplicas(left, (replica) => replica !== next);
    surplus.push(next);
  }
  if (!left.replicas.every(input.isInSync)) return slot;
  for (const { node } of surplus) {
    table.removeReplica(node);
    input.loads.removeReplica(node);
  }
  return left;
}

function chooseSurplus(slot: SlotAssignment, { input, table }: RepairContext): Replica | undefined {
  const zoneOf = new Map(input.nodes.map(({ id, zone }) => [id, zone]));
  const leader = slot.replicas[slot.leader];
  const zones = slot.replicas.map(({ node }) => zoneOf.get(node));
  const [first] = slot.replicas
    .map((replica, i) => ({
      replica,
      isOnlyInZone: zones.indexOf(zones[i]) === zones.lastIndexOf(zones[i]),
      inTable: table.replicas(replica.node),
      inAll: input.loads.replicas(replica.node),
    }))
    .filter(({ replica }) => replica !== leader)
    .toSorted(
      (a, b) =>
        Number(a.isOnlyInZone) - Number(b.isOnlyInZone) ||
        b.inTable - a.inTable ||
        b.inAll - a.inAll ||
        b.replica.id - a.replica.id,
    );
  return first?.replica;
}
