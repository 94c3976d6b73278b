/**
 * One slot that this node leads in a synchronous table: the followers that its replies wait for, and its unconfirmed writes.
 * The object lasts for as long as the topology names this node as the leader, also across a change of term.
 *
 * Invariants
 * 1. `confirmedIndex` only grows.
 * 2. Every record that an entry after `confirmedIndex` has changed is in `#hashes`, or that entry is at or before `#opaqueIndex`.
 */

import { assert } from "../../base/assert.ts";
import type { UnconfirmedWrites } from "../../engine/transactions/unconfirmed-writes.ts";
import type { ReplicaId } from "../../meta/ids.ts";
import { isMarked } from "../../meta/topology/in-sync-set.ts";
import type { Leaderships } from "../../shard/replica/leaderships.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import type { Follower, ReplicationLeader } from "../streams/leader.ts";
import { SetFollower } from "./set-follower.ts";

/** A read searches the hashes one by one. With more unconfirmed records than this, every read of the slot waits. */
const MAX_HASHES = 2048;

export interface SyncSlotDeps {
  readonly leaderships: Pick<Leaderships, "noteExposure">;
  /** Absent on a node without managers, whose slots have no followers. */
  readonly leader?: Pick<ReplicationLeader, "followersOf"> | undefined;
}

export class SyncSlot implements UnconfirmedWrites {
  readonly log: ReplicaLog;
  wanted: WantedReplica;
  /** The awaited followers and the members. */
  followers: readonly SetFollower[] = [];
  /**
   * - `led`: the slot's followers confirm its entries.
   * - `electing`: the table is becoming consistent. The entries are confirmed if this node wins the first election with them.
   * - `over`: no reply waits for the slot any more.
   */
  state: "led" | "electing" | "over" = "led";
  /** The index up to which the log is confirmed. It starts at 0, because an inherited entry may never have been confirmed. */
  confirmedIndex = 0;
  /** Whether the log that this leader has inherited is on its disk. */
  isInheritanceSynced = false;
  /** Whether the term's first entry has been made. */
  isOpened = false;
  readonly #deps: SyncSlotDeps;
  /** The last entry that a reply may wait for. */
  #last = { term: 0, index: 0 };
  /** The index of the last entry with commands. Only such entries need `minInSyncReplicas` followers. */
  #commandsIndex = 0;
  #countedBytes: number;
  /** The hashes of the records that unconfirmed entries have changed, and those entries' indexes, in the order of the log. */
  readonly #hashes: number[] = [];
  readonly #indexes: number[] = [];
  /** Until this index is confirmed, any record of the slot may have an unconfirmed change. */
  #opaqueIndex = 0;

  constructor(log: ReplicaLog, wanted: WantedReplica, deps: SyncSlotDeps) {
    this.log = log;
    this.wanted = wanted;
    this.#deps = deps;
    this.#countedBytes = log.appendedBytes;
    this.use(wanted);
  }

  use(wanted: WantedReplica): void {
    this.wanted = wanted;
    this.followers = wanted.others.filter(isMarked).map((replica) => {
      const follower =
        this.followers.find(({ id }) => id === replica.id) ?? new SetFollower(replica, this.#findFollower);
      follower.mark(replica);
      return follower;
    });
  }

  get hasUnconfirmed(): boolean {
    return this.confirmedIndex < this.#last.index;
  }

  /** Whether the log still has every entry that replies may wait for. */
  get isIntact(): boolean {
    const { log } = this;
    const { term, index } = this.#last;
    return !this.hasUnconfirmed || (index === log.appendedIndex ? log.appendedTerm : log.termAt(index)) === term;
  }

  /** Whether writes must wait for the set's first members. */
  get awaitsMembers(): boolean {
    const { synchrony, minInSyncReplicas, hasSetMembers } = this.wanted;
    return !hasSetMembers && (synchrony === "on" || minInSyncReplicas > 0);
  }

  /** Whether fewer followers than `minInSyncReplicas` are members. */
  get hasFewFollowers(): boolean {
    return this.followers.filter(({ standing }) => standing.kind === "member").length < this.wanted.minInSyncReplicas;
  }

  /** Whether the unconfirmed commands wait for fewer followers than `minInSyncReplicas`, because some were dropped. */
  get isShort(): boolean {
    const isFew = this.followers.length < this.wanted.minInSyncReplicas;
    return isFew && this.state === "led" && this.#commandsIndex > this.confirmedIndex;
  }

  /** Records a new entry, and returns its size. */
  noteEntry(term: number, index: number, isNoop: boolean): number {
    const sizeBytes = this.log.appendedBytes - this.#countedBytes;
    this.#countedBytes += sizeBytes;
    this.#last = { term, index };
    if (!isNoop) this.#commandsIndex = index;
    return sizeBytes;
  }

  /** Treats the whole log as unconfirmed, as at the start of a term. Returns its last index. */
  doubtLog(): number {
    const { appendedIndex, appendedTerm } = this.log;
    this.#last = { term: appendedTerm, index: appendedIndex };
    this.#opaqueIndex = appendedIndex;
    return appendedIndex;
  }

  /** Forgets the entries of a turn that could not be logged. Returns the log's last index. */
  undoTurn(): number {
    const { term, index } = this.log.last;
    this.#last = { term, index };
    this.#commandsIndex = Math.min(this.#commandsIndex, index);
    this.#opaqueIndex = Math.min(this.#opaqueIndex, index);
    this.#indexes.length = this.#hashes.length = this.#indexes.findLastIndex((one) => one <= index) + 1;
    return index;
  }

  /** Whether every follower that replies wait for has the log up to `index`. */
  isReplicated(index: number): boolean {
    const { log, state } = this;
    if (state === "over") return true;
    if (state === "electing") return log.isConsistent && log.isServing && this.isIntact;
    if (log.role !== "leader" || log.term !== this.wanted.term) return false;
    for (const follower of this.followers) if (!follower.has(index)) return false;
    return true;
  }

  confirm(index: number): void {
    if (index <= this.confirmedIndex || this.state === "over") return;
    assert(index <= this.log.appendedIndex, "a leader confirms only entries that its own log has");
    this.confirmedIndex = index;
    if (this.state === "led") this.log.holdAfter(index);
    const indexes = this.#indexes;
    let count = 0;
    while (count < indexes.length && (indexes[count] as number) <= index) count++;
    if (count === indexes.length) this.#hashes.length = indexes.length = 0;
    else {
      this.#hashes.splice(0, count);
      indexes.splice(0, count);
    }
  }

  noteRead(hash: number): void {
    if (this.confirmedIndex < this.#opaqueIndex || (this.#hashes.length > 0 && this.#hashes.includes(hash | 0)))
      this.#deps.leaderships.noteExposure();
  }

  noteWritten(hash: number): void {
    const index = this.log.appendedIndex;
    // Expiry removes records without an entry of its own. That is final once the entry that advanced the time is confirmed.
    if (index <= this.confirmedIndex) return;
    if (this.#hashes.length >= MAX_HASHES) this.#opaqueIndex = index;
    else {
      this.#hashes.push(hash | 0);
      this.#indexes.push(index);
    }
  }

  noteReplaced(): void {
    this.#opaqueIndex = this.log.appendedIndex;
  }

  readonly #findFollower = (replica: ReplicaId): Readonly<Follower> | undefined =>
    this.#deps.leader?.followersOf(this.log)?.get(replica);
}
