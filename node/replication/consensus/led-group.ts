/**
 * The leader's state for one term of a consensus group.
 * It commits turns, and decides when commands may run and replies may be sent.
 *
 * Invariants
 * 1. A turn is committed when a majority of the voters has synced its last entry in every slot. Learners never count.
 * 2. The term opens with an entry in every slot. Entries of older terms are committed only through those opening entries,
 *    and no command is served until then.
 * 3. A reply is sent only while a majority's grants last, which proves that no other leader has been elected.
 */

import { assert } from "../../base/assert.ts";
import { nextTurn } from "../../base/clock.ts";
import { DurationHistogram } from "../../base/durations.ts";
import type { GroupLink } from "../../binlog/group-link.ts";
import type { ReplicaId, TableId } from "../../meta/ids.ts";
import { GRANT_MS, RENEW_MS } from "../../meta/lease-rules.ts";
import type { Leadership, SettleHeld } from "../../shard/replica/leaderships.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { type CommitQueue, MAX_UNCOMMITTED_BYTES } from "../core/commit-queue.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import type { Follower } from "../streams/leader.ts";
import { UncommittedReplies } from "../uncommitted-replies.ts";
import type { Electorate, Voter } from "./core/electorate.ts";
import type { GroupWorld } from "./group-world.ts";
import type { Grant } from "./stream-grants.ts";

/**
 * How long replies wait for a commit while the voters still answer: `limitMs`,
 * plus 1 ms for every `bytesPerMs` uncommitted bytes.
 */
const STALL = { limitMs: 8000, bytesPerMs: 10_000 };

export interface LedTerm {
  readonly term: number;
  readonly logs: readonly ReplicaLog[];
  readonly electorate: Electorate;
  /** Called when the leader must step down. */
  readonly onOver: (reason: string) => void;
}

export class LedGroup implements Leadership {
  readonly table: TableId;
  readonly term: number;
  readonly logs: readonly ReplicaLog[];
  readonly queue: CommitQueue;
  isOpen = false;
  /**
   * Whether the last change of voters is complete: a majority of the new voters knows of it, and has synced the log up to it.
   * The node reports this to the manager as REPLICA_SETTLED.
   */
  isEstablished = false;
  readonly #world: GroupWorld;
  readonly #replies: UncommittedReplies;
  readonly #firstSlot: number;
  readonly #onOver: LedTerm["onOver"];
  readonly #countedBytes: number[];
  readonly #subscriptions: (() => void)[];
  #electorate: Electorate;
  #others: readonly Voter[] = [];
  /**
   * The epoch in which this leader adopted the current voters. `indexes` are the ends of its logs shortly afterwards.
   * The change of voters is complete when a majority has stored both that epoch and those entries.
   */
  #adopted: { readonly epoch: number; indexes?: readonly number[] };
  #grantedUntilMs = Number.NEGATIVE_INFINITY;
  #lastEntry: GroupLink | undefined;
  #ungrantedRounds = 0;
  #wasRefusing = true;
  #isSyncing = false;
  #fenceCount = 0;

  constructor(world: GroupWorld, { term, logs, electorate, onOver }: LedTerm) {
    const first = logs[0] as ReplicaLog;
    assert(
      logs.every(({ slot, isConsistent }, i) => isConsistent && slot === first.slot + i),
      "a leader has every slot of its group",
    );
    this.#world = world;
    this.#replies = new UncommittedReplies({
      owner: this,
      unsettled: world.host.leaderships.unsettled,
      clock: world.clock,
      durations: world.commitDurations.getOrInsertComputed(first.table, () => new DurationHistogram()),
      isCommitted: this.#hasMajority,
      onCommitted: (ends) => this.#commit(ends),
      isLeased: () => this.#isGranted(world.host.lease.nowMs()),
    });
    this.queue = this.#replies.turns;
    this.table = first.table;
    this.#firstSlot = first.slot;
    this.term = term;
    this.logs = logs;
    this.#onOver = onOver;
    this.#electorate = electorate;
    this.#adopted = { epoch: electorate.epoch };
    this.#countedBytes = logs.map(({ appendedBytes }) => appendedBytes);
    this.#subscriptions = logs.map((log) => log.onWritten(this.#written));
    this.useElectorate(electorate);
  }

  /**
   * Starts the term. The replicas become leaders at once,
   * so that the voters can follow while this node is still executing its logs.
   */
  async begin(wanted: readonly WantedReplica[]): Promise<void> {
    const { logs, term } = this;
    const applied = logs.map((log) => log.becomeLeader(term));
    for (const log of logs) log.leadUnder(this);
    this.useFollowers(wanted);
    await Promise.all(applied);
    if (this.#isEnded) return;
    const entries = logs.map(({ slot, last }) => ({ slot, term, index: last.index + 1 }));
    for (const [i, log] of logs.entries()) log.openTerm(logs.length > 1 ? entries[(i + 1) % logs.length] : undefined);
  }

  useFollowers(wanted: readonly WantedReplica[]): void {
    for (const [i, log] of this.logs.entries()) {
      this.#world.leader.lead({ ...(wanted[i] as WantedReplica), term: this.term }, log, () => {
        this.#world.notices.note(log);
        this.advance();
      });
    }
  }

  useElectorate(electorate: Electorate): void {
    assert(electorate.term <= this.term, "a leader counts no voters of a later term");
    if (electorate.fingerprint !== this.#electorate.fingerprint) {
      this.#adopted = { epoch: electorate.epoch };
      this.isEstablished = false;
      this.#grantedUntilMs = Number.NEGATIVE_INFINITY;
    }
    this.#electorate = electorate;
    this.#others = electorate.voters.filter(({ node }) => node !== this.#world.self);
    assert(this.#others.length < electorate.voters.length, "a leader is one of the voters");
    assert(2 * electorate.majority > electorate.voters.length, "any two majorities overlap");
    this.advance();
  }

  mayServe(nowMs: number): boolean {
    const hasRoom = this.queue.sizeBytes < MAX_UNCOMMITTED_BYTES && !this.#replies.isStalled;
    if (this.isOpen && this.#fenceCount === 0 && hasRoom && this.#isGranted(nowMs)) return true;
    this.#wasRefusing = true;
    return false;
  }

  /** Stops the group from running commands. Fences nest, so each call needs its own call of `lift`. */
  fence(): void {
    this.#fenceCount++;
  }

  lift(): void {
    assert(this.#fenceCount > 0, "only a fence that was set is lifted");
    this.#fenceCount--;
    this.advance();
  }

  isSettled(nowMs: number): boolean {
    return this.queue.isEmpty && this.#isGranted(nowMs);
  }

  hold(settle: SettleHeld): void {
    if (this.#replies.hold(settle)) this.advance();
  }

  noteEntry(entry: GroupLink): void {
    assert(entry.term === this.term && !this.#isEnded, "a leader makes entries only within its term");
    const at = entry.slot - this.#firstSlot;
    const { appendedBytes } = this.logs[at] as ReplicaLog;
    this.#replies.add(entry, appendedBytes - (this.#countedBytes[at] as number));
    this.#countedBytes[at] = appendedBytes;
    this.#lastEntry = entry;
  }

  findDependency(slot: number): GroupLink | undefined {
    return this.queue.isCommitted || this.#lastEntry?.slot === slot ? undefined : this.#lastEntry;
  }

  /** Commits the turns that a majority has synced, and releases their replies. */
  advance(): void {
    if (this.#isEnded) return;
    const { host, ungranted } = this.#world;
    this.#replies.advance();
    const nowMs = host.lease.nowMs();
    if (!this.#isGranted(nowMs)) {
      this.#askGrants();
      return;
    }
    ungranted.delete(this);
    assert(
      this.#others.length === 0 || this.#grantedUntilMs <= nowMs + GRANT_MS,
      "no grant lasts longer than GRANT_MS",
    );
    if (this.#wasRefusing && this.mayServe(nowMs)) {
      this.#wasRefusing = false;
      host.leaderships.notifyServing();
    }
  }

  /**
   * Call this in each heartbeat round. It makes the leader step down if no majority answers,
   * and fails the waiting replies if commits have stalled.
   * Both timeouts count rounds and not clock time, so that a stall of this node is not blamed on the voters.
   * A round is not counted if the majority is missing only because some voters' threads are blocked.
   * They may be replaying a long command from this leader.
   */
  noteRound(nowMs: number, detectionMs: number): void {
    const { queue } = this;
    const isGranted = this.#isGranted(nowMs);
    if (!isGranted && this.#awaitsBlockedVoters(nowMs)) {
      this.advance();
      return;
    }
    if (isGranted) this.#ungrantedRounds = 0;
    else if (++this.#ungrantedRounds * RENEW_MS >= detectionMs) this.#onOver("no majority of the voters answers");
    if (!queue.isCommitted) this.#replies.countRound(STALL.limitMs + queue.sizeBytes / STALL.bytesPerMs);
    if (this.#wasRefusing || this.#ungrantedRounds > 0) this.advance();
    if (this.isOpen && !this.isEstablished && !this.#isEnded) this.#checkEstablished();
  }

  /**
   * Whether the voter is up to date. It must have stored a topology with the current voters.
   * In each slot, it must also be streaming from this leader, and have synced the log up to the slot's element of `indexes`.
   */
  isKeptBy(voter: Voter, indexes: readonly number[]): boolean {
    if ((this.#grantOf(voter)?.keptEpoch ?? 0) < this.#adopted.epoch) return false;
    return this.logs.every(({ slot }, i) => {
      const track = this.#followerOf(voter, slot)?.track;
      return track?.mode === "streaming" && track.durableIndex >= (indexes[i] as number);
    });
  }

  /**
   * Ends the term. Replies that are waiting for a commit are sent if `isKept` is true, and otherwise fail.
   * Any later reply fails at once.
   */
  end(isKept: boolean): void {
    const { host, ungranted } = this.#world;
    this.#replies.isClosed = true;
    for (const forget of this.#subscriptions) forget();
    for (const log of this.logs) log.leadUnder(undefined);
    // Leave `unsettled` only in the next turn. Pub/sub messages of this turn must still find this group there,
    // to learn that their commit failed.
    void nextTurn().then(() => host.leaderships.unsettled.delete(this));
    ungranted.delete(this);
    this.#replies.close(isKept ? "kept" : "lost");
  }

  get #isEnded(): boolean {
    return this.#replies.isClosed;
  }

  #commit(ends: ReadonlyMap<number, number>): "kept" {
    const { notices, manager } = this.#world;
    assert(this.isOpen || ends.size === this.logs.length, "a term opens with an entry in every slot");
    for (const [slot, index] of ends) {
      const log = this.#logOf(slot);
      assert(index <= log.last.index, "a leader commits only entries that its own log has");
      log.commit(index);
      notices.note(log);
    }
    if (!this.isOpen) manager.heartbeatNow();
    this.isOpen = true;
    this.#replies.isStalled = false;
    return "kept";
  }

  #logOf(slot: number): ReplicaLog {
    return this.logs[slot - this.#firstSlot] as ReplicaLog;
  }

  #followerOf({ replicas }: Voter, slot: number): Readonly<Follower> | undefined {
    return this.#world.leader.followersOf(this.#logOf(slot))?.get(replicas[slot - this.#firstSlot] as ReplicaId);
  }

  #grantOf(voter: Voter): Grant | undefined {
    const stream = this.#followerOf(voter, this.#firstSlot)?.stream;
    return stream && this.#world.grants.find(stream);
  }

  readonly #hasMajority = (slot: number, index: number): boolean => {
    let count = this.#logOf(slot).durableIndex >= index ? 1 : 0;
    // The table's next mode relies on the leader's disk alone.
    if (count === 0 && this.#electorate.mark === "leaving") return false;
    for (const voter of this.#others) if ((this.#followerOf(voter, slot)?.track.durableIndex ?? 0) >= index) count++;
    return count >= this.#electorate.majority;
  };

  #isGranted(nowMs: number): boolean {
    if (nowMs < this.#grantedUntilMs) return true;
    // This loop allocates nothing, because every idle group runs it twice a second.
    // The result is cached until the earliest counted grant expires.
    let lackingCount = this.#electorate.majority - 1;
    let untilMs = Number.POSITIVE_INFINITY;
    for (const voter of this.#others) {
      if (lackingCount === 0) break;
      const grant = this.#grantOf(voter);
      if (grant === undefined || grant.untilMs <= nowMs) continue;
      untilMs = Math.min(untilMs, grant.untilMs);
      lackingCount--;
    }
    if (lackingCount === 0) this.#grantedUntilMs = untilMs;
    return lackingCount === 0;
  }

  /** Whether this leader would have a majority if the voters with a blocked thread also gave their grants. */
  #awaitsBlockedVoters(nowMs: number): boolean {
    const counts = (voter: Voter): boolean =>
      this.#world.blocked.has(voter.node) || (this.#grantOf(voter)?.untilMs ?? nowMs) > nowMs;
    return 1 + this.#others.filter(counts).length >= this.#electorate.majority;
  }

  /** Requests grants for streams that have just opened, without waiting for the next round. */
  #askGrants(): void {
    const { grants, ungranted } = this.#world;
    ungranted.add(this);
    for (const voter of this.#others) {
      const stream = this.#followerOf(voter, this.#firstSlot)?.stream;
      if (stream !== undefined && grants.find(stream) === undefined) grants.requestNow(stream.channel);
    }
  }

  #checkEstablished(): void {
    const indexes = this.#adopted.indexes ?? this.logs.map(({ last }) => last.index);
    this.#adopted.indexes = indexes;
    const isKeptHere = this.logs.every(({ durableIndex }, i) => durableIndex >= (indexes[i] as number));
    const count = Number(isKeptHere) + this.#others.filter((voter) => this.isKeptBy(voter, indexes)).length;
    this.isEstablished = count >= this.#electorate.majority;
    if (this.isEstablished) this.#world.manager.heartbeatNow();
  }

  readonly #written = (): void => {
    const ends = this.queue.seal();
    if (ends === undefined) return;
    for (const [slot, index] of ends) {
      if (this.#logOf(slot).last.index >= index) continue;
      // The turn's entries did not reach the log. End the term, because later entries would reuse their indexes.
      this.end(false);
      this.#onOver("the binlog cannot be written");
      return;
    }
    this.#sync();
  };

  /**
   * Syncs the leader's log while the entries are in flight to the followers.
   * All slots share one binlog, so syncing the last entry covers them all.
   */
  #sync(): void {
    const entry = this.#lastEntry;
    if (this.#isSyncing || entry === undefined) return;
    this.#isSyncing = true;
    const goOn = (): void => {
      this.#isSyncing = false;
      if (!this.#isEnded && this.#lastEntry !== entry) this.#sync();
      this.advance();
    };
    // The rejection can be ignored here, because a failed sync stops the node anyway.
    this.#logOf(entry.slot)
      .whenDurable()
      .then(goOn, () => undefined);
  }
}
