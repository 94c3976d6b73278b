/**
 * The state of one slot's replica: its role, time, watchers and applied position. slot-shard.ts executes commands on it.
 *
 * Invariants
 * 1. While the replica serves, its data reflects all entries of its log, including those of the current turn.
 *    A standby's data may lag.
 * 2. The `nowMs` of the slot's entries never decreases.
 * 3. A standby's leader only replays. It makes no entry except the first of an empty log,
 *    and that entry does not advance the slot's time.
 */

import { assert } from "../base/assert.ts";
import type { GroupLink } from "../binlog/group-link.ts";
import type { SlotLog } from "../binlog/log-index.ts";
import type { EntryBytes } from "../binlog/reader.ts";
import { lookups } from "../datatypes/record.ts";
import { MISS } from "../engine/transaction.ts";
import type { KeySnapshot } from "../engine/transactions/key-snapshot.ts";
import { type DatabaseKey, nameOfKey } from "../meta/tables/databases.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import type { MarkedKeys, WatchMark } from "../meta/watch-mark.ts";
import { KeyWatchers } from "./changes/key-watchers.ts";
import { areUnchanged, isAbsent, loadExpiry, markKeys, readExpiry } from "./changes/watch-marks.ts";
import type { Refusal } from "./executor.ts";
import { Housekeeping } from "./housekeeping.ts";
import type { KeyspaceCounts } from "./keyspace-counts.ts";
import type { CallLoads } from "./misses/call-loads.ts";
import type { ReplayAttempt } from "./replay/entry-replay.ts";
import { type MutableState, replayEntry } from "./replay/entry-replay.ts";
import type { ReplayPause } from "./replay/pause.ts";
import { SlotReplayer } from "./replay/slot-replayer.ts";
import type { Leadership } from "./replica/leaderships.ts";
import type { ReplicaRole } from "./replica/replica-log.ts";
import type { ShardNode } from "./shard-node.ts";
import { MAX_MISSES, type SlotData, type SlotState } from "./slot-data.ts";
import type { SlotQuota } from "./slot-quota.ts";
import { SlotTime } from "./time/slot-time.ts";
import type { RunSlot } from "./transactions/run-slot.ts";

const NOT_LEADER: Refusal = { reason: "notLeader" };
const FENCED: Refusal = { reason: "fenced" };
export const RECOVERING: Refusal = { reason: "recovering" };

/** While expired records wait for their removal, an idle slot's time still advances this often, so that a sweep finds the next ones. */
const BEHIND_ENTRY_MS = 5000;

export abstract class ShardState implements RunSlot {
  readonly log: SlotLog;
  readonly data: SlotData;
  readonly keyspace: KeyspaceCounts;
  readonly housekeeping: Housekeeping;
  /** The log position and time of the last entry that was applied to the data. */
  readonly state: MutableState;
  /** Listeners that are called after each turn that logged entries of this slot. The array is copy-on-write. */
  writtenListeners: readonly (() => void)[] = [];
  /** These three fields store the last `FollowerProgress`, which limits how far this leader trims its log and flushes. */
  followersNeedFrom = Number.POSITIVE_INFINITY;
  copiesNeedFrom = Number.POSITIVE_INFINITY;
  followersAcknowledged = Number.POSITIVE_INFINITY;
  /** The slot's time at the last read that this replica has answered as a follower. */
  followerReadMs = Number.NEGATIVE_INFINITY;
  /** The index of the first log entry that the archiver still needs (see `ReplicaLog.keepForArchive`). */
  archiveNeedsFrom = 1;
  /** The highest committed index. No flush, and no replay on a follower, goes beyond it. Infinity in an asynchronous table. */
  commitIndex = Number.POSITIVE_INFINITY;
  /** In a synchronous table, the leader's entries after this index may still be discarded. Infinity on other replicas. */
  confirmedIndex = Number.POSITIVE_INFINITY;
  /** The end of the log that a synchronous leader has inherited, until that is confirmed. 0 at other times. */
  inheritedIndex = 0;
  leadership: Leadership | undefined = undefined;
  isUsed = false;
  /** The quota of the slot's table, if it has one. */
  quota: SlotQuota | undefined = undefined;
  /** Whether the slot's table refuses clients' writes. */
  isReadOnly = false;
  /** Set while the slot's table is a standby. `isReadOnly` is then true as well. */
  standby: StandbyState | undefined = undefined;
  interruptionCount = 0;
  /** Commands executed for clients since the slot's load was last measured. */
  commandCount = 0;
  timedMs = 0;
  isClosed = false;
  protected readonly node: ShardNode;
  /** Created when a key of this slot is first watched. */
  #watchers: KeyWatchers | undefined;
  #role: ReplicaRole = "recovering";
  #isFenced = false;
  #isReady = false;
  /** The cache misses since the last executed command, of callers that do not count their own, such as eviction. */
  protected missCount = 0;
  readonly #replayer: SlotReplayer;
  #undoing: Promise<void> = Promise.resolve();
  #time = new SlotTime();

  constructor(node: ShardNode, log: SlotLog, start: { readonly data: SlotData; readonly state: SlotState }) {
    this.node = node;
    this.log = log;
    this.keyspace = node.keyspaceOf(log.table);
    this.housekeeping = new Housekeeping(log);
    this.data = start.data;
    this.state = { ...start.state };
    this.#replayer = new SlotReplayer(node, this);
  }

  get table(): SlotLog["table"] {
    return this.log.table;
  }

  get slot(): number {
    return this.log.slot;
  }

  get role(): ReplicaRole {
    return this.#role;
  }

  get isServing(): boolean {
    if (!this.#isReady) return false;
    return this.isConsistent ? this.leadership?.mayServe(this.node.turnLeaseMs()) === true : this.node.isLeased;
  }

  get isConsistent(): boolean {
    return this.commitIndex !== Number.POSITIVE_INFINITY;
  }

  /** No archive or named backup goes beyond this index, because a new leader may discard the later entries. */
  get finalIndex(): number {
    return Math.min(this.commitIndex, this.confirmedIndex);
  }

  /** No flush goes beyond this index. It includes an inherited log, whose replay could otherwise fill the memory. */
  get flushableIndex(): number {
    return Math.min(this.commitIndex, Math.max(this.confirmedIndex, this.inheritedIndex));
  }

  get isStalled(): boolean {
    return this.leadership?.findWriteStop?.(this.slot, false) === "stalled";
  }

  /** Whether this synchronous leader holds back writes until its earlier entries are confirmed. */
  get isHeldUp(): boolean {
    const stop = this.leadership?.findWriteStop?.(this.slot, false);
    return stop === "stalled" || stop === "unconfirmed";
  }

  get isLeading(): boolean {
    return this.#isReady;
  }

  get recordCount(): number {
    return this.data.recordCount;
  }

  /** The reason why this replica does not serve. */
  protected get absenceRefusal(): Refusal {
    if (this.#role === "follower") return NOT_LEADER;
    return this.#isFenced || this.#isReady ? FENCED : RECOVERING;
  }

  keepChanges(isNoop = false): void {
    const { state, log } = this;
    assert(this.standby === undefined || log.index === 1, "only the replicator makes entries in a standby's slot");
    this.#noteChanges();
    state.index = log.index;
    state.term = log.term;
    state.crc = log.crc;
    state.nowMs = this.node.stamp.nowMs;
    this.data.commit(state);
    this.quota?.noteCommit(log.slot);
    this.leadership?.noteEntry({ slot: log.slot, term: log.term, index: log.index }, isNoop);
  }

  notifyWatchers(): void {
    this.#watchers?.notify();
  }

  /**
   * Whether records have expired since the slot's last entry.
   * They can be removed only after a new entry advances the slot's time.
   */
  isExpiryDue(): boolean {
    const dueMs = this.data.nextExpiryMs;
    if (dueMs === 0 || dueMs === Number.POSITIVE_INFINITY) return false;
    const fromMs = dueMs > this.state.nowMs ? dueMs : this.state.nowMs + BEHIND_ENTRY_MS;
    return fromMs <= this.nowMs() && this.isServing && this.standby === undefined;
  }

  /**
   * Advances the slot's time with a no-op entry in the current turn.
   * Returns false if the replica does not serve, or cannot append now.
   */
  advanceTime(): boolean {
    return this.isServing && this.node.deps.refuseForRoom() === undefined && this.logTime(Number.POSITIVE_INFINITY);
  }

  lacksTime(leastMs: number): boolean {
    return this.state.nowMs < leastMs && this.standby === undefined;
  }

  /**
   * Logs the current time in a no-op, unless the last entry's time is at least `leastMs`. Returns false if it cannot append now.
   * Like a DEL, the no-op is allowed when disk space is low, because a reply may be waiting for it.
   */
  logTime(leastMs: number): boolean {
    const node = this.node;
    if (this.state.nowMs >= leastMs || !this.#isLeaderInTerm) return true;
    if (node.heldTables.has(this.table) || (this.standby !== undefined && this.log.index > 0)) return false;
    this.appendNoop();
    return true;
  }

  /** Appends and applies an entry without commands. All earlier entries must be applied. */
  appendNoop(link?: GroupLink): void {
    this.begin(0);
    // On a standby, a no-op must not advance the slot's time.
    // Otherwise a key could expire here while the source's entry that extends its TTL is still in flight.
    if (this.standby !== undefined) this.node.stamp.nowMs = this.state.nowMs;
    const { index } = this.log;
    this.node.log.writer.appendNoop(this.log, this.node.stamp, link);
    this.housekeeping.count("noops", index);
    this.commit(true);
  }

  noteUse(): void {
    if (this.leadership !== undefined) this.node.leaderships.noteUse(this);
  }

  watchVersion(key: DatabaseKey): number {
    const nowMs = this.nowMs();
    this.#watchers ??= new KeyWatchers();
    try {
      return this.#watchers.versionOf(key, nowMs, () => readExpiry(this, key));
    } catch (thrown) {
      // A MISS happens here only while the database is closed. The version is unknown then.
      if (thrown !== MISS) throw thrown;
      return Number.NaN;
    }
  }

  releaseVersion(key: DatabaseKey, version: number): void {
    this.#watchers?.release(key, version);
  }

  loadForWatch(key: DatabaseKey): Promise<void> | undefined {
    return loadExpiry(this, key);
  }

  hasVersion(key: DatabaseKey, version: number): boolean {
    return this.#watchers?.hasVersion(key, this.nowMs(), version) === true;
  }

  markWatch(keys: readonly DatabaseKey[], earlier?: WatchMark): WatchMark | undefined {
    return markKeys(this, keys, earlier);
  }

  areUnchanged(watched: readonly MarkedKeys[]): boolean | Promise<void> {
    return areUnchanged(this.node, this, watched);
  }

  onTouched(key: DatabaseKey, changed: () => void): () => void {
    this.#watchers ??= new KeyWatchers();
    return this.#watchers.onTouched(key, changed);
  }

  cover(snapshot: KeySnapshot): () => void {
    const { space } = this.data;
    const [count, generation] = [this.interruptionCount, space.generation];
    space.keySnapshots = (space.keySnapshots ?? new Map()).set(snapshot, this.peekNowMs());
    return () => {
      snapshot.isLost ||= !this.isServing || this.interruptionCount !== count || space.generation !== generation;
      if (space.keySnapshots?.delete(snapshot) && space.keySnapshots.size === 0) space.keySnapshots = undefined;
    };
  }

  /** Changes the replica's role, and stops serving. A leader serves again after `becomeReady`. `SlotReplica` drives role changes. */
  setRole(role: ReplicaRole): void {
    this.interruptionCount++;
    this.resumeReplay();
    // Treat all watched keys as changed. Under a new leader, the data may change or be rolled back without any local command.
    this.#watchers?.touchAll();
    if (this.#role === "leader") this.node.changes.listener?.onLost(this.table);
    this.#role = role;
    this.#isReady = false;
  }

  /** Lets an unfenced leader begin to serve. The whole log must be applied. */
  becomeReady(): void {
    assert(this.state.index === this.log.index, "a replica is ready when all of its log is applied");
    this.#isReady = this.#role === "leader" && !this.#isFenced;
    if (!this.#isReady) return;
    this.node.stages.adopt(this);
    this.#watchers?.notify();
    this.node.notifyServing();
  }

  /**
   * Sets or clears the standby state. If the table is promoted while this leader has entries left to replay, the leader stops
   * serving. It serves again when the replicator's call in flight has applied those entries.
   */
  setStandby(standby: StandbyState | undefined): void {
    this.standby = standby;
    // A standby stores its source's entries temporarily, and deletes them once they are applied.
    // Exclude deleted data from the slot's size, or those entries would count towards a quota after the promotion.
    if (standby !== undefined) this.data.estimateDeletedBytes();
    if (standby === undefined && this.#role === "leader" && this.state.index < this.log.index) this.setRole("leader");
  }

  setFenced(isFenced: boolean): void {
    this.#isFenced = isFenced;
    if (isFenced) this.#isReady = false;
    else if (this.#role === "leader" && this.state.index === this.log.index) this.becomeReady();
  }

  /** Executes one log entry. After a cache miss, it returns the load to wait for. */
  replay(entry: EntryBytes, { loads, mayBeLong }: ReplayAttempt): Promise<void> | undefined {
    return replayEntry(this.node, { slot: this, loads, mayBeLong }, entry);
  }

  /**
   * Reports a replayed entry's changes to the watchers. A standby's leader serves reads while it replays, so it reports exactly
   * the changed keys. Any other replica just marks all watched keys as changed.
   */
  beforeReplayCommit(): void {
    const watchers = this.#watchers?.isActive ? this.#watchers : undefined;
    if (this.standby === undefined || this.#role !== "leader") watchers?.touchAll();
    else {
      this.#noteChanges();
      if (watchers === undefined) return;
      // Defer the wake-up to a microtask.
      // It re-executes blocked reads, which must not run in the middle of the replay's time slice.
      queueMicrotask(() => {
        watchers.notify();
        this.node.serveBlocked();
      });
    }
  }

  /** Applies the log's remaining entries. This method and the next three delegate to `SlotReplayer`, which documents them. */
  replayRest(): Promise<void> {
    return this.#replayer.replayRest();
  }

  pauseReplay(): ReplayPause | undefined {
    return this.#replayer.pause();
  }

  resumeReplay(): void {
    this.#replayer.resume();
  }

  get hasRestToReplay(): boolean {
    return this.#replayer.hasRest;
  }

  /**
   * Rolls the data back after a turn that could not be logged. The log has already been rolled back.
   * This runs in the background, and commands are refused meanwhile.
   */
  undoTurn(): void {
    this.housekeeping.undoTurn();
    this.interruptionCount++;
    this.#watchers?.touchAll();
    this.#watchers?.notify();
    if (this.state.index <= this.log.index) return;
    this.#isReady = false;
    this.#undoing = this.rewind(this.log.index).then((isRewound) => {
      assert(isRewound, "the database never knows what the log does not");
      if (this.#role === "leader" && !this.isClosed) this.becomeReady();
    });
    this.#undoing.catch(this.node.deps.fatal);
  }

  /** Resolves when what `undoTurn` began is done. */
  undone(): Promise<void> {
    return this.#undoing;
  }

  /** Rolls the data back to `index`, and then runs `work` before anything else is executed (see `SlotReplayer.rewind`). */
  rewind(index: number, work = async () => {}): Promise<boolean> {
    return this.#replayer.rewind(index, work);
  }

  /** Runs `work`, which replaces the slot's data, while nothing is replayed. The replica is not ready. */
  async whileIdle(work: () => Promise<void>): Promise<void> {
    assert(!this.#isReady, "a slot's data is replaced while it serves nobody");
    await this.#replayer.whileIdle(work);
  }

  /** Adopts the log position and time of a snapshot that has replaced the slot's data. All watched keys count as changed. */
  resetState(state: SlotState): void {
    Object.assign(this.state, state);
    if (this.isConsistent) this.commitIndex = state.index;
    this.#time = new SlotTime();
    this.#watchers?.touchAll();
    this.#watchers?.notify();
  }

  /** The replica leaves this node: nothing is executed any more. */
  close(): void {
    this.setRole("recovering");
    this.isClosed = true;
    this.#watchers?.touchAll();
    this.#watchers?.notify();
  }

  /** Resolves when nothing is being replayed or replaced. */
  idle(): Promise<void> {
    return this.#replayer.idle();
  }

  nowMs(): number {
    this.noteUse();
    return this.#time.nowMs(this.node, this.state.nowMs);
  }

  /** Returns the same time as `nowMs`, without counting as a use of the slot. */
  peekNowMs(): number {
    return this.#time.nowMs(this.node, this.state.nowMs);
  }

  protected begin(seed: number, loads?: CallLoads, leastMs = 0): void {
    const { stamp, deps, leaderships } = this.node;
    leaderships.noteExpiries();
    stamp.nowMs = Math.max(this.nowMs(), leastMs);
    stamp.seed = seed;
    stamp.level = deps.level();
    stamp.mayMiss = loads?.mayMiss ?? this.missCount < MAX_MISSES;
    this.data.begin(stamp, loads?.carried);
    lookups.found = 0;
    lookups.absent = 0;
  }

  protected commit(isNoop = false): void {
    this.keepChanges(isNoop);
    this.#watchers?.notify();
  }

  /** Whether the replica may append entries: it leads, and has applied the log that it inherited. */
  get #isLeaderInTerm(): boolean {
    return this.#role === "leader" && this.state.index === this.log.index && (this.#isReady || this.#isFenced);
  }

  /** Reports the open transaction's changed keys to the watchers and to `node.changes`. Call it just before the commit. */
  #noteChanges(): void {
    if (this.#watchers?.isActive) this.#touchWatched(this.#watchers);
    this.node.changes.noteCommit(this.log.table, this.data);
  }

  #touchWatched(watchers: KeyWatchers): void {
    watchers.sweep(this.node.stamp.nowMs);
    const areListed = this.data.visitTouched((buf, start, end, database) =>
      watchers.touch(nameOfKey(database, buf, start, end), (key) => isAbsent(this, key)),
    );
    if (!areListed) watchers.replace(this.data.replaced, (key) => isAbsent(this, key));
  }
}
