/**
 * Passes questions to the nodes, which poll for them while the cluster is watched, and keeps their answers for a few seconds.
 *
 * Invariants
 * 1. A node has each question open at most once, however many callers ask it.
 * 2. No caller waits for a node that is down, or that is already late with this question.
 * 3. Soon after the last question it holds nothing, and the nodes stop polling.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import {
  type AnswerOf,
  INSIGHT_POLL_MS,
  type InsightAnswerRequest,
  type InsightPollReply,
  MAX_QUESTIONS,
  type NodeAnswer,
  type NodeQuestion,
} from "../../../node/meta/api/insight-relay.ts";
import type { NodeId } from "../../../node/meta/ids.ts";

/** The cluster counts as watched for so long after a question. */
export const WATCH_MS = 10_000;
/** An older answer is not shown. A question that is open for so long is asked again. */
const STALE_MS = 4000;
/** A node that does not poll yet needs a heartbeat first. It is below the timeout of the managers' client. */
const FIRST_WAIT_MS = 2500;
const RECHECK_MS = 50;

/** How long an answer is given out without asking again, and how long a caller waits for a newer one. */
const TIMES: Readonly<Record<NodeQuestion["kind"], { readonly freshMs: number; readonly waitMs: number }>> = {
  live: { freshMs: 500, waitMs: 200 },
  slots: { freshMs: 500, waitMs: 300 },
  slow: { freshMs: 500, waitMs: 300 },
  keys: { freshMs: 2000, waitMs: 1000 },
  sample: { freshMs: STALE_MS - FIRST_WAIT_MS, waitMs: FIRST_WAIT_MS },
  positions: { freshMs: 0, waitMs: FIRST_WAIT_MS },
};

interface OpenQuestion {
  readonly id: number;
  readonly askedMs: number;
  /** Callers wait for its answer until then. */
  readonly dueMs: number;
  isSent: boolean;
}

/** One question between this manager and one node. */
interface Exchange {
  open?: OpenQuestion | undefined;
  answer?: { readonly value: NodeAnswer; readonly atMs: number };
}

interface Topic {
  readonly question: NodeQuestion;
  readonly exchanges: Map<NodeId, Exchange>;
  askedMs: number;
  waitingCount: number;
}

export class QuestionRelay {
  readonly #clock: Clock;
  /** The one that was asked last comes last. */
  readonly #topics = new Map<string, Topic>();
  /** What ends the wait of each node's newest poll. */
  readonly #polls = new Map<NodeId, AbortController>();
  #answered = new AbortController();
  #nextId: number;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    // A late answer to an earlier manager must not fit a question of this one.
    this.#nextId = Math.floor(clock.wallMs()) * 1000;
  }

  /** Each heartbeat asks this, which also drops the questions that nobody repeats. */
  get isWatched(): boolean {
    for (const [name, { askedMs }] of this.#topics) {
      if (this.#clock.monotonicMs() - askedMs < WATCH_MS) break;
      this.#topics.delete(name);
    }
    return this.#topics.size > 0 && !this.#isClosed;
  }

  /**
   * The recent answers of the nodes. Undefined where too many other questions are being waited for.
   * @param listNodes those that can answer. It is called again while the caller waits.
   */
  async ask<Kind extends NodeQuestion["kind"]>(
    question: NodeQuestion & { readonly kind: Kind },
    listNodes: () => readonly NodeId[],
    signal: AbortSignal,
  ): Promise<Map<NodeId, AnswerOf<Kind>> | undefined> {
    const topic = this.#topicOf(question);
    if (topic === undefined) return undefined;
    let nodes = listNodes();
    const awaited = new Map(nodes.map((node) => [node, this.#open(topic, node)]));
    const isAwaited = (node: NodeId): boolean => {
      const open = awaited.get(node);
      return open !== undefined && topic.exchanges.get(node)?.open === open && this.#clock.monotonicMs() < open.dueMs;
    };
    topic.waitingCount++;
    let listedMs = this.#clock.monotonicMs();
    while (nodes.some(isAwaited) && !signal.aborted && !this.#isClosed) {
      await delay(this.#clock, RECHECK_MS, this.#answered.signal).catch(() => undefined);
      if (this.#clock.monotonicMs() - listedMs < RECHECK_MS) continue;
      listedMs = this.#clock.monotonicMs();
      nodes = listNodes();
    }
    topic.waitingCount--;
    const answers = new Map<NodeId, AnswerOf<Kind>>();
    for (const node of nodes) {
      const { answer } = topic.exchanges.get(node) ?? {};
      if (answer && this.#clock.monotonicMs() - answer.atMs < STALE_MS)
        answers.set(node, answer.value as AnswerOf<Kind>);
    }
    return answers;
  }

  /** A number that this relay has not used before. */
  drawId(): number {
    return this.#nextId++;
  }

  /** The questions that the node has not been sent yet. Waits a while where there are none. */
  async poll(node: NodeId, signal: AbortSignal): Promise<InsightPollReply> {
    const poll = new AbortController();
    this.#polls.get(node)?.abort("replaced");
    this.#polls.set(node, poll);
    if (this.isWatched && this.#findUnsent(node).length === 0)
      await delay(this.#clock, INSIGHT_POLL_MS, AbortSignal.any([signal, poll.signal])).catch(() => undefined);
    const isNewest = this.#polls.get(node) === poll;
    if (isNewest) this.#polls.delete(node);
    // Nobody reads the reply to a poll that the node has given up.
    const unsent = isNewest && !signal.aborted ? this.#findUnsent(node) : [];
    for (const { open } of unsent) open.isSent = true;
    const questions = unsent.map(({ open, question }) => ({ id: open.id, question }));
    return { isWatched: this.isWatched && !signal.aborted, questions };
  }

  noteAnswer({ nodeId, id, answer }: InsightAnswerRequest): void {
    for (const { question, exchanges } of this.#topics.values()) {
      const exchange = exchanges.get(nodeId);
      if (exchange?.open?.id !== id || answer.kind !== question.kind) continue;
      exchange.open = undefined;
      exchange.answer = { value: answer, atMs: this.#clock.monotonicMs() };
      this.#wakeCallers();
    }
  }

  /** Ends all polls, so that the nodes turn to the next leader. */
  close(): void {
    this.#isClosed = true;
    for (const poll of this.#polls.values()) poll.abort("closed");
    this.#wakeCallers();
  }

  #wakeCallers(): void {
    this.#answered.abort("answered");
    this.#answered = new AbortController();
  }

  #topicOf(question: NodeQuestion): Topic | undefined {
    const name = JSON.stringify(question);
    const topic = this.#topics.get(name) ?? { question, exchanges: new Map(), askedMs: 0, waitingCount: 0 };
    if (!this.#topics.delete(name) && this.#topics.size >= MAX_QUESTIONS) {
      const unused = this.#topics.entries().find(([, { waitingCount }]) => waitingCount === 0);
      if (unused === undefined) return undefined;
      this.#topics.delete(unused[0]);
    }
    topic.askedMs = this.#clock.monotonicMs();
    this.#topics.set(name, topic);
    return topic;
  }

  /** The node's open question; undefined where its last answer is fresh. */
  #open(topic: Topic, node: NodeId): OpenQuestion | undefined {
    const nowMs = this.#clock.monotonicMs();
    const { freshMs, waitMs } = TIMES[topic.question.kind];
    const exchange = topic.exchanges.getOrInsert(node, {});
    const ageMs = nowMs - (exchange.answer?.atMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs < freshMs) return undefined;
    if (exchange.open !== undefined && nowMs - exchange.open.askedMs < STALE_MS) return exchange.open;
    const patienceMs =
      exchange.open !== undefined ? 0 : ageMs + waitMs + RECHECK_MS < STALE_MS ? waitMs : FIRST_WAIT_MS;
    exchange.open = { id: this.#nextId++, askedMs: nowMs, dueMs: nowMs + patienceMs, isSent: false };
    this.#polls.get(node)?.abort("question");
    return exchange.open;
  }

  #findUnsent(node: NodeId): { readonly open: OpenQuestion; readonly question: NodeQuestion }[] {
    return [...this.#topics.values()].flatMap(({ question, exchanges }) => {
      const open = exchanges.get(node)?.open;
      return open === undefined || open.isSent ? [] : [{ open, question }];
    });
  }
}
