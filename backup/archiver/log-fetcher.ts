/**
 * Polls the leaders of one table for new log entries.
 * After a failover, it finds the new leader by asking each replica in turn, so it works without a manager.
 * It leaves a gap in a slot's archived log only if no replica has the next entries.
 * If a replica that a move is removing does not answer, it waits up to LEAVING_MS for it first.
 */

import { messageOf } from "../../node/base/errors.ts";
import { listSome } from "../../node/base/text/list-some.ts";
import type { BackupProblem } from "../../node/meta/api/backup-api.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import { MAX_ARCHIVE_SLOTS, type SlotAnswer } from "../../node/wire/replication/archive.ts";
import type { LogPosition } from "../../node/wire/replication/binlog-sync.ts";
import { LagTrend } from "./core/lag-trend.ts";
import { nameOfNode, nodesOfSlot, problem, type TableContext } from "./table-context.ts";

/** The poll interval of an idle slot. A slot that was written within ACTIVE_MS is polled in every round. */
const IDLE_POLL_MS = 1000;
const ACTIVE_MS = 10_000;
/** A slot counts as late after this long without an answer from its leader. A failover takes less time. */
const UNANSWERED_MS = 15_000;
/**
 * Failed requests are reported only after they have kept failing for this long.
 * A single failure may only mean that this process was paused while the request was in flight.
 */
const FAILING_MS = 5000;
/** How long a replica that a move is removing may be unreachable, if no other has the next entries. That allows for a restart. */
const LEAVING_MS = 5 * 60 * 1000;

/**
 * The next request for a slot. If the leader cannot continue the archived log, the fetcher tries these steps in order.
 * - `next`: ask the leader for the entries after the last fetched one.
 * - `rewind`: offer it earlier positions too, because a failover may have undone the last entries.
 * - `followers`: ask each follower, because a leader that was filled from a snapshot lacks older entries.
 * - `restart`: accept a gap, and continue from the end of the leader's log.
 */
type Step = "next" | "rewind" | "followers" | "restart";

/** A leader that has continued the archived log. It has all entries after `fromIndex`. */
interface LogSource {
  readonly node: NodeId;
  readonly fromIndex: number;
}

interface Poll {
  readonly slot: number;
  step: Step;
  /**
   * Counts the refused requests since the slot's leader last answered.
   * The count rotates the search for the leader through the replicas.
   */
  refusals: number;
  leader: NodeId | undefined;
  /** The last node that answered as the slot's leader. Unlike `leader`, it is not cleared when a request fails. */
  lastLeader: NodeId | undefined;
  /** Undefined unless the slot's leader has answered the last request to it with its log. */
  source: LogSource | undefined;
  followers: NodeId[];
  /** These three are monotonic times. `answeredMs` is the send time of the last request that the leader answered. */
  dueMs: number;
  answeredMs: number;
  writtenMs: number;
  failure: string;
  /** The monotonic time of the first failure since the last answer. */
  failedMs: number;
}

export class LogFetcher {
  readonly #context: TableContext;
  readonly #polls: Poll[];
  readonly #startedMs: number;
  readonly #trend = new LagTrend();

  constructor(context: TableContext) {
    this.#context = context;
    this.#startedMs = context.clock.monotonicMs();
    const never = Number.NEGATIVE_INFINITY;
    this.#polls = context.log.chains.map((chain, slot) => ({
      slot,
      step: chain === undefined ? "restart" : "next",
      refusals: 0,
      leader: undefined,
      lastLeader: undefined,
      source: undefined,
      followers: [],
      dueMs: never,
      answeredMs: never,
      writtenMs: never,
      failure: "",
      failedMs: never,
    }));
  }

  get problem(): BackupProblem | undefined {
    const { clock, backlog, store } = this.#context;
    const lateMs = clock.monotonicMs() - UNANSWERED_MS;
    const late = this.#startedMs < lateMs ? this.#polls.filter(({ answeredMs }) => answeredMs < lateMs) : [];
    const { isFallingBehind } = this.#trend;
    if (late.length === 0 && !isFallingBehind) return undefined;
    if (backlog.sizeBytes >= backlog.limitBytes) {
      return problem("StoreSlow", `${store.label} takes the log more slowly than clients write it; check the store`);
    }
    const failed = late.find(({ failure, failedMs }) => failure !== "" && clock.monotonicMs() - failedMs >= FAILING_MS);
    if (failed === undefined) {
      // Do not report slots that are overdue but have had no failed request.
      // That also happens after a pause of this process or the store, and the next rounds catch up.
      if (!isFallingBehind) return undefined;
      return problem("FallingBehind", "clients write faster than the archiver reads the log; give it more CPU");
    }
    const slots = `slot ${listSome([failed.slot], { count: late.length })}`;
    return problem("LeaderUnreachable", `no leader sends the log of ${slots} (${failed.failure}); see 'pika status'`);
  }

  /** Whether every slot's leader has answered a request that was made after this monotonic time. */
  hasHeardAllSince(timeMs: number): boolean {
    return this.#polls.every(({ answeredMs }) => answeredMs > timeMs);
  }

  /** The last node that answered as the slot's leader, and the monotonic time at which it was asked. */
  findLastLeader(slot: number): { readonly node: NodeId; readonly answeredMs: number } | undefined {
    const { lastLeader, answeredMs } = this.#polls[slot] as Poll;
    return lastLeader && { node: lastLeader, answeredMs };
  }

  findSource(slot: number): LogSource | undefined {
    return this.#polls[slot]?.source;
  }

  /** Makes the next round poll all slots. */
  pollAllNow(): void {
    for (const poll of this.#polls) poll.dueMs = Number.NEGATIVE_INFINITY;
  }

  /** Polls each slot that is due. Returns true if the next round should start at once. */
  async round(signal: AbortSignal): Promise<boolean> {
    const nowMs = this.#context.clock.monotonicMs();
    // Poll the least recently answered slots first. A round stops early when the upload backlog is full, which could starve them.
    const due = this.#polls.filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => compare(a.answeredMs, b.answeredMs));
    const asked = [false, true].flatMap((acceptsFollower) => {
      const polls = due.filter(({ step }) => (step === "followers") === acceptsFollower);
      const byNode = Map.groupBy(polls, (poll) => this.#nodeFor(poll));
      return [...byNode].map(([node, group]) => node !== undefined && this.#ask(node, group, signal));
    });
    const hasMore = (await Promise.all(asked)).includes(true);
    signal.throwIfAborted();
    // Each slot is compared with its own leader's time, since the leaders' clocks and last answers differ.
    const lagMs = this.#context.log.most(({ nowMs, timeMs }) => (timeMs === 0 ? 0 : nowMs - timeMs));
    this.#trend.note(nowMs, lagMs);
    return hasMore;
  }

  #nodeFor(poll: Poll): NodeId | undefined {
    if (poll.step === "followers") return poll.followers[0];
    if (poll.leader !== undefined) return poll.leader;
    const nodes = nodesOfSlot(this.#context, poll.slot);
    return nodes[poll.refusals % nodes.length];
  }

  async #ask(node: NodeId, polls: readonly Poll[], signal: AbortSignal): Promise<boolean> {
    const { links, wireTable, backlog, clock } = this.#context;
    const acceptsFollower = polls[0]?.step === "followers";
    let hasMore = false;
    // Size each request by how many slots the last reply covered.
    // With many entries to send, a node answers only the first few slots of a request,
    // and asking for all of them each time would be wasteful.
    let count = MAX_ARCHIVE_SLOTS;
    for (let at = 0; at < polls.length && backlog.sizeBytes < backlog.limitBytes;) {
      const batch = polls.slice(at, at + count);
      const slots = batch.map((poll) => ({ slot: poll.slot, known: this.#knownOf(poll) }));
      const askedMs = clock.monotonicMs();
      try {
        const answers = (await links.fetch(node, { ...wireTable, acceptsFollower, slots }, signal)).slots;
        for (const answer of answers.slice(0, batch.length)) {
          hasMore = this.#take(polls[at] as Poll, answer, { node, askedMs }) || hasMore;
          at++;
        }
        count = Math.min(MAX_ARCHIVE_SLOTS, 4 * answers.length);
      } catch (error) {
        if (!signal.aborted) for (const poll of polls.slice(at)) this.#noteRefusal(poll, node, messageOf(error));
        break;
      }
    }
    return hasMore;
  }

  #knownOf({ slot, step }: Poll): readonly LogPosition[] {
    const chain = this.#context.log.chains[slot];
    if (chain === undefined || step === "restart") return [];
    return step === "rewind" ? chain.known : [chain.position];
  }

  /** Handles the answer for one slot. Returns true if the slot should be polled again at once. */
  #take(poll: Poll, answer: SlotAnswer, { node, askedMs }: { node: NodeId; askedMs: number }): boolean {
    const { state, entries } = answer;
    const { step, slot } = poll;
    if (state === "refused") {
      this.#noteRefusal(poll, node, step === "followers" ? "its replica is not ready" : "it does not lead the slot");
      return step === "followers" && poll.step !== "next";
    }
    if (step === "followers" && entries.length === 0) {
      skipFollower(poll);
      return true;
    }
    if (state === "unknown") {
      poll.leader = node;
      poll.source = undefined;
      // Ask a replica that a move is removing last, because the search waits for it.
      const others = nodesOfSlot(this.#context, slot).filter((other) => other !== node);
      poll.followers = others.toSorted((a, b) => Number(this.#isLeaving(slot, a)) - Number(this.#isLeaving(slot, b)));
      poll.step = step === "next" ? "rewind" : poll.followers.length > 0 ? "followers" : "restart";
      return true;
    }
    this.#append(poll, answer);
    poll.failure = "";
    if (step !== "followers") {
      Object.assign(poll, { leader: node, lastLeader: node, answeredMs: askedMs, refusals: 0 });
      if (poll.source?.node !== node) poll.source = { node, fromIndex: answer.from.index };
    }
    if (entries.length > 0 || state === "more") poll.writtenMs = askedMs;
    poll.dueMs = askedMs + (askedMs - poll.writtenMs < ACTIVE_MS ? 0 : IDLE_POLL_MS);
    poll.step = "next";
    return state === "more" && entries.length > 0;
  }

  #append({ slot, step }: Poll, answer: SlotAnswer): void {
    const { log, backlog, logger, table } = this.#context;
    const index = log.chains[slot]?.position.index;
    const fields = { table: table.name, slot, archivedIndex: index, index: answer.from.index };
    if (step === "restart") {
      if (index !== undefined) logger.warn(fields, "no replica has the log that the archive lacks; copying the slot");
      log.restart(slot, answer.from);
    } else if (answer.from.index !== index) {
      logger.warn(fields, "a failover voided archived entries; continuing with the new leader's log");
    }
    const before = log.pendingBytes;
    try {
      log.append(slot, answer);
    } finally {
      backlog.sizeBytes += log.pendingBytes - before;
    }
  }

  /** Whether a move is removing the slot's replica on this node. */
  #isLeaving(slot: number, node: NodeId): boolean {
    const { topology, table } = this.#context;
    const { replicas = [], move } = topology().assignments.get(table.id)?.[slot] ?? {};
    return replicas.some((replica) => replica.node === node && replica.id === move?.from);
  }

  #noteRefusal(poll: Poll, node: NodeId, why: string): void {
    const nowMs = this.#context.clock.monotonicMs();
    const isOverdue = poll.failure !== "" && nowMs - poll.failedMs >= LEAVING_MS;
    if (poll.step === "followers" && (isOverdue || !this.#isLeaving(poll.slot, node))) {
      skipFollower(poll);
      return;
    }
    poll.source = undefined;
    if (poll.failure === "") poll.failedMs = nowMs;
    // Prefer the error of the node that the topology names as leader, because it is the most useful.
    if (poll.failure === "" || node === nodesOfSlot(this.#context, poll.slot)[0]) {
      poll.failure = `${nameOfNode(this.#context, node)}: ${why}`;
    }
    if (poll.leader === undefined) poll.refusals++;
    poll.leader = undefined;
    // Ask the next node for the entries after the archived position again. A new leader may have entries that this node lacked.
    if (this.#context.log.chains[poll.slot] !== undefined) poll.step = "next";
  }
}

function skipFollower(poll: Poll): void {
  poll.followers.shift();
  if (poll.followers.length === 0) poll.step = "restart";
}

function compare(a: number, b: number): number {
  return a === b ? 0 : a < b ? -1 : 1;
}
