/**
 * Makes a follower append a multi-slot transaction atomically. The transaction's entries, one for each slot, are called a group.
 * They arrive on separate streams. So each is held at the head of its stream,
 * until all the others have reached the heads of theirs.
 *
 * Invariants
 * 1. All streams deliver entries in the leader's order, so the oldest held group always becomes complete.
 * 2. A group does not wait for a slot that is receiving a snapshot. That slot is then torn until it has caught up.
 *    After a snapshot or a truncation in one slot, all of the table's slots that had the same leader then are torn.
 *    A failover does not choose a node with a torn slot, and a new leader does not fetch snapshots from it.
 * 3. A replica that fetches entries before it leads never appends only part of a group.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import type { TableId } from "../../meta/ids.ts";
import { REDIS_SLOT_COUNT } from "../../meta/slot.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { slotKey } from "../channel.ts";
import type { HeldEntries, HeldHead } from "./held-entries.ts";

/**
 * How long a transaction waits for its entry in a slot whose stream is down, while the leader is still answering.
 * It is then appended without that entry.
 * This is long enough for all streams to reopen after a reconnect.
 */
const HOLD_MS = 1000;
const RECHECK_MS = 100;

export interface GatedStream {
  readonly log: ReplicaLog;
  readonly held: HeldEntries;
  readonly isFetch: boolean;
  readonly term: number;
  readonly state: string;
  readonly isInSync: boolean;
  readonly leaderLastIndex: number;
  /** The last index that the stream has appended, including the current turn. */
  readonly takenIndex: number;
  /** Appends entries that were held. */
  take(entries: readonly Buffer[]): void;
  /** Reopens the stream, so that the leader reports the end of its log again. */
  reopen(): void;
}

export interface GroupGateDeps {
  readonly clock: Clock;
  readonly findStream: (table: TableId, slot: number) => GatedStream | undefined;
  readonly findLog: (table: TableId, slot: number) => ReplicaLog | undefined;
  readonly streams: () => Iterable<GatedStream>;
  readonly wantsTogether: (table: TableId) => boolean;
  /** Returns the slots that have the same leader as this one, including itself. */
  readonly listSiblings: (table: TableId, slot: number) => readonly number[];
  /** When the node that the replica follows last answered, monotonic ms. */
  readonly leaderHeardMs: (log: ReplicaLog) => number;
  /** Called when slots of the replica's table become torn. */
  readonly onTear?: ((log: ReplicaLog) => void) | undefined;
}

/**
 * The state of one slot's entry of a multi-slot transaction (a group).
 * - `present`: the group need not wait for the entry, usually because it is already in its slot's log.
 * - `next`: the entry has arrived, and is the next that its stream will append.
 * - `awaited`: the entry may still arrive, so the group waits.
 * - `owed`: the group is appended without the entry. The entry's slot is torn until it catches up.
 * - `dead`: the entry is lost, and no log will ever have it.
 */
type Member = "present" | "next" | "awaited" | "owed" | "dead";

/**
 * Caches the result of `#walk` for streams that wait for an incomplete transaction.
 * Without it, each of the transaction's streams would visit all the others again.
 */
type Stuck = Map<GatedStream, Member>;

export class GroupGate {
  readonly #deps: GroupGateDeps;
  /**
   * The streams to recheck when a slot makes progress, by `slotKey`.
   * Each holds part of a transaction whose next part is in that slot.
   */
  readonly #waiting = new Map<number, Set<GatedStream>>();
  /**
   * For each slot, the newest entry that it lacked when the rest of the entry's transaction was appended.
   * The slot is torn until it catches up.
   */
  readonly #owed = new Map<number, GroupLink>();
  /** The entries at which a future leader's fetch is stuck permanently, because another part of their transaction is lost. */
  readonly #deadEnds = new WeakSet<HeldHead>();
  /** Counts the snapshots and truncations (jumps) on this node. */
  #jumpCount = 0;
  /** The number of the last jump that has torn each replica. It is removed when a stream that opened later catches up. */
  readonly #tornAt = new WeakMap<ReplicaLog, number>();
  /** The value of `#jumpCount` when each stream was opened. */
  readonly #openedAt = new WeakMap<GatedStream, number>();
  #timer: Timer | undefined;

  constructor(deps: GroupGateDeps) {
    this.#deps = deps;
  }

  /** Called when a stream has received a message. Appends every group that is now complete. */
  advance(first: GatedStream): void {
    if (first.held.isEmpty && this.#waiting.size === 0) return;
    const due = new Set<GatedStream>();
    this.#moveOn(first, due);
    this.#appendGroups(due);
  }

  /** Whether the slot may lack its part of a transaction that another slot here has. */
  isTorn(log: ReplicaLog): boolean {
    return this.#isOwed(log) || this.#tornAt.has(log);
  }

  /**
   * Whether a future leader's fetch is stuck at a transaction that can never become complete.
   * That happens if another slot has moved on to a newer term without its part of the transaction.
   */
  isAtDeadEnd({ held: { head } }: GatedStream): boolean {
    return head !== undefined && this.#deadEnds.has(head);
  }

  noteOpened(stream: GatedStream): void {
    this.#openedAt.set(stream, this.#jumpCount);
  }

  noteCaughtUp(stream: GatedStream): void {
    if (!this.#predatesJump(stream)) this.#tornAt.delete(stream.log);
  }

  /**
   * Records a jump: a snapshot or a truncation has moved this slot to a different point in time than the table's other slots.
   * Slots with different leaders share no transaction, so they are not torn.
   */
  noteJump(log: ReplicaLog): void {
    const { table } = log;
    if (!this.#deps.wantsTogether(table)) return;
    this.#deps.onTear?.(log);
    this.#jumpCount++;
    for (const slot of this.#deps.listSiblings(table, log.slot)) {
      const sibling = this.#deps.findLog(table, slot);
      if (sibling !== undefined) this.#tornAt.set(sibling, this.#jumpCount);
    }
    this.#scheduleRecheck();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Appends the stream's entries up to its next group. Adds the stream, and the streams that wait for it, to `due`. */
  #moveOn(stream: GatedStream, due: Set<GatedStream>): void {
    stream.take(stream.held.takePlain());
    due.add(stream);
    for (const waiting of this.#takeWaiting(slotKey(stream.log.table, stream.log.slot))) due.add(waiting);
  }

  /**
   * Appends each complete transaction that one of the `due` streams is waiting at.
   * An append can unblock other streams, which are added to `due`.
   */
  #appendGroups(due: Set<GatedStream>): void {
    const stuck: Stuck = new Map();
    for (const stream of due) {
      due.delete(stream);
      const group = this.#findGroup(stream, stuck);
      if (group === undefined) this.#wait(stream);
      else {
        stream.log.appendAsOne(() => group.map((member) => member.take(member.held.takeHead())));
        stuck.clear();
        for (const member of group) this.#moveOn(member, due);
      }
    }
  }

  /**
   * Returns the streams that hold the parts of the transaction at which `first` is waiting,
   * or undefined if it cannot be appended yet.
   */
  #findGroup(first: GatedStream, stuck: Stuck): readonly GatedStream[] | undefined {
    const { group, end, link } = this.#walk(first, stuck);
    if (link === undefined || end === "awaited" || end === "next" || (end === "dead" && first.isFetch)) {
      for (const member of group) stuck.set(member, end);
      if (end === "dead" && first.held.head !== undefined) this.#deadEnds.add(first.held.head);
      return undefined;
    }
    assert(!first.isFetch || end === "present", "a candidate never appends a part of a group");
    const key = slotKey(first.log.table, link.slot);
    if (end === "owed") this.#deps.onTear?.(first.log);
    if (end === "owed" && link.index > (this.#owed.get(key)?.index ?? 0)) this.#owed.set(key, link);
    return group;
  }

  /**
   * Collects the streams that hold the parts of the transaction at which `first` is waiting.
   * Each part links to the next, in a ring.
   * The walk stops when it is back at `first`, or at a part that is not at the head of its stream. `end` is that part's state.
   */
  #walk(first: GatedStream, stuck: Stuck): { group: GatedStream[]; end: Member; link: GroupLink | undefined } {
    const group = [first];
    for (let link = first.held.head?.next; link !== undefined; link = group.at(-1)?.held.head?.next) {
      const other = this.#deps.findStream(first.log.table, link.slot);
      const end = other === first ? "present" : this.#judge(first, link, other);
      const known = end === "next" && other?.isFetch === first.isFetch ? stuck.get(other) : undefined;
      if (known !== undefined) return { group, end: known, link };
      // The length limit stops a cycle of links that never returns to `first`. A correct leader writes no such cycle.
      if (end !== "next" || group.length > REDIS_SLOT_COUNT) return { group, end, link };
      group.push(other as GatedStream);
    }
    return { group, end: "awaited", link: undefined };
  }

  #judge(first: GatedStream, link: GroupLink, other: GatedStream | undefined): Member {
    const head = other?.held.head;
    if (head?.index === link.index && head.term === link.term) return "next";
    if (!first.isFetch && other?.state === "streaming" && other.term >= link.term) {
      if (other.takenIndex >= link.index) return "present";
      const hasGoneOn =
        other.leaderLastIndex < link.index || Math.max(head?.term ?? 0, other.log.last.term) > link.term;
      return other.term > link.term && hasGoneOn ? "dead" : "awaited";
    }
    const log = this.#deps.findLog(first.log.table, link.slot);
    if (log === undefined || hasEntry(log, link)) return "present";
    if (first.isFetch) return log.role === "leader" || log.last.term > link.term ? "dead" : "awaited";
    // Stop waiting for the missing entry only if the leader has answered HOLD_MS or more after the wait began.
    // If the leader is dead, the entry never comes. Appending the rest would leave this node torn,
    // so that it could not take over.
    const isLate = this.#deps.leaderHeardMs(first.log) >= first.held.sinceMs + HOLD_MS;
    return isLate || other?.state === "copying" || this.#owed.has(slotKey(log.table, log.slot)) ? "owed" : "awaited";
  }

  #predatesJump(stream: GatedStream): boolean {
    return (this.#openedAt.get(stream) ?? 0) < (this.#tornAt.get(stream.log) ?? 0);
  }

  #isOwed(log: ReplicaLog): boolean {
    const key = slotKey(log.table, log.slot);
    const link = this.#owed.get(key);
    if (link === undefined) return false;
    const stream = this.#deps.findStream(log.table, log.slot);
    if (stream?.state !== "streaming") return true;
    const { term, isInSync } = stream;
    const isPaid = term >= link.term && (log.last.index >= link.index || (term > link.term && isInSync));
    if (isPaid) this.#owed.delete(key);
    return !isPaid;
  }

  #wait(stream: GatedStream): void {
    const link = stream.held.head?.next;
    if (link === undefined) return;
    const key = slotKey(stream.log.table, link.slot);
    this.#waiting.set(key, (this.#waiting.get(key) ?? new Set()).add(stream));
    this.#scheduleRecheck();
  }

  #takeWaiting(key: number): Iterable<GatedStream> {
    const waiting = this.#waiting.get(key) ?? [];
    this.#waiting.delete(key);
    return waiting;
  }

  /** Schedules a poll for changes that no message announces: an expired wait, a changed role or a finished snapshot. */
  #scheduleRecheck(): void {
    this.#timer ??= this.#deps.clock.after(RECHECK_MS, () => {
      this.#timer = undefined;
      this.#appendGroups(new Set([...this.#waiting.keys()].flatMap((key) => [...this.#takeWaiting(key)])));
      this.#reopenUnproven();
    });
  }

  /**
   * Reopens the streams that were opened before the snapshot or truncation that has torn their slot.
   * On a new stream, the leader reports its current last index, which is at least as recent as that event.
   * A slot that reaches this index has its part of every earlier transaction, and is no longer torn.
   */
  #reopenUnproven(): void {
    if (this.#jumpCount === 0) return;
    const streams = [...this.#deps.streams()];
    const copied = new Set(streams.filter(({ state }) => state === "copying").map(({ log }) => log.table));
    for (const stream of streams) {
      const { table } = stream.log;
      if (!this.#predatesJump(stream) || stream.isFetch || stream.state === "disconnected") continue;
      if (stream.state === "streaming" && !copied.has(table)) stream.reopen();
      else this.#scheduleRecheck();
    }
  }
}

/**
 * Whether the log has the linked entry.
 * An index that the log no longer retains is already in the database, and is assumed to match.
 */
function hasEntry(log: ReplicaLog, { term, index }: GroupLink): boolean {
  return log.last.index >= index && (log.termAt(index) ?? term) === term;
}
