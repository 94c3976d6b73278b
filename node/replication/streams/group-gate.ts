/**
 * Lets a follower append the entries of a transaction over several slots only all at once. Each slot has a stream of its own,
 * so such an entry is held at the head of its stream until the rest of its group has reached theirs.
 *
 * Invariants
 * 1. The leader's order is the same in all streams, so the oldest group that is held always gets complete.
 * 2. Where a stream cannot wait, because another slot is being copied, that slot is torn until it has caught up. So are all
 *    slots after a snapshot or a cut of one. A node with a torn slot is not promoted, and no candidate takes its snapshots.
 * 3. A candidate that fetches never appends a part of a group.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import type { TableId } from "../../meta/ids.ts";
import { REDIS_SLOT_COUNT } from "../../meta/slot.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { slotKey } from "../channel.ts";
import type { HeldEntries, HeldHead } from "./held-entries.ts";

/** How long a slot without a running stream is waited for while the leader answers. After a broken link all open within moments. */
const HOLD_MS = 1000;
const LOOK_AGAIN_MS = 100;

export interface GatedStream {
  readonly log: ReplicaLog;
  readonly held: HeldEntries;
  readonly isFetch: boolean;
  readonly term: number;
  readonly state: string;
  readonly isInSync: boolean;
  readonly leaderLastIndex: number;
  /** The last index that it has appended, this turn included. */
  readonly takenIndex: number;
  /** Appends entries that were held. */
  take(entries: readonly Buffer[]): void;
  /** Asks its leader anew where the log ends. */
  reopen(): void;
}

export interface GroupGateDeps {
  readonly clock: Clock;
  readonly findStream: (table: TableId, slot: number) => GatedStream | undefined;
  readonly findLog: (table: TableId, slot: number) => ReplicaLog | undefined;
  readonly streams: () => Iterable<GatedStream>;
  readonly wantsTogether: (table: TableId) => boolean;
  /** When the node that the replica follows last answered, monotonic ms. */
  readonly leaderHeardMs: (log: ReplicaLog) => number;
  /** Slots of the replica's table become torn. */
  readonly onTear?: ((log: ReplicaLog) => void) | undefined;
}

/** `next`: it is at the head of its stream. `owed`: the group is appended without it. `dead`: no log will ever have it. */
type Member = "present" | "next" | "awaited" | "owed" | "dead";

/** Where the walks from these streams have ended. Without it each member of an incomplete ring would walk all of the ring. */
type Stuck = Map<GatedStream, Member>;

export class GroupGate {
  readonly #deps: GroupGateDeps;
  /** The streams whose heads name an entry of a slot, by that slot. */
  readonly #waiting = new Map<number, Set<GatedStream>>();
  /** By slot: the last of its entries without which a group was appended. */
  readonly #owed = new Map<number, GroupLink>();
  /** The heads of fetches whose groups cannot get complete. */
  readonly #deadEnds = new WeakSet<HeldHead>();
  readonly #jumpCounts = new Map<TableId, number>();
  /** The table's count of jumps when a stream was opened, and that of the last stream on which a slot has caught up. */
  readonly #openedAt = new WeakMap<GatedStream, number>();
  readonly #provenAt = new WeakMap<ReplicaLog, number>();
  #timer: Timer | undefined;

  constructor(deps: GroupGateDeps) {
    this.#deps = deps;
  }

  /** The stream has got a message. Appends all that this completes. */
  advance(first: GatedStream): void {
    if (first.held.isEmpty && this.#waiting.size === 0) return;
    const due = new Set<GatedStream>();
    this.#moveOn(first, due);
    this.#appendGroups(due);
  }

  /** Whether the slot may lack its part of a transaction that another slot here has. */
  isTorn(log: ReplicaLog): boolean {
    return this.#isOwed(log) || (this.#provenAt.get(log) ?? 0) < (this.#jumpCounts.get(log.table) ?? 0);
  }

  /** Whether a fetch has come to a transaction of which another slot has gone on without its part. */
  isAtDeadEnd({ held: { head } }: GatedStream): boolean {
    return head !== undefined && this.#deadEnds.has(head);
  }

  noteOpened(stream: GatedStream): void {
    this.#openedAt.set(stream, this.#jumpCounts.get(stream.log.table) ?? 0);
  }

  noteCaughtUp(stream: GatedStream): void {
    this.#provenAt.set(stream.log, this.#openedAt.get(stream) ?? 0);
  }

  /** A snapshot or a cut takes the slot to another moment than the others are at. */
  noteJump(log: ReplicaLog): void {
    const { table } = log;
    if (!this.#deps.wantsTogether(table)) return;
    this.#deps.onTear?.(log);
    this.#jumpCounts.set(table, (this.#jumpCounts.get(table) ?? 0) + 1);
    this.#lookLater();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Appends what lies before the stream's next group. It and those that wait for it are to be looked at. */
  #moveOn(stream: GatedStream, due: Set<GatedStream>): void {
    stream.take(stream.held.takePlain());
    due.add(stream);
    for (const waiting of this.#takeWaiting(slotKey(stream.log.table, stream.log.slot))) due.add(waiting);
  }

  /** Looks at each stream that is due, or becomes so. */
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

  /** The streams whose heads are to be appended now. */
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

  /** Follows the links from a stream's head, until they lead back to it or to an entry that is not a head. */
  #walk(first: GatedStream, stuck: Stuck): { group: GatedStream[]; end: Member; link: GroupLink | undefined } {
    const group = [first];
    for (let link = first.held.head?.next; link !== undefined; link = group.at(-1)?.held.head?.next) {
      const other = this.#deps.findStream(first.log.table, link.slot);
      const end = other === first ? "present" : this.#judge(first, link, other);
      const known = end === "next" && other?.isFetch === first.isFetch ? stuck.get(other) : undefined;
      if (known !== undefined) return { group, end: known, link };
      // Links that go round without coming back are no leader's work.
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
    // A leader that has died sends no other part, and going on then would tear the node that is to take over.
    const isLate = this.#deps.leaderHeardMs(first.log) >= first.held.sinceMs + HOLD_MS;
    return isLate || other?.state === "copying" || this.#owed.has(slotKey(log.table, log.slot)) ? "owed" : "awaited";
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
    this.#lookLater();
  }

  #takeWaiting(key: number): Iterable<GatedStream> {
    const waiting = this.#waiting.get(key) ?? [];
    this.#waiting.delete(key);
    return waiting;
  }

  /** What no message reports: a wait that has lasted too long, another role, a finished snapshot. */
  #lookLater(): void {
    this.#timer ??= this.#deps.clock.after(LOOK_AGAIN_MS, () => {
      this.#timer = undefined;
      this.#appendGroups(new Set([...this.#waiting.keys()].flatMap((key) => [...this.#takeWaiting(key)])));
      this.#reopenUnproven();
    });
  }

  /** A stream that is opened after a snapshot learns of an end of its log that is not before the snapshot's moment. */
  #reopenUnproven(): void {
    if (this.#jumpCounts.size === 0) return;
    const streams = [...this.#deps.streams()];
    const copied = new Set(streams.filter(({ state }) => state === "copying").map(({ log }) => log.table));
    for (const stream of streams) {
      const { table } = stream.log;
      const isStale = (this.#openedAt.get(stream) ?? 0) < (this.#jumpCounts.get(table) ?? 0);
      if (!isStale || stream.isFetch || stream.state === "away") continue;
      if (stream.state === "streaming" && !copied.has(table)) stream.reopen();
      else this.#lookLater();
    }
  }
}

/** What the log no longer holds is in its database, and is taken to be that entry. */
function hasEntry(log: ReplicaLog, { term, index }: GroupLink): boolean {
  return log.last.index >= index && (log.positionAt(index)?.term ?? term) === term;
}
