/**
 * Client-side caching, tracked on two levels. A node remembers which of its clients have read a key (tracked-table.ts). The key's
 * leader remembers which nodes have read it (tracking-peers.ts). This file connects the levels, and detects when invalidations
 * may have been lost.
 *
 * Invariants
 * 1. A key is recorded, and its leader notified, before the key is read. Every change after the read is therefore reported.
 * 2. Whenever a change may go unreported, the clients get an invalidation of all keys. That happens when the link to a leader
 *    closes or loses messages, and when a slot gets a new leader or term.
 *    It also happens when a leader steps down, loses its lease or undoes a turn.
 */

import type { Clock } from "../../base/clock.ts";
import type { Topic } from "../../calls/bus.ts";
import type { CallOrigin } from "../../calls/call-origin.ts";
import type { Calls } from "../../calls/calls.ts";
import type { TableView } from "../../calls/tables.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { slotOf } from "../../meta/slot.ts";
import type { KeyListener } from "../../shard/changes/key-changes.ts";
import { FIRST_TRACKED_LANE, type TrackingMessage, trackingCodec } from "../../wire/bus/tracking.ts";
import type { ClientList } from "../admin/client-list.ts";
import { type Notice, Notices } from "./notices.ts";
import { Redirects } from "./redirects.ts";
import { type Listener, TrackedTable } from "./tracked-table.ts";
import { Tracker, type TrackerDeps } from "./tracker.ts";
import { type PeerTable, TrackingPeers } from "./tracking-peers.ts";
import { UncommittedChanges } from "./uncommitted-changes.ts";

/** Redis's default of `tracking-table-max-keys`. */
export const DEFAULT_MAX_KEYS = 1_000_000;
/** When a limit is exceeded, the largest table evicts the excess plus this fraction of its keys, so that eviction is rare. */
const EVICTED_SHARE = 1 / 256;
/**
 * While a slot's leader is unreachable, its changes cannot be reported.
 * BCAST clients then get an invalidation of all keys at this interval.
 */
const UNLINKED_REPEAT_MS = 1000;

export interface TrackingDeps {
  readonly clock: Clock;
  readonly calls: Calls;
  readonly clients: ClientList;
  /** The memory limit for tracked keys. It applies separately to the keys of local clients and to the keys of peers. */
  readonly limitBytes: number;
}

export class Tracking implements KeyListener {
  readonly redirects: Redirects;
  readonly trackerDeps: TrackerDeps;
  /** The value of `tracking-table-max-keys`. With 0, only the memory limit applies. */
  maxKeys = DEFAULT_MAX_KEYS;
  readonly #deps: TrackingDeps;
  readonly #topic: Topic<TrackingMessage>;
  readonly #tables = new Map<TableId, TrackedTable>();
  readonly #peers: TrackingPeers;
  readonly #commits: UncommittedChanges;
  readonly #linked = new Set<NodeId>();
  readonly #own = new Notices<TrackedTable, Tracker | undefined>((table, notice) => this.#apply(table, notice));
  #laneCount = 0;
  #isWatching = false;
  #isLimitDue = false;
  #wasLeased = true;
  #repeatedMs = 0;

  constructor(deps: TrackingDeps) {
    const { clock, calls, clients } = deps;
    this.#deps = deps;
    this.#commits = new UncommittedChanges(calls);
    this.#topic = calls.bus.open("tracking", trackingCodec, {
      take: (from, message) => this.#take(from, message),
      takeBack: (from, message) => this.#takeBack(from, message),
      greet: (peer) => this.#greet(peer),
      part: (peer) => {
        this.#linked.delete(peer);
        this.#loseLedBy(peer);
      },
      forget: (peer) => {
        this.#peers.forget(peer);
        this.redirects.forget(peer);
        this.#noteUse();
      },
    });
    const toPeers = new Notices<PeerTable, number>(({ peer, table }, { kind, by, names }) =>
      this.#topic.sendBack(peer, { kind, table, id: by, names }),
    );
    this.#peers = new TrackingPeers(toPeers, deps.limitBytes);
    this.redirects = new Redirects({ clients, topic: this.#topic });
    this.trackerDeps = {
      clock,
      lanes: new Map(),
      newLaneNumber: () => FIRST_TRACKED_LANE + (this.#laneCount++ % FIRST_TRACKED_LANE),
      redirect: (table, target, keys) => this.redirects.send(table.id, target, keys),
    };
  }

  /** The numbers of keys, readers and prefixes that are tracked for this node's clients, for INFO. */
  get counts(): { readonly keys: number; readonly readers: number; readonly prefixes: number } {
    return {
      keys: this.#sum((table) => table.keyCount),
      readers: this.#sum((table) => table.readerCount),
      prefixes: this.#sum((table) => table.prefixes.size),
    };
  }

  prefixBytesOf(table: TableView): number {
    return this.#tables.get(table.id)?.prefixBytes ?? 0;
  }

  /** Registers a tracker, or adds prefixes to a registered one. Resolves once the peers know of them. */
  add(tracker: Listener, prefixes: readonly string[]): Promise<unknown> {
    const { id } = tracker.table;
    const known = this.#tables.get(id);
    const table = known ?? new TrackedTable(tracker.table, this.#deps.calls.routes.table);
    this.#tables.set(id, table);
    table.trackers.add(tracker);
    tracker.prefixes = [...new Set([...tracker.prefixes, ...prefixes])].sort();
    const added = prefixes.filter((prefix) => table.listen(prefix, tracker));
    if (known === undefined || added.length > 0) table.announced = this.#topic.askAll(beginningOf(table));
    this.#noteUse();
    return table.announced;
  }

  /** Resolves once the peers have been informed of the BCAST prefixes that this node's clients track, in all tables. */
  announced(): Promise<unknown> {
    return Promise.all(this.#tables.values().map((table) => table.announced));
  }

  remove(tracker: Listener): void {
    const { id } = tracker.table;
    const table = this.#tables.get(id) as TrackedTable;
    const hasFewerPrefixes = table.remove(tracker);
    if (table.trackers.size === 0) {
      this.#tables.delete(id);
      this.#topic.broadcast({ kind: "end", table: id, id: 0, names: [] });
    } else if (hasFewerPrefixes) this.#topic.broadcast(beginningOf(table));
    this.#noteUse();
  }

  /** Records keys that the tracker's client is about to read, and registers new ones with their leaders. */
  noteReads(tracker: Tracker, keys: readonly Buffer[]): void {
    const { id } = tracker.table;
    const table = this.#tables.get(id) as TrackedTable;
    const routes = this.#deps.calls.routes.table;
    const byLeader = new Map<NodeId, string[]>();
    tracker.mayCache = true;
    for (const key of keys) {
      const name = key.toString("latin1");
      const leader = table.add(name, tracker) && routes?.peerOf(id, slotOf(key, 0, key.length, tracker.table));
      if (leader) byLeader.get(leader)?.push(name) ?? byLeader.set(leader, [name]);
    }
    for (const [leader, names] of byLeader) {
      if (!this.#topic.send(leader, { kind: "read", table: id, id: 0, names })) this.#lose(table);
    }
    this.checkLimits();
  }

  /** Tracks a key that a script on this node has read, on behalf of the script's client. */
  noteScriptRead(id: TableId, name: string, origin: CallOrigin): void {
    if (origin.peer !== undefined) this.#peers.noteScriptRead(id, name, origin);
    else this.#addScriptReads(origin as Tracker, [name]);
  }

  /**
   * If the tracked keys exceed their count or memory limit, invalidates the oldest ones.
   * That happens in a microtask, after the running command.
   */
  checkLimits(): void {
    if (this.#isLimitDue || this.#excessKeys() <= 0) return;
    this.#isLimitDue = true;
    queueMicrotask(() => {
      this.#isLimitDue = false;
      for (let excess = this.#excessKeys(); excess > 0; excess = this.#excessKeys()) {
        const measure = excess === 1 && this.#isMemoryFull() ? "sizeBytes" : "keyCount";
        const largest = [...this.#tables.values()].reduce((a, b) => (b[measure] > a[measure] ? b : a));
        largest.invalidateOldest(excess + Math.floor(largest.keyCount * EVICTED_SHARE));
      }
    });
  }

  listensTo(table: TableId): boolean {
    return this.#tables.has(table) || this.#peers.has(table);
  }

  /** Whether a client on any node tracks, with BCAST, a prefix that matches the key `name`. */
  hasPrefixOf(table: TableId, name: string): boolean {
    return this.#tables.get(table)?.prefixes.covers(name) === true || this.#peers.hasPrefixOf(table, name);
  }

  onChanged(id: TableId, name: string): void {
    const { origin } = this.#deps.calls.local;
    if (this.#commits.mustWait(id)) this.#commits.add(id, () => this.#notifyChanged(id, name, origin));
    else this.#notifyChanged(id, name, origin);
  }

  onFlushed(id: TableId): void {
    if (this.#commits.mustWait(id)) this.#commits.add(id, () => this.#notifyFlushed(id));
    else this.#notifyFlushed(id);
  }

  #notifyChanged(id: TableId, name: string, origin: CallOrigin | undefined): void {
    const table = this.#tables.get(id);
    if (table?.wants(name)) {
      const by = origin?.peer === undefined ? (origin as Tracker | undefined) : undefined;
      this.#own.add(table, { kind: "changed", by }, name);
    }
    this.#peers.noteChanged(id, name, origin);
  }

  #notifyFlushed(id: TableId): void {
    const table = this.#tables.get(id);
    if (table !== undefined) this.#own.add(table, { kind: "flushed", by: undefined });
    this.#peers.noteAll("flushed", id);
  }

  onLost(id: TableId): void {
    const table = this.#tables.get(id);
    if (table !== undefined) this.#lose(table);
    this.#peers.noteAll("lost", id);
  }

  #lose(table: TrackedTable): void {
    this.#own.add(table, { kind: "lost", by: undefined });
  }

  #apply(table: TrackedTable, { kind, by, names }: Omit<Notice<Tracker | undefined>, "sizeBytes">): void {
    if (kind === "changed") table.noteChanged(names, by);
    else if (kind === "dropped") for (const name of names) table.invalidate(name);
    else if (kind === "flushed" || kind === "lost") table.invalidateAll(kind);
    else if (kind === "scriptRead" && by?.table === table.view) this.#addScriptReads(by, names);
  }

  #addScriptReads(tracker: Tracker, names: readonly string[]): void {
    const table = this.#tables.get(tracker.table.id);
    if (table === undefined || !tracker.awaitsScript) return;
    tracker.mayCache = true;
    for (const name of names) table.add(name, tracker);
    this.checkLimits();
  }

  #take(from: NodeId, message: TrackingMessage): Buffer | undefined {
    if (!["begin", "read", "end"].includes(message.kind)) return this.redirects.take(from, message);
    this.#peers.take(from, message);
    this.#noteUse();
    return undefined;
  }

  #takeBack(from: NodeId, { kind, table: tableId, id, names }: TrackingMessage): void {
    const table = this.#tables.get(tableId);
    if (table === undefined) return;
    if (kind === "gone") {
      for (const one of table.trackers) {
        if (one instanceof Tracker && one.target?.peer === from && one.redirectId === id) one.breakRedirect();
      }
    } else this.#apply(table, { kind, by: this.trackerDeps.lanes.get(id), names: [...names] });
  }

  #greet(peer: NodeId): void {
    this.#linked.add(peer);
    for (const table of this.#tables.values()) this.#topic.send(peer, beginningOf(table));
    this.#loseLedBy(peer);
  }

  #loseLedBy(node: NodeId): void {
    for (const [id, table] of this.#tables) if (table.routes?.leaders(id).includes(node)) this.#lose(table);
  }

  /** Listens for key changes and polls the routes while any client or peer uses tracking, and stops when none does. */
  #noteUse(): void {
    const { changes, routes } = this.#deps.calls;
    changes.listener = this.#tables.size > 0 || !this.#peers.isEmpty ? this : undefined;
    if (changes.listener === undefined || this.#isWatching) return;
    this.#isWatching = true;
    routes.scheduleRetry(() => {
      this.#isWatching = false;
      this.#watch();
      this.#noteUse();
    });
  }

  #watch(): void {
    const { clock, calls } = this.#deps;
    const { table: routes, self } = calls.routes;
    for (const [id, table] of this.#tables) {
      if (table.routes !== routes && !routes?.hasSameLeaders(id, table.routes)) this.#lose(table);
      table.routes = routes;
    }
    // Without its lease, this node may have been replaced as leader, unnoticed by itself and its peers.
    // Changes could then be missed, so invalidate all keys.
    const isLeased = calls.lease.isHeld;
    if (this.#wasLeased && !isLeased) {
      this.#loseLedBy(self);
      this.#peers.noteAll("lost");
    }
    this.#wasLeased = isLeased;
    if (clock.monotonicMs() < this.#repeatedMs + UNLINKED_REPEAT_MS) return;
    this.#repeatedMs = clock.monotonicMs();
    for (const [id, table] of this.#tables) {
      if (routes?.leaders(id).some((node) => node !== self && !this.#linked.has(node))) this.#lose(table);
    }
  }

  #excessKeys(): number {
    const tooMany = this.maxKeys === 0 ? 0 : this.#sum((table) => table.keyCount) - this.maxKeys;
    return Math.max(tooMany, this.#isMemoryFull() ? 1 : 0);
  }

  #isMemoryFull(): boolean {
    return this.#sum((table) => table.sizeBytes) > this.#deps.limitBytes;
  }

  #sum(count: (table: TrackedTable) => number): number {
    let sum = 0;
    for (const table of this.#tables.values()) sum += count(table);
    return sum;
  }
}

function beginningOf(table: TrackedTable): TrackingMessage {
  return { kind: "begin", table: table.view.id, id: 0, names: table.prefixes.prefixes() };
}
