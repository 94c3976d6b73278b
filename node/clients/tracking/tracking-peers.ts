/**
 * The leader's side of CLIENT TRACKING. It records which keys and prefixes each peer node tracks, but not for which clients.
 * A peer registers a key and then forwards the read on the same link, so the registration arrives first.
 * When the key changes, the invalidation is sent before the reply to the write.
 *
 * Invariant: a key stays registered until the peer's link closes,
 * or the peer is notified that the key changed or is no longer tracked.
 */

import type { CallOrigin } from "../../calls/call-origin.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { TrackingKind, TrackingMessage } from "../../wire/bus/tracking.ts";
import { KEY_BYTES } from "./invalidation.ts";
import type { Notices } from "./notices.ts";
import { PrefixIndex } from "./prefix-index.ts";

/** When the keys exceed the memory limit, the largest (peer, table) entry drops this fraction of its keys. */
const DROPPED_SHARE = 1 / 64;

export interface PeerTable {
  readonly peer: NodeId;
  readonly table: TableId;
}

interface Interest extends PeerTable {
  /** The keys that the peer tracks in this table, oldest first. */
  readonly keys: Set<string>;
  prefixes: PrefixIndex<true>;
  sizeBytes: number;
}

export class TrackingPeers {
  readonly #notices: Notices<PeerTable, number>;
  readonly #limitBytes: number;
  readonly #tables = new Map<TableId, Map<NodeId, Interest>>();
  #sizeBytes = 0;

  constructor(notices: Notices<PeerTable, number>, limitBytes: number) {
    this.#notices = notices;
    this.#limitBytes = limitBytes;
  }

  get isEmpty(): boolean {
    return this.#tables.size === 0;
  }

  has(table: TableId): boolean {
    return this.#tables.has(table);
  }

  hasPrefixOf(table: TableId, name: string): boolean {
    for (const { prefixes } of this.#tables.get(table)?.values() ?? []) if (prefixes.covers(name)) return true;
    return false;
  }

  take(peer: NodeId, { kind, table, names }: TrackingMessage): void {
    if (kind === "end") this.#remove(peer, table);
    else if (kind === "read") this.#add(this.#interestOf(peer, table), names);
    else {
      const prefixes = new PrefixIndex<true>();
      for (const name of names) prefixes.set(name, true);
      this.#interestOf(peer, table).prefixes = prefixes;
    }
  }

  /** Drops all registrations of a peer whose link has closed. The peer itself treats a closed link as the loss of all of them. */
  forget(peer: NodeId): void {
    for (const table of [...this.#tables.keys()]) this.#remove(peer, table);
  }

  noteChanged(table: TableId, name: string, origin: CallOrigin | undefined): void {
    for (const interest of this.#tables.get(table)?.values() ?? []) {
      const isRead = interest.keys.has(name);
      if (!isRead && !interest.prefixes.covers(name)) continue;
      const lane = origin?.peer === interest.peer ? origin.lane : 0;
      // A changed key is normally unregistered. Keep it if one of this peer's tracking clients made the write (`lane` is not 0).
      // That client may use NOLOOP, and would then keep the key cached without registering it again.
      if (isRead && lane === 0) this.#delete(interest, name);
      this.#notices.add(interest, { kind: "changed", by: lane }, name);
    }
  }

  /** Registers a key that a script has read, and reports it to the client's node, which cannot know what a script reads. */
  noteScriptRead(table: TableId, name: string, { peer, lane }: { peer: NodeId; lane: number }): void {
    const interest = this.#tables.get(table)?.get(peer);
    if (interest === undefined) return;
    this.#notices.add(interest, { kind: "scriptRead", by: lane }, name);
    this.#add(interest, [name]);
  }

  /** Notifies the peers that any key of `table` may have changed, and drops their keys. Without `table`, it applies to all tables. */
  noteAll(kind: TrackingKind, table?: TableId): void {
    for (const interest of this.#all()) {
      if (table !== undefined && interest.table !== table) continue;
      this.#clear(interest);
      this.#notices.add(interest, { kind, by: 0 });
    }
  }

  *#all(): Iterable<Interest> {
    for (const interests of this.#tables.values()) yield* interests.values();
  }

  #interestOf(peer: NodeId, table: TableId): Interest {
    const interests = this.#tables.getOrInsertComputed(table, () => new Map<NodeId, Interest>());
    const interest = interests.get(peer) ?? { peer, table, keys: new Set(), prefixes: new PrefixIndex(), sizeBytes: 0 };
    interests.set(peer, interest);
    return interest;
  }

  #add(interest: Interest, names: readonly string[]): void {
    for (const name of names) {
      // Delete the key before adding it, so that a key that is read again moves to the end of the eviction order.
      this.#delete(interest, name);
      interest.keys.add(name);
      this.#grow(interest, name.length + KEY_BYTES);
    }
    while (this.#sizeBytes > this.#limitBytes) {
      const largest = [...this.#all()].reduce((a, b) => (b.sizeBytes > a.sizeBytes ? b : a));
      const oldest = largest.keys.values().take(Math.ceil(largest.keys.size * DROPPED_SHARE));
      for (const name of oldest.toArray()) {
        this.#delete(largest, name);
        this.#notices.add(largest, { kind: "dropped", by: 0 }, name);
      }
    }
  }

  #delete(interest: Interest, name: string): void {
    if (interest.keys.delete(name)) this.#grow(interest, -name.length - KEY_BYTES);
  }

  #clear(interest: Interest): void {
    interest.keys.clear();
    this.#grow(interest, -interest.sizeBytes);
  }

  #grow(interest: Interest, byBytes: number): void {
    interest.sizeBytes += byBytes;
    this.#sizeBytes += byBytes;
  }

  #remove(peer: NodeId, table: TableId): void {
    const interests = this.#tables.get(table);
    const interest = interests?.get(peer);
    if (interests === undefined || interest === undefined) return;
    this.#clear(interest);
    interests.delete(peer);
    if (interests.size === 0) this.#tables.delete(table);
  }
}
