/**
 * The invariants of synchronous tables. They are checked after every event, against the state that the managers have committed.
 * 1. Every set member has every acknowledged write, unless it is suspect or damaged, or is receiving a snapshot.
 * 2. Some set member has synced every acknowledged write, unless a member's disk was lost or damaged since.
 * A write counts as acknowledged once a client has got its reply or has read it, or a leader with a lease has confirmed it.
 */

import type { NodeId, ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import { hasSetMembers, isMarked } from "../../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import { slotKey } from "../../../../node/replication/channel.ts";
import type { ReplicaLog } from "../../../../node/shard/replica/replica-log.ts";
import type { NodeProcess } from "../machine.ts";
import type { Managers } from "../managers.ts";
import type { SimulatedWorld } from "../world.ts";

export interface Entry {
  readonly table: TableId;
  readonly slot: number;
  readonly term: number;
  readonly index: number;
}

/** A slot's last acknowledged entry. A log that has it also has all earlier ones. */
interface Acknowledged extends Entry {
  hasLostMember: boolean;
}

/** A replica in the last process that had it. After a crash, it shows the log as it was then. */
interface Seen {
  readonly log: ReplicaLog;
  readonly node: NodeProcess;
}

export class SetInvariants {
  /** How many marked replicas have left their sets, other than for a move. */
  dropCount = 0;
  /** Set while the managers work with restored metadata, whose marks are outdated. */
  isSuspended = false;
  readonly #world: SimulatedWorld;
  readonly #managers: Managers;
  readonly #hasIntactDisk: (node: NodeId) => boolean;
  #committed: Pick<Topology, "epoch" | "assignments"> = { epoch: 0, assignments: new Map() };
  readonly #acknowledged = new Map<number, Acknowledged>();
  /** By `slotKey`, the last term in which the slot had no members or lost data with consent. Older entries are not protected. */
  readonly #firstTerms = new Map<number, number>();
  readonly #seen = new Map<ReplicaId, Seen>();

  constructor(world: SimulatedWorld, managers: Managers, hasIntactDisk: (node: NodeId) => boolean) {
    this.#world = world;
    this.#managers = managers;
    this.#hasIntactDisk = hasIntactDisk;
  }

  /** Call this after each event that may have changed the node's replicas. */
  checkNode(node: NodeProcess): void {
    if (!node.process.isAlive) return;
    const { host } = node.machine.data;
    for (const log of host.all())
      if (this.#seen.get(log.replica)?.log !== log) this.#seen.set(log.replica, { log, node });
    this.#takeCommitted();
    for (const group of host.lease.isHeld ? (node.peering?.replication.syncLeaders.groups ?? []) : []) {
      for (const { log, wanted, state, confirmedIndex: index } of group.slots.values()) {
        const { table, slot } = log;
        if (state !== "led" || !wanted.hasSetMembers || index <= this.#indexOf(table, slot)) continue;
        this.noteAcknowledged({ table, slot, index, term: log.termAt(index) ?? 0 });
      }
    }
    for (const { table, slot } of host.all()) this.#check(table, slot);
  }

  noteAcknowledged({ table, slot, term, index }: Entry): void {
    const key = slotKey(table, slot);
    if (index <= this.#indexOf(table, slot) || term < (this.#firstTerms.get(key) ?? 1)) return;
    this.#takeCommitted();
    this.#acknowledged.set(key, { table, slot, term, index, hasLostMember: false });
    this.#check(table, slot);
  }

  #indexOf(table: TableId, slot: number): number {
    return this.#acknowledged.get(slotKey(table, slot))?.index ?? 0;
  }

  #takeCommitted(): void {
    for (const { session } of this.#managers.running.values()) {
      const [state, before] = [session?.state, this.#committed];
      if (state === undefined || state.epoch <= before.epoch || this.isSuspended) continue;
      for (const { table, slot } of this.#acknowledged.values()) this.#noteLostMembers(table, slot);
      this.#committed = state;
      for (const [table, slots] of state.assignments) {
        const earlier = before.assignments.get(table);
        if (slots === earlier) continue;
        for (const [slot, now] of slots.entries())
          if (now !== earlier?.[slot]) this.#noteChange({ table, slot }, now, earlier?.[slot]);
      }
    }
  }

  #noteChange({ table, slot }: Pick<Entry, "table" | "slot">, now: SlotAssignment, before?: SlotAssignment): void {
    const wasMarked = (id: ReplicaId) => before?.replicas.some((one) => one.id === id && isMarked(one));
    const dropCount = now.replicas.filter(
      (one) => !isMarked(one) && wasMarked(one.id) && one.id !== now.move?.from,
    ).length;
    this.dropCount += dropCount;
    if (dropCount > 0) this.#world.count("drops");
    if (!hasSetMembers(now) || (now.acceptsLoss && now.term !== before?.term)) {
      this.#acknowledged.delete(slotKey(table, slot));
      this.#firstTerms.set(slotKey(table, slot), now.term);
    }
    this.#check(table, slot);
  }

  #noteLostMembers(table: TableId, slot: number): void {
    const entry = this.#acknowledged.get(slotKey(table, slot));
    const replicas = this.#committed.assignments.get(table)?.[slot]?.replicas;
    if (entry && replicas?.some(({ node, isSetMember }) => isSetMember && !this.#hasIntactDisk(node)))
      entry.hasLostMember = true;
  }

  #check(table: TableId, slot: number): void {
    const entry = this.#acknowledged.get(slotKey(table, slot));
    const assignment = entry && this.#committed.assignments.get(table)?.[slot];
    if (entry === undefined || assignment === undefined || this.isSuspended) return;
    let [isKept, isSynced] = [false, false];
    for (const { id, node, isSetMember } of assignment.replicas) {
      if (!isSetMember) continue;
      const seen = this.#seen.get(id);
      if (!this.#hasIntactDisk(node)) entry.hasLostMember = true;
      else if (seen !== undefined && hasEntry(seen.log, entry)) {
        isKept = true;
        isSynced ||= seen.log.durableIndex >= entry.index;
      } else if (seen === undefined || !isSuspect(seen))
        this.#world.fail(`incomplete member: ${seen?.node.machine.host} lacks ${describe(entry)}`);
    }
    if (!hasSetMembers(assignment) || (entry.hasLostMember && !isKept)) this.#acknowledged.delete(slotKey(table, slot));
    else if (!isSynced && !entry.hasLostMember)
      this.#world.fail(`unsynced write: no member has synced ${describe(entry)}`);
  }
}

/** An entry that was trimmed from the log counts as present. */
function hasEntry(log: ReplicaLog, { term, index }: Entry): boolean {
  const { last } = log;
  if (last.index < index || last.term < term) return false;
  return last.term === term || (log.termAt(index) ?? term) === term;
}

function isSuspect({ log, node: { peering, plane } }: Seen): boolean {
  if (peering === undefined) return plane?.syncMark?.isSuspect === true;
  const { suspects, follower } = peering.replication;
  return suspects.has(log.replica) || follower.streamOf(log.table, log.slot)?.state === "copying";
}

function describe({ table, slot, term, index }: Entry): string {
  return `index ${index} of term ${term} in slot ${table}/${slot}`;
}
