/**
 * The topology that calls are routed by: the manager's, with the leaders that replicas have elected since. So the leader of a
 * slot can change within an epoch. This is never stored.
 */

import type { NodeId, ReplicaId, TableId } from "../../meta/ids.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { SlotAssignment, Topology } from "../../meta/topology/topology.ts";
import { type GroupName, groupOf } from "./core/electorate.ts";

export interface ElectedLeader {
  readonly node: NodeId;
  readonly term: number;
}

/** Stands for a leader's replica that this node's topology does not have yet. */
const UNKNOWN_REPLICA = 0 as ReplicaId;

export class ElectedTopology implements TopologySource {
  readonly #source: TopologySource;
  /** By the first slot of each group. A leader stays here until another is known. */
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

  /** Leaders that arrive together make one change. */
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

  /** Slots that have not changed keep their objects, so that the routes need not look at them again. */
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
