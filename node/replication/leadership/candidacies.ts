/**
 * Prepares the local replicas that are about to lead (candidates).
 * A candidate asks the other replicas for their positions, and fetches any newer entries.
 * It may then lead, in the term that `termOf` returns (core/candidacy.ts, docs/formats/peer-wire.md).
 *
 * Invariants
 * 1. A candidate follows only the replica that it fetches from.
 * 2. If a manager assigned the term, a candidate waits at most WAIT_MS for an unreachable replica, so that one node cannot keep
 *    the slot down. Entries that only that replica had are lost. Its node saves them as lost writes when it returns.
 *    A candidate waits on if those entries may include writes that its table has promised to keep, or if a volume was restored.
 * 3. If no manager assigned the term, a candidate leads only after every other replica has durably promised the term.
 */

import { assert, present } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { RestoreWait, UsedTerm } from "../../meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { AskedSlot, Standing } from "../../wire/replication/positions.ts";
import { slotKey } from "../channel.ts";
import {
  type CandidateView,
  decideCandidacy,
  highestTermOf,
  isComplete,
  isHeard,
  needsEveryLog,
} from "../core/candidacy.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import type { ReplicationFollower } from "../streams/follower.ts";
import type { PositionClient } from "./position-client.ts";

export interface CandidaciesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly positions: PositionClient;
  readonly follower: ReplicationFollower;
  /** Whether a node is known to be down. Candidates do not wait for such a node. */
  readonly hasLeft: (node: NodeId) => boolean;
  /** Whether the candidate's log may have lost acknowledged writes. */
  readonly isSuspect: (wanted: WantedReplica, log: ReplicaLog) => boolean;
  /** Whether the replica's volume was restored from a snapshot, and it has not caught up since. */
  readonly isRestored: (replica: ReplicaId) => boolean;
  /** Called when at least one candidate has become ready to lead. `termOf` returns a term for each that is ready. */
  readonly onMayLead: () => void;
}

/** A request to prepare a local replica for leading its slot. */
export interface CandidacyRequest {
  readonly wanted: WantedReplica;
  readonly log: ReplicaLog;
  /** Whether the replica chooses its own term, which all other replicas must promise. That term must be above `wanted.term`. */
  readonly needsAll: boolean;
}

/** How long a candidate waits for other replicas. It is enough for a peer that starts at the same time to connect. */
const WAIT_MS = 3000;
/** How long after startup candidates wait for a manager before they choose their own terms. */
const MANAGER_WAIT_MS = 1000;
/** The interval at which a replica is asked again after an inconclusive answer. */
const ASK_AGAIN_MS = 100;
/**
 * The intervals at which candidates are polled. `FETCH_POLL_MS` applies while one is fetching entries.
 * `IDLE_POLL_MS` applies when all are past their deadlines, and only wait for a peer to connect.
 */
const POLL_MS = 100;
const FETCH_POLL_MS = 20;
const IDLE_POLL_MS = 1000;

interface Other {
  readonly node: NodeId;
  readonly isLearner: boolean;
  readonly isJoining: boolean;
  readonly isSetMember: boolean;
  standing: Standing | undefined;
  /**
   * The term and the monotonic time of the last request to this replica.
   * `askedMs` is −Infinity if nothing was asked on the current link.
   */
  askedTerm: number;
  askedMs: number;
  isGivenUp: boolean;
  /** Whether the last fetch from this replica has stalled. */
  hasFailed: boolean;
}

interface Candidate extends CandidacyRequest {
  term: number;
  readonly others: readonly Other[];
  /**
   * Deadlines for the other replicas' answers, in monotonic ms. `unlinkedUntilMs` applies to nodes without a link, and `untilMs`
   * to linked nodes.
   */
  readonly unlinkedUntilMs: number;
  readonly untilMs: number;
  fetch: { readonly other: Other; stalledSinceMs: number; index: number } | undefined;
  state: "asking" | "fetching" | "promising" | "yielded" | "mayLead";
  /** Set if this replica was empty although another member of the in-sync set had entries. It may have lost its log. */
  wasEmpty?: boolean;
  isGone: boolean;
  /** The candidate's pending work on its log. It must finish before any other code uses the log. */
  busy: Promise<void>;
}

export class Candidacies {
  readonly #deps: CandidaciesDeps;
  readonly #candidates = new Map<number, Candidate>();
  readonly #byReplica = new Map<ReplicaId, Candidate>();
  #startedMs = 0;
  #timer: Timer | undefined;
  #waiting: (() => void)[] = [];
  #hasChanges = false;
  /** How many candidates have fetched entries, and how many have chosen their own term, since the last call of `#logCounts`. */
  #fetchedCount = 0;
  #raisedCount = 0;

  constructor(deps: CandidaciesDeps) {
    this.#deps = deps;
  }

  /** Call this when the node begins to connect to its peers. The startup waits count from here. */
  start(): void {
    this.#startedMs = this.#deps.clock.monotonicMs();
    this.#deps.positions.listen({
      onLinked: (node) => this.#linkChanged(node),
      onUnlinked: (node) => this.#linkChanged(node),
      onStanding: (node, asked, standing) => this.#take(node, asked, standing),
      onAnswered: () => this.#notify(),
    });
  }

  /** Ends all candidacies. */
  async stop(): Promise<void> {
    await this.retain([]);
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The term that a candidate may lead in now; undefined while it may not. */
  termOf(replica: ReplicaId): number | undefined {
    const candidate = this.#byReplica.get(replica);
    return candidate?.state === "mayLead" ? candidate.term : undefined;
  }

  /**
   * Returns the candidates that need a newer term from a manager. A candidate is listed only after its deadline, because a newer
   * topology may already be in flight.
   */
  listUsedTerms(): UsedTerm[] {
    const nowMs = this.#deps.clock.monotonicMs();
    return [...this.#candidates.values()]
      .filter(({ state, needsAll, untilMs }) => state === "yielded" && !needsAll && nowMs >= untilMs)
      .map(({ log, term, others }) => [log.replica, term, highestTermOf(log.term, others)]);
  }

  /** Returns the candidates that are past their deadline and, because a volume was restored, still wait for other replicas. */
  listRestoreWaits(): RestoreWait[] {
    const nowMs = this.#deps.clock.monotonicMs();
    const waits: RestoreWait[] = [];
    for (const candidate of this.#candidates.values()) {
      if (nowMs < candidate.untilMs || !needsEveryLog(this.#viewOf(candidate))) continue;
      const nodes = candidate.others.flatMap((other) => (isHeard(other) && !other.hasFailed ? [] : other.node));
      if (nodes.length > 0) waits.push([candidate.log.replica, nodes]);
    }
    return waits;
  }

  /** Ends all candidacies that are not in `requests`. Resolves when they have stopped using their logs. */
  async retain(requests: readonly CandidacyRequest[]): Promise<void> {
    const kept = new Set<Candidate>();
    for (const request of requests) {
      const candidate = this.#candidates.get(slotKey(request.wanted.table, request.wanted.slot));
      if (candidate !== undefined && isSameRequest(candidate, request)) kept.add(candidate);
    }
    const ended = [...this.#candidates.values()].filter((candidate) => !kept.has(candidate));
    for (const candidate of ended) {
      candidate.isGone = true;
      this.#candidates.delete(slotKey(candidate.log.table, candidate.log.slot));
      this.#byReplica.delete(candidate.log.replica);
    }
    await Promise.all(ended.map((candidate) => this.#end(candidate)));
    this.#wakeSettled();
  }

  /** Starts a candidacy for each request whose slot does not have one yet. */
  async pursue(requests: readonly CandidacyRequest[]): Promise<void> {
    for (const request of requests) {
      const { table, slot } = request.wanted;
      const key = slotKey(table, slot);
      if (this.#candidates.has(key)) continue;
      await this.#deps.follower.unfollow(table, slot);
      const candidate = this.#begin(request);
      this.#candidates.set(key, candidate);
      this.#byReplica.set(request.log.replica, candidate);
      this.#decide(candidate);
    }
    this.#notify();
    this.#poll();
  }

  /** Call this when a node has stopped answering. Candidates then stop waiting for it at once, instead of at their next poll. */
  noteMissed(node: NodeId): void {
    for (const candidate of this.#candidates.values())
      if (candidate.others.some((other) => other.node === node)) this.#decide(candidate);
    this.#notify();
  }

  /** Resolves when every candidate has either finished or passed its deadlines. */
  async settled(): Promise<void> {
    while (this.#isUnsettled()) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#waiting.push(resolve);
      await promise;
    }
  }

  #begin(request: CandidacyRequest): Candidate {
    const { wanted, log, needsAll } = request;
    const nowMs = this.#deps.clock.monotonicMs();
    return {
      ...request,
      term: needsAll ? Math.max(log.term, wanted.term) + 1 : wanted.term,
      others: wanted.others.map(({ id, node, isLearner = false, isSetMember = false }) => ({
        isSetMember,
        isJoining: id === wanted.joining,
        node,
        isLearner,
        standing: undefined,
        askedTerm: 0,
        askedMs: Number.NEGATIVE_INFINITY,
        isGivenUp: false,
        hasFailed: false,
      })),
      // Wait for unconnected nodes only during the first WAIT_MS after startup, while links are still opening.
      // Later, such a node is known to be down, and the failover that chose this replica has already compared the log positions.
      // Startup is recognized by time and not by the replica's role, which may already be "follower".
      unlinkedUntilMs: this.#startedMs + WAIT_MS,
      untilMs: nowMs + WAIT_MS,
      fetch: undefined,
      state: "asking",
      isGone: false,
      busy: Promise.resolve(),
    };
  }

  async #end(candidate: Candidate): Promise<void> {
    await candidate.busy;
    if (candidate.fetch !== undefined) await this.#deps.follower.unfollow(candidate.log.table, candidate.log.slot);
  }

  #linkChanged(node: NodeId): void {
    for (const candidate of this.#candidates.values()) {
      const other = candidate.others.find((one) => one.node === node);
      if (other === undefined) continue;
      other.askedMs = Number.NEGATIVE_INFINITY;
      other.isGivenUp = false;
      // Discard the answer of a replica that has reconnected, because its position may have changed. Its promise still holds.
      if (this.#deps.positions.isLinked(node)) other.standing = undefined;
      // Ask now, so that this replica's position is known by the time the running fetch ends.
      if (candidate.state === "fetching") this.#ask(candidate, other, this.#deps.clock.monotonicMs());
      this.#decide(candidate);
    }
    this.#notify();
  }

  #take(node: NodeId, asked: AskedSlot, standing: Standing): void {
    const candidate = this.#byReplica.get(asked.replica as ReplicaId);
    const other = candidate?.others.find((one) => one.node === node);
    if (candidate === undefined || other === undefined || asked.term !== candidate.term) return;
    other.standing = standing;
    this.#decide(candidate);
  }

  #decide(candidate: Candidate): void {
    if (candidate.isGone || candidate.state !== "asking") return;
    const { log, term, needsAll } = candidate;
    const nowMs = this.#deps.clock.monotonicMs();
    if (needsAll && nowMs < this.#startedMs + MANAGER_WAIT_MS) return;
    for (const other of candidate.others) this.#ask(candidate, other, nowMs);
    candidate.wasEmpty ||= log.last.index === 0 && candidate.others.some(hasMembersLog);
    const step = decideCandidacy(this.#viewOf(candidate));
    switch (step.kind) {
      case "wait":
        return;
      case "fetch":
        this.#fetch(candidate, step.node);
        return;
      case "raise":
        candidate.term = step.term;
        for (const other of candidate.others) this.#ask(candidate, other, nowMs);
        return;
      case "yield":
        candidate.state = "yielded";
        this.#deps.logger.warn(
          { table: log.table, slot: log.slot, term },
          "the assigned term is already in use; waiting for a newer one",
        );
        return;
      case "lead":
        if (needsAll) this.#promiseItself(candidate);
        else this.#mayLead(candidate);
    }
  }

  #viewOf(candidate: Candidate): CandidateView {
    const { clock, positions } = this.#deps;
    const { wanted, log, term, needsAll } = candidate;
    const nowMs = clock.monotonicMs();
    return {
      term,
      needsAll,
      seenTerm: log.term,
      last: log.last,
      minInSync: minInSyncOf(wanted),
      isSuspect: this.#isSuspect(candidate),
      isRestored: this.#deps.isRestored(log.replica),
      isSetMember: wanted.isSetMember,
      acceptsLoss: wanted.acceptsLoss,
      others: candidate.others.map((other) => ({
        node: other.node,
        standing: other.standing,
        isGivenUp: other.isGivenUp,
        isLearner: other.isLearner,
        isJoining: other.isJoining,
        isSetMember: other.isSetMember,
        isAwaited:
          !this.#deps.hasLeft(other.node) &&
          nowMs < (positions.isLinked(other.node) ? candidate.untilMs : candidate.unlinkedUntilMs),
      })),
    };
  }

  /** Asks a replica for its position, once for each term and link. An inconclusive answer is requested again after `ASK_AGAIN_MS`. */
  #ask(candidate: Candidate, other: Other, nowMs: number): void {
    const { log, term, needsAll } = candidate;
    const isNew = other.askedMs === Number.NEGATIVE_INFINITY || other.askedTerm !== term;
    const kind = other.standing?.kind;
    const decidesNothing =
      kind === "leading" ||
      kind === "refusing" ||
      (needsAll && kind === "absent") ||
      (kind === "copying" && needsEveryLog(this.#viewOf(candidate)));
    if (!isNew && !(decidesNothing && nowMs >= other.askedMs + ASK_AGAIN_MS)) return;
    if (!this.#deps.positions.isLinked(other.node)) return;
    if (other.askedTerm !== term) other.standing = undefined;
    other.askedMs = nowMs;
    other.askedTerm = term;
    const { table, slot, replica, last } = log;
    this.#deps.positions.ask(other.node, { table, slot, replica, term, last }, needsAll);
  }

  #fetch(candidate: Candidate, node: NodeId): void {
    const { wanted, log, term } = candidate;
    const other = present(
      candidate.others.find((one) => one.node === node),
      "the source of a fetch",
    );
    assert(candidate.fetch === undefined, "a candidate fetches from one replica at a time");
    this.#fetchedCount++;
    this.#deps.logger.debug(
      { table: log.table, slot: log.slot, node, from: log.last.index, to: other.standing?.last.index },
      "fetching missing entries from another replica before leading",
    );
    candidate.state = "fetching";
    candidate.fetch = { other, stalledSinceMs: this.#deps.clock.monotonicMs(), index: log.last.index };
    this.#occupy(candidate, async () => {
      // The fetch may cut this log. Its term must show by then whether the slot's term has leapt (shard/replica/lost-tail.ts).
      log.becomeFollower(Math.max(log.term, wanted.term - 1));
      await this.#deps.follower.follow(log, term, { node, isFetch: true });
    });
    this.#poll();
  }

  /** Checks a fetch's progress, and ends the fetch if it is complete or has stalled. */
  #followUp(candidate: Candidate, nowMs: number, copiedSources: ReadonlySet<string>): void {
    const { fetch, log, needsAll } = candidate;
    if (fetch === undefined || candidate.state !== "fetching") return;
    const stream = this.#deps.follower.streamOf(log.table, log.slot);
    if (stream === undefined) return;
    const { isInSync, state } = stream;
    const isMoving = state === "streaming" || state === "copying" || state === "probing" || state === "cutting";
    if (isMoving && (stream.held.isEmpty || log.last.index > fetch.index)) fetch.stalledSinceMs = nowMs;
    // Do not count the fetch as stalled while another slot of the table receives a snapshot from the same node.
    // This slot may be waiting at a transaction whose other part is in that snapshot.
    if (copiedSources.has(sourceOf(candidate))) fetch.stalledSinceMs = nowMs;
    fetch.index = log.last.index;
    const isAtDeadEnd = this.#deps.follower.gate.isAtDeadEnd(stream);
    if (!isInSync && !isAtDeadEnd && nowMs < fetch.stalledSinceMs + WAIT_MS) return;
    fetch.other.hasFailed = !isInSync && !isAtDeadEnd;
    // At a dead end, the next entry belongs to a transaction whose other part is lost.
    // No later entry can be appended, so give up on this source.
    if (isAtDeadEnd) fetch.other.isGivenUp = true;
    else if (!isInSync) {
      const { table, slot } = log;
      this.#deps.logger.warn(
        { table, slot, node: fetch.other.node },
        "could not fetch missing entries from another replica",
      );
      const isNeeded = this.#mayHaveKeptWrites(candidate, fetch.other);
      fetch.other.isGivenUp = !isNeeded && (!needsAll || candidate.wanted.hasSetMembers);
      // Discard the source's answer, so that it is asked again and counts as missing meanwhile.
      if (isNeeded) Object.assign(fetch.other, { standing: undefined, askedTerm: 0 });
    } else fetch.other.standing = afterFetch(fetch.other.standing, log.last);
    this.#occupy(candidate, async () => {
      await this.#deps.follower.unfollow(log.table, log.slot);
      candidate.fetch = undefined;
      candidate.state = "asking";
      this.#decide(candidate);
      this.#notify();
    });
  }

  /** Whether the entries that only `other` has may include writes that the table has promised to keep. */
  #mayHaveKeptWrites(candidate: Candidate, other: Other): boolean {
    const { wanted } = candidate;
    if (needsEveryLog(this.#viewOf(candidate))) return true;
    if (!wanted.hasSetMembers) return minInSyncOf(wanted) > 0;
    return other.isSetMember && !isComplete({ ...wanted, isSuspect: this.#isSuspect(candidate) });
  }

  #isSuspect({ wanted, log, wasEmpty }: Candidate): boolean {
    return wasEmpty === true || this.#deps.isSuspect(wanted, log);
  }

  #promiseItself(candidate: Candidate): void {
    const { log, term } = candidate;
    candidate.state = "promising";
    this.#occupy(candidate, async () => {
      await log.promise(term, log.replica);
      this.#raisedCount++;
      this.#mayLead(candidate);
      this.#notify();
    });
  }

  #mayLead(candidate: Candidate): void {
    const { log, term, needsAll, fetch } = candidate;
    assert(fetch === undefined, "a candidate leads only after its fetch has ended");
    assert(log.last.term < term, "a candidate leads in a term that none of its entries has");
    assert(!needsAll || (log.promised?.term ?? 0) >= term, "a term that no manager gave is promised before it is led");
    candidate.state = "mayLead";
    this.#hasChanges = true;
  }

  #occupy(candidate: Candidate, work: () => Promise<void>): void {
    candidate.busy = candidate.busy.then(work).catch((error: unknown) => {
      const { table, slot } = candidate.log;
      this.#deps.logger.error(
        { table, slot, reason: messageOf(error) },
        "a replica could not prepare to lead; retrying",
      );
      candidate.fetch = undefined;
      candidate.state = "asking";
    });
  }

  /** Polls the candidates for as long as any of them is asking, fetching or promising. */
  #poll(): void {
    const states = new Set([...this.#candidates.values()].map(({ state }) => state));
    const isFetching = states.has("fetching");
    if (!isFetching && !states.has("asking") && !states.has("promising")) return;
    if (this.#timer !== undefined && !isFetching) return;
    this.#timer?.cancel();
    const soonMs = isFetching ? FETCH_POLL_MS : POLL_MS;
    this.#timer = this.#deps.clock.after(this.#isUnsettled() ? soonMs : IDLE_POLL_MS, () => {
      this.#timer = undefined;
      const nowMs = this.#deps.clock.monotonicMs();
      const isCopying = ({ log }: Candidate) => this.#deps.follower.isCopying(log.table, log.slot);
      const copiedSources = new Set(this.#candidates.values().filter(isCopying).map(sourceOf));
      for (const candidate of this.#candidates.values()) {
        this.#followUp(candidate, nowMs, copiedSources);
        this.#decide(candidate);
      }
      this.#notify();
      this.#poll();
    });
  }

  #notify(): void {
    this.#wakeSettled();
    if (!this.#hasChanges) return;
    this.#hasChanges = false;
    this.#logCounts();
    this.#deps.onMayLead();
  }

  /** Logs totals, so that many slots cause only one line of each kind. */
  #logCounts(): void {
    const [fetched, raised] = [this.#fetchedCount, this.#raisedCount];
    this.#fetchedCount = 0;
    this.#raisedCount = 0;
    const { logger } = this.#deps;
    if (fetched > 0) logger.info({ slots: fetched }, "fetched missing entries from other replicas before leading");
    if (raised > 0)
      logger.info({ slots: raised }, "leading without a manager: all other replicas accepted the new term");
  }

  #isUnsettled(): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const { state, needsAll, untilMs, unlinkedUntilMs } of this.#candidates.values()) {
      if (state === "fetching" || state === "promising") return true;
      if (state === "asking" && nowMs < (needsAll ? unlinkedUntilMs : Math.max(untilMs, unlinkedUntilMs))) return true;
    }
    return false;
  }

  #wakeSettled(): void {
    if (this.#waiting.length === 0 || this.#isUnsettled()) return;
    for (const wake of this.#waiting.splice(0)) wake();
  }
}

/**
 * Updates the stored answer of a replica after all its entries were fetched, so that it ends at `last`.
 * A suspect or restored replica stays so.
 * Returns undefined if a reconnect has discarded the answer. The candidate then waits for a new one.
 */
function afterFetch(standing: Standing | undefined, last: Standing["last"]): Standing | undefined {
  if (standing === undefined) return undefined;
  const { kind, term } = standing;
  return { kind: kind === "suspect" || kind === "restored" ? kind : "standing", term, last };
}

/** Returns a key made of the candidate's table and the node that it fetches from. */
function sourceOf({ log, fetch }: Candidate): string {
  return `${log.table}/${fetch?.other.node}`;
}

function isSameRequest(a: CandidacyRequest, b: CandidacyRequest): boolean {
  if (a.log !== b.log || a.needsAll !== b.needsAll || a.wanted.replica !== b.wanted.replica) return false;
  if (minInSyncOf(a.wanted) !== minInSyncOf(b.wanted) || a.wanted.isSetMember !== b.wanted.isSetMember) return false;
  // Compare the terms only if a manager assigned them. With `needsAll`, the candidate chooses its own term.
  if (!a.needsAll && a.wanted.term !== b.wanted.term) return false;
  const isMember = new Map(a.wanted.others.map(({ id, isSetMember = false }) => [id, isSetMember]));
  const { others } = b.wanted;
  return (
    isMember.size === others.length && others.every(({ id, isSetMember = false }) => isMember.get(id) === isSetMember)
  );
}

function hasMembersLog({ isSetMember, standing }: Other): boolean {
  return isSetMember && (standing?.last.index ?? 0) > 0;
}

function minInSyncOf({ acceptsLoss, minInSyncReplicas }: WantedReplica): number {
  return acceptsLoss ? 0 : minInSyncReplicas;
}
