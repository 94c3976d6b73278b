/**
 * A slot's replica as replication sees it. It wraps a SlotShard, and adds role changes, the exchange of log entries, and
 * snapshots. See replica-log.ts for the port and its invariants.
 * Protocol violations fail an assertion, such as leading in a term that was seen before, or sending entries to a leader.
 */

import { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { copyOfRange } from "../../base/bytes/bytes.ts";
import { crc32 } from "../../base/bytes/crc32.ts";
import { nextTurn } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import { Pace } from "../../base/time/pace.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import { EntryHeader, isWellFormedEntry, KIND_RAFT_STATE, LARGE_ENTRY_BYTES } from "../../binlog/entry.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import { appendAsOne } from "../../binlog/group-writer.ts";
import type { PreparedCommands } from "../../binlog/prepared-commands.ts";
import type { ReadWait } from "../../binlog/reader.ts";
import type { UnconfirmedWrites } from "../../engine/transactions/unconfirmed-writes.ts";
import type { ReplicaId, TableId } from "../../meta/ids.ts";
import { hashSlot } from "../hash/slot-hash.ts";
import type { StoredSlot } from "../hash/stored-slot.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import type { SlotShard } from "../slot-shard.ts";
import type { CopyAtLeader, CopyTarget } from "../standby/copy-at-leader.ts";
import { LeaderStandby } from "../standby/leader-standby.ts";
import { DurableIndex } from "./durable-index.ts";
import type { Leadership } from "./leaderships.ts";
import { loadEntries } from "./load-entries.ts";
import { LostTail, type LostTailDeps } from "./lost-tail.ts";
import type {
  AppendResult,
  CutResult,
  FollowerProgress,
  LogPosition,
  NodeLogUse,
  Promised,
  ReplicaLog,
  ReplicaRole,
  SnapshotSink,
  SnapshotSource,
  SnapshotState,
} from "./replica-log.ts";
import { findFirstLost, readHistory, type TermHistory } from "./term-history.ts";

/** Reads and replaces the data of a slot as a whole. */
export interface SlotCopies {
  refuse(sizeBytes: number): string | undefined;
  open(shard: SlotShard, receiverIndex: number, skipsIndex: boolean): Promise<SnapshotSource>;
  install(shard: SlotShard, state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink>;
  beginAtLeader(target: CopyTarget, state: SnapshotState): CopyAtLeader;
  hasPartial(shard: SlotShard): boolean;
  dropPartial(shard: SlotShard): void;
  hasObsolete(shard: SlotShard): boolean;
  readonly nodeLogUse: NodeLogUse;
  openStored(shard: SlotShard): Promise<StoredSlot>;
  /** Yields each live key of the slot with its value, encoded as a log entry (copies/key-entries.ts). */
  readKeys(shard: SlotShard): AsyncIterable<Buffer>;
}

export interface SlotReplicaDeps extends LostTailDeps {
  readonly node: ShardNode;
  readonly shards: Shards;
  readonly copies: SlotCopies;
}

/** Scratch objects for validating entries. All replicas share them, so they are valid only within one call. */
const scratch = { header: new EntryHeader(), argv: new Argv() };

const START: LogPosition = { term: 0, index: 0, crc: 0 };

export class SlotReplica implements ReplicaLog {
  readonly shard: SlotShard;
  hasSetMembers = false;
  readonly #deps: SlotReplicaDeps;
  #durable: DurableIndex;
  #term = 0;
  /** The term in which this replica has voted for itself but has not become the leader yet, or 0. A restart forgets it. */
  #ownTerm = 0;
  #isListening = false;
  #isExecuting = false;
  #isFenced = false;
  readonly #lostTail: LostTail;
  #standby: LeaderStandby | undefined;

  constructor(shard: SlotShard, deps: SlotReplicaDeps) {
    this.shard = shard;
    this.#deps = deps;
    this.#durable = new DurableIndex(shard.log.index);
    this.#lostTail = new LostTail(this, () => deps.copies.readKeys(shard), deps);
  }

  get table(): TableId {
    return this.shard.table;
  }

  get slot(): number {
    return this.shard.slot;
  }

  get replica(): ReplicaId {
    return this.shard.log.replica;
  }

  get role(): ReplicaRole {
    return this.shard.role;
  }

  get term(): number {
    const promised = this.#deps.node.log.raftStates.find(this.table, this.slot)?.term ?? 0;
    return Math.max(this.#term, this.shard.log.term, promised);
  }

  get last(): LogPosition {
    const { log } = this.shard;
    const written = this.#deps.node.log.writer.writtenIndex(log);
    if (written === log.index) return { term: log.term, index: log.index, crc: log.crc };
    return { term: log.savedTerm, index: log.savedIndex, crc: log.savedCrc };
  }

  get appendedIndex(): number {
    return this.shard.log.index;
  }

  get appendedTerm(): number {
    return this.shard.log.term;
  }

  get standby(): LeaderStandby {
    const { node, shards } = this.#deps;
    this.#standby ??= new LeaderStandby(this, { node, shards, openCopy: (state) => this.openCopy(state) });
    return this.#standby;
  }

  get applied(): LogPosition {
    const { term, index, crc } = this.shard.state;
    return { term, index, crc };
  }

  get firstIndex(): number {
    return this.shard.log.firstIndex();
  }

  get appendedBytes(): number {
    return this.shard.log.appendedBytes;
  }

  get durableIndex(): number {
    return this.#durable.at(this.#deps.node.log.syncer.durable);
  }

  get isReplaying(): boolean {
    return this.role === "leader" ? this.shard.hasRestToReplay : this.#isExecuting;
  }

  get isServing(): boolean {
    return this.shard.isServing;
  }

  get nowMs(): number {
    // A leader's time must advance even while its clock is behind, or the archive's window would never reach the last entry.
    if (this.isServing) return this.shard.peekNowMs();
    return Math.max(this.#deps.node.turnWallMs(), this.shard.state.nowMs);
  }

  get promised(): Promised | undefined {
    const state = this.#deps.node.log.raftStates.find(this.table, this.slot);
    return state && { term: state.term, vote: state.vote as ReplicaId };
  }

  get isConsistent(): boolean {
    return this.shard.isConsistent;
  }

  get commitIndex(): number {
    return this.shard.commitIndex;
  }

  get finalIndex(): number {
    return this.shard.finalIndex;
  }

  get isFinalIndexKnown(): boolean {
    return this.shard.inheritedIndex === 0;
  }

  get isFenced(): boolean {
    return this.#isFenced;
  }

  /** Called after a snapshot has replaced the replica's data. The log now begins after `index`, which is durable. */
  noteSwitched(index: number): void {
    this.#durable = new DurableIndex(index);
  }

  async becomeConsistent(): Promise<void> {
    const { shard } = this;
    if (shard.isConsistent) return;
    this.#deps.node.leaderships.replicaCount++;
    shard.commitIndex = shard.state.index;
    // A large entry may be half replayed. Wait for it, so that it counts as committed too.
    await shard.idle();
    shard.commitIndex = shard.state.index;
  }

  becomeAsynchronous(): void {
    if (this.shard.isConsistent) this.#deps.node.leaderships.replicaCount--;
    this.shard.commitIndex = Number.POSITIVE_INFINITY;
  }

  commit(index: number): void {
    this.shard.commitIndex = Math.max(this.shard.commitIndex, index);
    if (this.shard.hasRestToReplay) this.#execute();
  }

  leadUnder(leadership: Leadership | undefined, unconfirmed?: UnconfirmedWrites): void {
    const { shard, slot } = this;
    shard.leadership = leadership;
    shard.data.space.unconfirmed = unconfirmed;
    shard.log.findDependency = leadership?.findDependency && (() => leadership.findDependency?.(slot));
  }

  leaveLeadership(unconfirmed: UnconfirmedWrites): void {
    if (this.shard.data.space.unconfirmed === unconfirmed) this.leadUnder(undefined);
  }

  holdAfter(index: number, inheritedIndex = 0): void {
    this.shard.confirmedIndex = index;
    this.shard.inheritedIndex = inheritedIndex;
  }

  openTerm(link: GroupLink | undefined): void {
    this.shard.appendNoop(link);
    this.#deps.shards.requestEnd();
  }

  async forgetUncommitted(): Promise<void> {
    await this.#settle();
    const isRewound = await this.shard.rewind(this.commitIndex);
    assert(isRewound, "the database holds only committed entries");
  }

  async becomeLeader(term: number): Promise<void> {
    const isOwn = term === this.#ownTerm && term === this.term;
    assert(term > this.term || isOwn, "a replica leads only in a term that it has not seen");
    this.#ownTerm = 0;
    this.#term = term;
    this.shard.setRole("leader");
    this.#standby?.interrupt();
    this.dropPartialCopy();
    await this.applyAll();
    if (this.#term !== term || this.shard.role !== "leader") return;
    const { log } = this.shard;
    log.leadTerm = term;
    log.leadOrigin = { term: log.term, index: log.index };
    this.shard.leadership?.openSlot?.(this.slot);
    this.shard.becomeReady();
  }

  begin(): void {
    if (this.shard.log.index === 0 && this.shard.advanceTime()) this.#deps.shards.requestEnd();
  }

  becomeFollower(term: number): void {
    assert(term >= this.term, "a replica follows in a term at least as high as any it has seen");
    this.#term = term;
    if (this.shard.role !== "follower") this.shard.setRole("follower");
    this.#standby?.interrupt();
    this.#listen();
  }

  async promise(term: number, vote: ReplicaId): Promise<void> {
    assert(term >= this.term, "a promise is for a term at least as high as any seen");
    const { node, shards } = this.#deps;
    const { failedTurnCount } = shards;
    node.log.writer.appendRaftState({ table: this.table, slot: this.slot, term, vote, commit: 0 });
    this.#term = term;
    shards.requestEnd();
    await nextTurn();
    if (shards.failedTurnCount === failedTurnCount) await node.log.syncer.sync();
    if (shards.failedTurnCount !== failedTurnCount) {
      throw new OperatingError(
        "PromiseNotKept",
        "cannot write a term promise to the binlog; the request will be retried",
      );
    }
    if (vote === this.replica && this.term === term) this.#ownTerm = term;
  }

  setFenced(isFenced: boolean): void {
    this.#isFenced = isFenced;
    this.shard.setFenced(isFenced);
  }

  async applyAll(): Promise<void> {
    await this.#settle();
    this.shard.resumeReplay();
    await this.shard.replayRest();
  }

  setFollowerProgress(progress: FollowerProgress): void {
    this.shard.followersNeedFrom = progress.needFrom;
    this.shard.copiesNeedFrom = progress.copiesNeedFrom;
    this.shard.followersAcknowledged = progress.acknowledged;
  }

  keepForArchive(fromIndex: number): void {
    this.shard.archiveNeedsFrom = fromIndex;
  }

  entriesFrom(index: number, maxBytes: number, wait?: ReadWait): readonly Buffer[] | undefined {
    const bodies: Buffer[] = [];
    let sizeBytes = 0;
    // A look-up of one entry says so, because nothing after that entry is then worth loading.
    const span = { from: index, to: maxBytes > 1 ? this.last.index : Math.min(index, this.last.index), wait };
    const isHeld = this.#deps.node.log.reader.read(this.shard.log, span, (entry) => {
      const { buf, start, end } = entry;
      bodies.push(end - start < LARGE_ENTRY_BYTES ? copyOfRange(buf, start, end) : buf.subarray(start, end));
      sizeBytes += entry.end - entry.start;
      return sizeBytes < maxBytes;
    });
    return isHeld ? bodies : undefined;
  }

  positionAt(index: number): LogPosition | undefined {
    const { last } = this;
    if (index > last.index) return undefined;
    if (index === last.index) return last;
    if (index === 0) return START;
    return this.#deps.node.log.reader.positionAt(this.shard.log, index);
  }

  termAt(index: number): number | undefined {
    return index === 0 || index >= this.last.index ? this.positionAt(index)?.term : this.shard.log.termAt(index);
  }

  get crcBeforeFirst(): number | undefined {
    return this.shard.log.ranges[0]?.previousCrc;
  }

  createPace(kind: WorkKind): Pace {
    return new Pace(this.#deps.node.account, kind, this.table);
  }

  prepareAppend(body: Buffer): PreparedCommands {
    return this.#deps.node.log.writer.prepare(body);
  }

  appendFromLeader(bodies: readonly Buffer[], last?: PreparedCommands): AppendResult {
    assert(this.role !== "leader", "a leader takes no entries of others");
    const { log } = this.shard;
    const { header } = scratch;
    let isAppended = false;
    for (const body of bodies) {
      if (!isWellFormedEntry(body, scratch)) return { kind: "malformed" };
      const { index, previousCrc } = header;
      if (header.kind === KIND_RAFT_STATE || header.table !== this.table || header.slot !== this.slot) {
        return { kind: "malformed" };
      }
      if (index > log.index + 1) return isAppended ? { kind: "malformed" } : { kind: "gap", last: this.last };
      if (index <= log.index) {
        const ours = this.#ours(index);
        if (ours !== undefined && ours.crc === this.#crcOf(body)) continue;
        return { kind: "conflict", ours: ours ?? this.last };
      }
      if (previousCrc !== log.crc)
        return { kind: "conflict", ours: { term: log.term, index: log.index, crc: log.crc } };
      this.#deps.node.log.writer.appendBody(log, body, body === bodies[bodies.length - 1] ? last : undefined);
      isAppended = true;
    }
    if (isAppended) this.#deps.shards.requestEnd();
    else this.#execute();
    return { kind: "appended", last: { term: log.term, index: log.index, crc: log.crc } };
  }

  appendAsOne(append: () => void): void {
    appendAsOne(this.#deps.node.log.writer, append);
    this.#deps.shards.requestEnd();
  }

  async cutBehind(position: Pick<LogPosition, "index">): Promise<CutResult> {
    assert(this.role !== "leader", "a leader's log is never cut");
    await this.#settle();
    const { index } = position;
    const lostCount = this.last.index - index;
    if (lostCount <= 0) return { kind: "cut", lostCount: 0, path: undefined };
    if (index + 1 < this.firstIndex) return { kind: "needsSnapshot" };
    const path = this.#hasOwnWrites ? await this.#lostTail.save(index + 1) : undefined;
    const isCut = await this.shard.rewind(index, async () => {
      await this.shard.data.dropPagesAhead();
      await loadEntries(this, [index], this);
      // `positionAt` returns undefined if the entry at `index` was flushed and trimmed from the log.
      // In that case the data was rewound to exactly that entry, so `this.applied` is its position.
      this.#deps.node.log.writer.cutBehind(this.shard.log, this.positionAt(index) ?? this.applied);
      this.#durable.reset(index);
      if (this.isConsistent) this.shard.commitIndex = Math.min(this.commitIndex, index);
      this.#lostTail.forget();
      // `this.last` shows the truncation only after the current turn has ended. Request that end, because the node may be idle.
      this.#deps.shards.requestEnd();
      await this.#settle();
    });
    // A replica that saved nothing has lost only entries that no client knew of, if replies waited for their commit.
    const isLost = this.#hasOwnWrites && (path !== undefined || !(this.isConsistent || this.hasSetMembers));
    return isCut ? { kind: "cut", lostCount: isLost ? lostCount : 0, path } : { kind: "needsSnapshot" };
  }

  readHistory(): TermHistory {
    return readHistory(this.shard.data.termEnds ?? [], this);
  }

  async saveLostWrites(theirs: TermHistory, signal?: AbortSignal): Promise<void> {
    assert(this.role !== "leader", "a leader has lost no writes");
    if (this.shard.log.index === 0 || !this.#hasOwnWrites) return;
    await this.applyAll();
    await this.#lostTail.save(findFirstLost(this.readHistory(), theirs), signal);
  }

  onWritten(listener: () => void): () => void {
    this.#listen();
    return this.#deps.shards.onWritten(this.shard, listener);
  }

  async whenDurable(): Promise<void> {
    await this.#settle();
    await this.#deps.node.log.syncer.syncForReply();
  }

  get sizeBytes(): number {
    return Math.max(0, this.shard.data.sizeBytes);
  }

  refuseCopy(sizeBytes: number): string | undefined {
    return this.#deps.copies.refuse(sizeBytes);
  }

  openSnapshot(receiverIndex = Number.POSITIVE_INFINITY, skipsIndex = false): Promise<SnapshotSource> {
    return this.#deps.copies.open(this.shard, receiverIndex, skipsIndex);
  }

  get hasPartialCopy(): boolean {
    return this.#deps.copies.hasPartial(this.shard);
  }

  get hasObsoleteCopy(): boolean {
    return this.#deps.copies.hasObsolete(this.shard);
  }

  get nodeLogUse(): NodeLogUse {
    return this.#deps.copies.nodeLogUse;
  }

  dropPartialCopy(): void {
    this.#deps.copies.dropPartial(this.shard);
  }

  async installSnapshot(state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink> {
    assert(this.role !== "leader", "a leader installs no snapshot");
    // Save the local writes that the snapshot lacks. Finding them needs the snapshot's `termEnds`, so this is skipped at feature
    // level 1, which does not record them. The snapshot of an empty slot can be compared without them.
    if (state.termEnds !== undefined || state.position.index === 0) {
      await this.saveLostWrites([...(state.termEnds ?? []), state.position], signal);
    }
    const sink = await this.#deps.copies.install(this.shard, state, signal);
    return {
      write: (entries) => sink.write(entries),
      compare: (ranges) => sink.compare(ranges),
      suspend: () => sink.suspend(),
      abort: () => sink.abort(),
      commit: async () => {
        await sink.commit();
        this.noteSwitched(state.position.index);
      },
    };
  }

  /** On a standby's leader, begins to receive a full copy of the source table's slot. */
  async openCopy(state: SnapshotState): Promise<CopyAtLeader> {
    return this.#deps.copies.beginAtLeader(this, state);
  }

  /** Flushes the slot, and opens its data at the applied index or a later one. */
  openStored(): Promise<StoredSlot> {
    return this.#deps.copies.openStored(this.shard);
  }

  async digest(): Promise<string> {
    return (await hashSlot(await this.openStored(), { pause: () => undefined })).hash;
  }

  /** Whether the replica can have lost writes. A standby has only its source's writes, which it can get again from the archive. */
  get #hasOwnWrites(): boolean {
    return this.shard.standby === undefined;
  }

  /** Subscribes to the slot's log writes, the first time that the slot takes part in replication. */
  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#durable.written(this.#deps.node.log.syncer.written, this.last.index);
    this.#deps.shards.onWritten(this.shard, () => this.#afterWrite());
  }

  /** Called after each turn that logged entries of this slot. Records the log's new end, and starts a follower's replay. */
  #afterWrite(): void {
    this.#durable.written(this.#deps.node.log.syncer.written, this.shard.log.index);
    // A synchronous leader waits for the acknowledgement, but not for the replay, so the replay comes second.
    if (this.hasSetMembers && this.role === "follower") queueMicrotask(() => this.#execute());
    else this.#execute();
  }

  /** On a follower, starts executing the appended entries in the background, including those that arrive meanwhile. */
  #execute(): void {
    if (this.shard.role !== "follower" || this.#isExecuting) return;
    this.#isExecuting = true;
    const end = (): void => {
      this.#isExecuting = false;
      // Check again, because new entries may have been written since the replay found the end of the log.
      if (this.shard.hasRestToReplay) this.#execute();
    };
    this.shard.replayRest().then(end, this.#deps.node.deps.fatal);
  }

  /** Waits until the slot has no unwritten entries in the current turn. */
  async #settle(): Promise<void> {
    const { log } = this.shard;
    while (this.#deps.node.log.writer.writtenIndex(log) !== log.index) await nextTurn();
  }

  #ours(index: number): LogPosition | undefined {
    const { log } = this.shard;
    if (index === log.index) return { term: log.term, index, crc: log.crc };
    return this.positionAt(index);
  }

  #crcOf(body: Buffer): number {
    return crc32(body, 0, body.length);
  }
}
