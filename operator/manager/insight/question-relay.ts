/**
 * Relays monitoring questions to the nodes, and caches their answers for a few seconds.
 * The nodes poll for questions only while somebody watches the cluster.
 *
 * Invariants
 * 1. Callers that ask the same question share one request to each node.
 * 2. No caller waits for a node that is down, or whose answer is already overdue.
 * 3. Soon after the last question, the relay drops all its state, and the nodes stop polling.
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

/**
 * Nodes poll the manager for monitoring questions only while somebody is watching.
 * They keep polling for this long after the last question.
 */
export const WATCH_MS = 10_000;
/** An answer expires at this age. A question that has been unanswered this long is sent again. */
const STALE_MS = 4000;
/**
 * How long a caller waits for a node's first answer. The wait is long because the node starts to poll for questions only after
 * its next heartbeat. It is still shorter than the timeout of the manager client.
 */
const FIRST_WAIT_MS = 2500;
const RECHECK_MS = 50;

/**
 * For each kind of question: how long an answer is served from the cache (`freshMs`),
 * and how long a caller waits for a newer answer (`waitMs`).
 */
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
  /** The deadline until which callers wait for the answer. */
  readonly dueMs: number;
  isSent: boolean;
}

/** The state of one question to one node: the request in flight, and the last answer. */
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
  /** The active questions, least recently asked first. */
  readonly #topics = new Map<string, Topic>();
  /** For each node, the controller that ends its current long poll. */
  readonly #polls = new Map<NodeId, AbortController>();
  #answered = new AbortController();
  #nextId: number;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    // Derive ids from the clock, so that a late answer to an earlier manager cannot match a question of this manager.
    this.#nextId = Math.floor(clock.wallMs()) * 1000;
  }

  /**
   * Whether nodes should poll for monitoring questions, because one was asked within the last WATCH_MS.
   * It is read for every heartbeat. As a side effect, it drops older questions.
   */
  get isWatched(): boolean {
    for (const [name, { askedMs }] of this.#topics) {
      if (this.#clock.monotonicMs() - askedMs < WATCH_MS) break;
      this.#topics.delete(name);
    }
    return this.#topics.size > 0 && !this.#isClosed;
  }

  /**
   * Asks the nodes, and returns their recent answers. Undefined if too many other questions are in flight.
   * @param listNodes lists the nodes that can answer. It is called repeatedly during the wait.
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

  /** Returns a new id that is unique within this relay. */
  drawId(): number {
    return this.#nextId++;
  }

  /**
   * Serves a node's long poll. Returns the questions that it has not received yet,
   * and waits up to INSIGHT_POLL_MS if there are none.
   */
  async poll(node: NodeId, signal: AbortSignal): Promise<InsightPollReply> {
    const poll = new AbortController();
    this.#polls.get(node)?.abort("replaced");
    this.#polls.set(node, poll);
    if (this.isWatched && this.#findUnsent(node).length === 0)
      await delay(this.#clock, INSIGHT_POLL_MS, AbortSignal.any([signal, poll.signal])).catch(() => undefined);
    const isNewest = this.#polls.get(node) === poll;
    if (isNewest) this.#polls.delete(node);
    // Send no questions in reply to an abandoned poll, because the node would never read them.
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

  /** Ends all long polls, so that the nodes reconnect to the next leading manager. */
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

  /** Returns the question in flight to the node, and creates it if needed. Undefined if the cached answer is still fresh. */
  #open(topic: Topic, node: NodeId): OpenQuestion | undefined {
    const nowMs = this.#clock.monotonicMs();
    const { freshMs, waitMs } = TIMES[topic.question.kind];
    const exchange = topic.exchanges.getOrInsert(node, {});
    const ageMs = nowMs - (exchange.answer?.atMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs < freshMs) return undefined;
    if (exchange.open !== undefined && nowMs - exchange.open.askedMs < STALE_MS) return exchange.open;
    const timeoutMs = exchange.open !== undefined ? 0 : ageMs + waitMs + RECHECK_MS < STALE_MS ? waitMs : FIRST_WAIT_MS;
    exchange.open = { id: this.#nextId++, askedMs: nowMs, dueMs: nowMs + timeoutMs, isSent: false };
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
