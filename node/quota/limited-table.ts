/**
 * Enforces one table's size and rate limits on this node, and keeps their counters.
 * The code in calls/ uses it through the interface `TableLimits`, and the code in shard/ through `SlotQuota`.
 */

import type { Argv } from "../base/argv.ts";
import { type HashKey, hash32 } from "../base/bytes/hash.ts";
import { formatBytes } from "../base/text/format-bytes.ts";
import type { TableLimits, ThrottledClient } from "../calls/table-limits.ts";
import type { TableView } from "../calls/tables.ts";
import type { DataCommand } from "../commands/table/command.ts";
import { findKeyPositions } from "../commands/table/keys.ts";
import type { NodeId } from "../meta/ids.ts";
import type { QuotaReport } from "../meta/reports/quota-report.ts";
import type { EvictionPolicy } from "../meta/tables/table-quota.ts";
import { ERRORS } from "../resp/error-texts.ts";
import type { SlotQuota } from "../shard/slot-quota.ts";
import { MAX_READ_KEYS, type QuotaMessage } from "../wire/bus/quota.ts";
import { useHashOf } from "./key-ranking.ts";
import type { QuotaWorld } from "./quota-world.ts";
import { SizeLimit } from "./size-limit.ts";
import { Throttle } from "./throttle.ts";

/**
 * The error for a table that fills up while a backup is restored into it.
 * Ordinary clients never see it, so it need not match Redis's.
 */
const FULL_IN_RESTORE = "OOM the table has reached quota.maxBytes, and a restore never evicts keys: raise the quota";
/** At most this many keys of one command are recorded as used. Hashing a million keys would stall the thread. */
const MAX_USED_KEYS = 4096;
const NO_SIZES = { flags: { wantsSizes: false, canEvict: false }, sizes: [], coldness: 0 };
const NO_OPS = { opCount: 0, waiting: 0, debtMs: 0 };

export class LimitedTable implements TableLimits, SlotQuota {
  readonly view: TableView;
  /** The counts of this node, since the table got its quota or the node started. */
  readonly counts = { opCount: 0, throttledMs: 0, evictedKeys: 0, refusedWrites: 0 };
  size: SizeLimit | undefined;
  throttle: Throttle | undefined;
  hasDeclaredRestore = false;
  readonly reportSoon: () => void;
  readonly #world: QuotaWorld;
  /** The eviction count that each peer last reported. `#otherEvictedKeys` adds up the increases. */
  readonly #peerEvictions = new Map<NodeId, number>();
  #otherEvictedKeys = 0;
  #reportedEvictedKeys = 0;
  /**
   * The hashes of keys that READONLY clients have read from this node's followers, grouped by leader.
   * They are reported to that leader, so that its eviction counts the keys as used.
   */
  #followerReads = new Map<NodeId, Set<number>>();
  #stopping: Promise<unknown> = Promise.resolve();
  /** The time of the last periodic `tick`. It is precise enough to record when a key was used, and saves reading the clock. */
  #nowMs: number;
  #hashKey: HashKey | undefined;

  constructor(view: TableView, world: QuotaWorld, reportSoon: (table: LimitedTable) => void) {
    this.view = view;
    this.#world = world;
    this.#nowMs = world.clock.monotonicMs();
    this.reportSoon = () => reportSoon(this);
  }

  get maxBytes(): number | undefined {
    return this.size?.ledger.maxBytes;
  }

  get policy(): EvictionPolicy {
    return this.view.quota?.evictionPolicy ?? "noeviction";
  }

  get usedBytes(): number {
    return this.size?.ledger.usedBytes ?? 0;
  }

  get isSizeKnown(): boolean {
    return this.size?.ledger.isComplete === true;
  }

  get evictedKeys(): number {
    return this.counts.evictedKeys + this.#otherEvictedKeys;
  }

  get exceedsCeiling(): boolean {
    return this.size?.ledger.exceedsCeiling === true;
  }

  get delaysGrowth(): boolean {
    return this.size?.delaysGrowth === true;
  }

  get hasUnreported(): boolean {
    return (
      Boolean(this.size?.hasUnreported || this.throttle?.hasUnreported) ||
      this.counts.evictedKeys !== this.#reportedEvictedKeys
    );
  }

  /** The quota's state, as reported to the managers. */
  get status(): QuotaReport {
    const unverifiedBytes = this.size?.unverifiedBytes ?? 0;
    return {
      table: this.view.id,
      isFull: this.size?.isFull ?? false,
      isThrottled: this.throttle?.isThrottling ?? false,
      opsPerSecond: Math.round(this.throttle?.opsPerSecond ?? 0),
      evictedKeys: this.counts.evictedKeys,
      ...(unverifiedBytes > 0 && { unverifiedBytes }),
    };
  }

  /** Applies the current quota from `view`. */
  configure(): void {
    const { maxBytes, maxOpsPerSecond } = this.view.quota ?? {};
    const { clock } = this.#world;
    if (!this.view.isRestoring) this.hasDeclaredRestore = false;
    if (maxOpsPerSecond !== this.throttle?.limit) {
      this.throttle?.stop();
      const deps = { clock, counts: this.counts, reportSoon: this.reportSoon };
      this.throttle = maxOpsPerSecond === undefined ? undefined : new Throttle(maxOpsPerSecond, deps);
    }
    if (maxBytes === undefined) {
      this.#stopSize();
      return;
    }
    this.size ??= new SizeLimit(this, this.#world);
    this.size.configure(maxBytes, this.view.isRestoring || this.view.isReadOnly ? "noeviction" : this.policy);
    this.size.tick(clock.monotonicMs());
    // Counting the leaders needs the routing table, which gets a new topology only after this method has run.
    // So defer it to a microtask.
    queueMicrotask(() => this.#countLeaders());
  }

  otherLeaders(): readonly NodeId[] {
    const { table, self } = this.#world.calls.routes;
    return table?.leaders(this.view.id).filter((node) => node !== self) ?? [];
  }

  /**
   * Does the periodic work of the table's rate limit and size limit.
   * @param sketchBytes the memory that this table may use to track key accesses for LRU or LFU eviction.
   */
  tick(nowMs: number, sketchBytes: number): void {
    const { size } = this;
    this.#nowMs = nowMs;
    this.throttle?.tick(nowMs);
    if (size === undefined) return;
    this.#countLeaders();
    size.tick(nowMs);
    size.evictor?.ranking.sketch?.fit(size.ledKeyCount, sketchBytes);
  }

  /** Resets `evictedKeys` for CONFIG RESETSTAT. The counters behind the metrics are not reset. */
  resetStatistics(): void {
    this.#otherEvictedKeys = -this.counts.evictedKeys;
  }

  async stop(): Promise<void> {
    this.throttle?.stop();
    this.throttle = undefined;
    this.#stopSize();
    await this.#stopping;
  }

  admits(client: ThrottledClient): boolean {
    return this.throttle?.admits(client) ?? true;
  }

  charge(client: ThrottledClient): void {
    this.throttle?.charge(client);
  }

  refuseGrowth(): string | undefined {
    if (!this.size?.isFull) return undefined;
    this.counts.refusedWrites++;
    return this.view.isRestoring ? FULL_IN_RESTORE : ERRORS.outOfMemory;
  }

  refuseAboveCeiling(): string | undefined {
    const { size } = this;
    if (!size?.ledger.exceedsCeiling || !size.isFull || this.hasDeclaredRestore) return undefined;
    this.counts.refusedWrites++;
    const ceiling = formatBytes(size.ledger.ceilingBytes);
    return `${ERRORS.outOfMemory} The table is above its hard ceiling of ${ceiling}, so nothing was changed: delete data, or raise quota.maxBytes`;
  }

  whenRoom(again: () => void): void {
    if (this.size === undefined) setImmediate(again);
    else this.size.whenRoom(again);
  }

  noteCommit(slot: number): void {
    this.size?.noteCommit(slot);
  }

  noteUse(command: DataCommand, argv: Argv): void {
    const sketch = this.size?.evictor?.ranking.sketch;
    if (sketch !== undefined) for (const hash of this.#hashKeys(command, argv)) sketch.touch(hash, this.#nowMs);
  }

  noteFollowerUse(slot: number, command: DataCommand, argv: Argv): void {
    if (this.size?.evictor?.ranking.sketch === undefined) return;
    const leader = this.#world.calls.routes.table?.peerOf(this.view.id, slot);
    if (leader === undefined) return;
    const hashes = this.#followerReads.get(leader) ?? new Set();
    this.#followerReads.set(leader, hashes);
    for (const hash of this.#hashKeys(command, argv)) if (hashes.size < MAX_READ_KEYS) hashes.add(hash);
  }

  noteScriptCalls(count: number): void {
    this.throttle?.spend(count);
  }

  /** Returns the next report to broadcast to all other nodes, and marks its contents as reported. */
  takeReport(): QuotaMessage {
    const { evictedKeys } = this.counts;
    this.#reportedEvictedKeys = evictedKeys;
    const limits = { ...(this.size?.takeReport() ?? NO_SIZES), ...(this.throttle?.takeReport() ?? NO_OPS) };
    return { table: this.view.id, evictedKeys, readKeys: [], ...limits };
  }

  /**
   * Returns and clears the hashes of the keys that clients have read from this node's followers, as one message per leader.
   * The leader counts the message's `readKeys` as used, for eviction, and ignores its other fields.
   */
  takeFollowerReads(): ReadonlyMap<NodeId, QuotaMessage> | undefined {
    const reads = this.#followerReads;
    if (reads.size === 0) return undefined;
    this.#followerReads = new Map();
    const base = { table: this.view.id, evictedKeys: 0, ...NO_SIZES, ...NO_OPS };
    const wanted = [...reads].filter(([, hashes]) => hashes.size > 0);
    return new Map(wanted.map(([leader, hashes]) => [leader, { ...base, readKeys: [...hashes] }]));
  }

  noteReport(from: NodeId, message: QuotaMessage): void {
    if (message.readKeys.length > 0) {
      for (const hash of message.readKeys) this.size?.evictor?.ranking.sketch?.touch(hash, this.#nowMs);
      return;
    }
    // If the count has dropped, the peer has restarted and counts from 0 again.
    const before = this.#peerEvictions.get(from) ?? 0;
    this.#otherEvictedKeys += message.evictedKeys - (message.evictedKeys < before ? 0 : before);
    this.#peerEvictions.set(from, message.evictedKeys);
    this.size?.noteReport(from, message);
    this.throttle?.noteReport(from, message);
  }

  #countLeaders(): void {
    if (this.size !== undefined) this.size.ledger.otherLeaderCount = this.otherLeaders().length;
  }

  #stopSize(): void {
    const { size } = this;
    this.size = undefined;
    if (size !== undefined) this.#stopping = Promise.all([this.#stopping, size.stop()]).then(() => undefined);
  }

  /** Hashes the keys that the command uses. */
  #hashKeys(command: DataCommand, argv: Argv): readonly number[] {
    const positions =
      command.isProgram || command.traits.includes("noTouch") ? [] : findKeyPositions(command.keys, argv);
    const hashKey = this.#hashKey ?? this.#findHashKey();
    if (positions === undefined || hashKey === undefined) return [];
    const used = positions.length > MAX_USED_KEYS ? positions.slice(0, MAX_USED_KEYS) : positions;
    return used.map((at) => useHashOf(hash32(hashKey, argv.buf, argv.start(at), argv.end(at)), argv.database));
  }

  #findHashKey(): HashKey | undefined {
    const [shard] = this.#world.shards.ofTable(this.view.id);
    this.#hashKey = shard?.data.space.hashKey;
    return this.#hashKey;
  }
}
