/**
 * The topology by which calls are routed. It is the manager's topology, overlaid with the leaders that replicas have elected
 * since. A slot's leader can therefore change within an epoch. The result is never stored.
 */

import type { NodeId, ReplicaId, TableId } from "../../meta/ids.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { SlotAssignment, Topology } from "../../meta/topology/topology.ts";
import { type GroupName, groupOf } from "./core/electorate.ts";

export interface ElectedLeader {
  readonly node: NodeId;
  readonly term: number;
}

/** A placeholder id for an elected leader's replica that is not in this node's topology yet. */
const UNKNOWN_REPLICA = 0 as ReplicaId;

export class ElectedTopology implements TopologySource {
  readonly #source: TopologySource;
  /** The elected leaders, by table and by each group's first slot. An entry stays until another leader is known. */
  readonly #leaders = new Map<TableId, Map<number, ElectedLeader>>();
  readonly #listeners = new Set<() => void>();
  /** The groups whose leaders have changed since `#current` was built. */
  #changed: GroupName[] = [];
  #base: Topology | undefined;
  #current: Topology | undefined;
  #isChangeDue = false;

  constructor(source: TopologySource) {
    this.#source = source;
  }

  get isConfirmed(): boolean {
    return this.#source.isConfirmed;
  }

  current(): Topology | undefined {
    const base = this.#source.current();
    if (base !== this.#base) this.#build(base);
    return this.#current;
  }

  onChange(changed: () => void): () => void {
    const forget = this.#source.onChange(changed);
    this.#listeners.add(changed);
    return () => {
      forget();
      this.#listeners.delete(changed);
    };
  }

  /** Records a group's elected leader. Listeners are notified in a microtask, once for all leaders that arrive together. */
  note({ table, slot }: GroupName, leader: ElectedLeader): void {
    const leaders = this.#leaders.get(table) ?? new Map<number, ElectedLeader>();
    const known = leaders.get(slot);
    if (known?.node === leader.node && known.term === leader.term) return;
    this.#leaders.set(table, leaders.set(slot, leader));
    this.#changed.push({ table, slot });
    if (this.#isChangeDue) return;
    this.#isChangeDue = true;
    queueMicrotask(() => {
      this.#isChangeDue = false;
      this.#build(this.#source.current());
      for (const changed of [...this.#listeners]) changed();
    });
  }

  /** Rebuilds `#current`. Unchanged slots keep their objects, so that `RouteTable` need not route them again. */
  #build(base: Topology | undefined): void {
    const [formerBase, former, changed] = [this.#base, this.#current, Map.groupBy(this.#changed, ({ table }) => table)];
    this.#changed = [];
    this.#base = base;
    this.#current = base;
    if (base === undefined || this.#leaders.size === 0) return;
    const assignments = new Map(base.assignments);
    for (const [table, leaders] of this.#leaders) {
      const slots = assignments.get(table);
      if (slots?.[0]?.consensus === undefined) continue;
      const lead = (assignment: SlotAssignment, slot: number) =>
        ledBy(assignment, leaders.get(groupOf(base, { table, slot }).slot));
      const before = formerBase?.assignments.get(table);
      const built = former?.assignments.get(table);
      const record = base.tables.get(table);
      const isSpread = record === formerBase?.tables.get(table) && record?.leaders !== "Together";
      if (!isSpread || built === undefined || before?.[0]?.consensus === undefined) {
        assignments.set(table, slots.map(lead));
        continue;
      }
      const led =
        slots === before
          ? built.slice()
          : slots.map((one, slot) => (one === before[slot] ? (built[slot] as SlotAssignment) : lead(one, slot)));
      for (const { slot } of changed.get(table) ?? []) if (slots[slot]) led[slot] = lead(slots[slot], slot);
      assignments.set(table, led);
    }
    this.#current = { ...base, assignments };
  }
}

function ledBy(assignment: SlotAssignment, elected: ElectedLeader | undefined): SlotAssignment {
  if (elected === undefined || elected.term < assignment.term) return assignment;
  const { node, term } = elected;
  const leader = assignment.replicas.findIndex((replica) => replica.node === node);
  if (leader >= 0 && leader === assignment.leader && term === assignment.term) return assignment;
  if (leader >= 0) return { ...assignment, term, leader };
  const replicas = [...assignment.replicas, { id: UNKNOWN_REPLICA, node }];
  return { ...assignment, term, replicas, leader: replicas.length - 1 };
}
