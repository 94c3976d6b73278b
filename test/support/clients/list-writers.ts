/**
 * A write load that detects lost writes. Each writer appends increasing numbers to its own lists.
 * The final contents of a list show which appends took effect, in which order, and whether any took effect twice.
 * An acknowledged append must be in its list, and a refused append must not. An append with an unknown outcome may be either.
 * This file also runs in Kubernetes pods, so client-pod.ts must list each file that it imports.
 */

import { isDeepStrictEqual } from "node:util";
import { Redis } from "ioredis";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { waitFor } from "../wait-for.ts";
import { findWrongSwings, swingCommand } from "./swinging-values.ts";

const clock = new SystemClock();
/** The number of appends in one pipeline. Consecutive appends go to consecutive lists. */
const PIPELINE = 8;
const RETRY_MS = 20;
/** Matches a node's error reply to a command that may still have taken effect. */
const UNKNOWN_OUTCOME = /outcome unknown/;
/** Matches the error that ioredis throws when it has not sent the command at all. */
const UNSENT = /Stream isn't writeable/;

export interface ListPlace {
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  readonly port: number;
  /** The table to log in to. If absent, the client uses the default table. */
  readonly table?: string;
  /** Absent if the table has no password. */
  readonly password?: string;
}

export interface ListWriterOptions extends ListPlace {
  /** The prefix of the writer's keys. Each writer needs a different name. */
  readonly name: string;
  /** The number of lists to append to. Defaults to 24. */
  readonly listCount?: number;
  /** Hash tags for the keys, assigned to the lists round-robin. A test sets them to choose the slots that are written. */
  readonly tags?: readonly string[];
  /** A suffix for each value. Long padding fills logs and disks sooner. */
  readonly padding?: string | (() => string);
  /** The delay between two pipelines. A test sets it so that the load does not starve the activity under test. */
  readonly pauseMs?: number;
  /**
   * Whether to write like a simple application: one append at a time, staying on the same list until an append succeeds.
   * In this mode, `longestPauseMs` measures how long a slot was unavailable.
   */
  readonly isSerial?: boolean;
  /** The timeout for connecting and for each command. After a timeout, the writer reconnects. */
  readonly timeoutMs?: number;
  /**
   * Whether each append is a transaction that also updates the list's shadows. These are keys whose values can be computed from
   * the list: a counter, a string, a hash, a second list and the keys of swinging-values.ts. Cannot be combined with `tags`.
   */
  readonly hasShadows?: boolean;
}

interface ListState {
  readonly key: string;
  readonly acknowledged: number[];
  readonly refused: Set<number>;
  /** A serial writer's appends with an unknown outcome. Such an append may still be in flight, so a later one may overtake it. */
  readonly abandoned: Set<number>;
  readonly hasShadows: boolean;
}

/**
 * A writer's record of which appends were acknowledged, refused or abandoned.
 * It is plain data, which can be cloned and serialized.
 */
export type Ledger = ReadonlyMap<number, ListState>;

export class ListWriter {
  readonly #options: ListWriterOptions;
  readonly #lists = new Map<number, ListState>();
  readonly #redis: Redis;
  #next = 0;
  #isStopped = false;
  #running: Promise<void> | undefined;
  #lastAnswerMs = 0;
  acknowledgedCount = 0;
  unknownCount = 0;
  /** How often the writer's connection has closed, or a connection attempt has failed. */
  disconnectCount = 0;
  connectCount = 0;
  /** The number of failed appends by error message, including those with an unknown outcome. */
  readonly failures = new Map<string, number>();
  /** The number of refused appends by error message. A refused append has certainly not taken effect. */
  readonly refusals = new Map<string, number>();
  /** The messages of all error replies from nodes. Connection errors are not included. */
  readonly errorReplies = new Set<string>();
  /** The longest time without an acknowledged append. Tests should report this figure, but never assert on it. */
  longestPauseMs = 0;
  /** The key and time of the append that ended the longest pause. Helps to find the cause of the pause in the logs. */
  longestPauseEnd = "";

  constructor(options: ListWriterOptions) {
    this.#options = options;
    const { isSerial, timeoutMs } = options;
    this.#redis = new Redis({
      ...connectionTo(options),
      ...(timeoutMs !== undefined && { commandTimeout: timeoutMs, connectTimeout: timeoutMs }),
      autoResendUnfulfilledCommands: false,
      enableOfflineQueue: false,
      enableReadyCheck: !isSerial,
      maxRetriesPerRequest: 0,
      retryStrategy: () => (isSerial ? 50 : RETRY_MS),
    });
    this.#redis.on("error", () => undefined).on("close", () => this.disconnectCount++);
    this.#redis.on("ready", () => this.connectCount++);
  }

  get ledger(): Ledger {
    return this.#lists;
  }

  start(): void {
    this.#isStopped = false;
    this.#running ??= this.#run();
  }

  /** Stops sending, and resolves when every append in flight has been answered or has failed. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#running = undefined;
  }

  close(): void {
    this.#isStopped = true;
    this.#redis.disconnect();
  }

  /** Resolves once `count` more appends have been acknowledged. */
  async advanced(count: number, timeoutMs = 60_000): Promise<void> {
    const wanted = this.acknowledgedCount + count;
    await waitFor(() => this.acknowledgedCount >= wanted, {
      timeoutMs,
      what: `${count} acknowledged appends of ${this.#options.name}; refused: ${JSON.stringify([...this.refusals])}`,
    });
  }

  /** Runs `findFaults` on this writer's lists, reading them from the node at `port`. */
  faults(port: number, setAside: readonly string[][] = []): Promise<string[]> {
    return findFaults(this.#lists, { ...this.#options, port }, setAside);
  }

  #listAt(position: number): ListState {
    const { name, tags, listCount = 24, hasShadows = false } = this.#options;
    return this.#lists.getOrInsertComputed(position % listCount, (i) => ({
      key: tags ? `${name}:${i}:{${tags[i % tags.length]}}` : `${name}:${i}`,
      acknowledged: [],
      refused: new Set(),
      abandoned: new Set(),
      hasShadows,
    }));
  }

  async #run(): Promise<void> {
    const { isSerial, pauseMs } = this.#options;
    const isReady = () => this.#redis.status === "ready" || this.#isStopped || (isSerial && this.connectCount > 0);
    if (isSerial) await waitFor(isReady, { timeoutMs: 60_000, what: "a first connection" });
    this.#lastAnswerMs = performance.now();
    while (!this.#isStopped) {
      await waitFor(isReady, { timeoutMs: 60_000, what: "a connection" });
      const sent: Promise<boolean>[] = [];
      for (let i = 0; i < (isSerial ? 1 : PIPELINE) && !this.#isStopped; i++) {
        const n = ++this.#next;
        sent.push(this.#append(this.#listAt(isSerial ? this.acknowledgedCount : n), n));
      }
      const hasFailed = (await Promise.all(sent)).includes(false);
      if (isSerial && hasFailed) await delay(clock, RETRY_MS);
      else if (pauseMs !== undefined) await delay(clock, pauseMs);
    }
    this.#endPause("the stop");
  }

  #endPause(what: string): void {
    const nowMs = performance.now();
    if (nowMs - this.#lastAnswerMs > this.longestPauseMs) {
      this.longestPauseMs = nowMs - this.#lastAnswerMs;
      this.longestPauseEnd = `${what} at ${new Date().toISOString()}`;
    }
    this.#lastAnswerMs = nowMs;
  }

  /** Appends `n` to the list, records the outcome, and returns whether the append was acknowledged. */
  async #append(list: ListState, n: number): Promise<boolean> {
    const { padding = "" } = this.#options;
    const value = `${n}${typeof padding === "string" ? padding : padding()}`;
    try {
      if (list.hasShadows) await appendWithShadows(this.#redis, list.key, value);
      else await this.#redis.rpush(list.key, value);
    } catch (error) {
      this.#noteFailure(list, n, error as Error);
      return false;
    }
    list.acknowledged.push(n);
    this.acknowledgedCount++;
    this.#endPause(list.key);
    return true;
  }

  #noteFailure(list: ListState, n: number, { name, message }: Error): void {
    const isReply = name === "ReplyError";
    if (isReply) this.errorReplies.add(message);
    else if (/timed out/.test(message)) this.#redis.disconnect(!this.#isStopped);
    this.failures.set(message, (this.failures.get(message) ?? 0) + 1);
    if (isReply ? UNKNOWN_OUTCOME.test(message) : !UNSENT.test(message)) {
      this.unknownCount++;
      if (this.#options.isSerial) list.abandoned.add(n);
      return;
    }
    list.refused.add(n);
    this.refusals.set(message, (this.refusals.get(message) ?? 0) + 1);
  }
}

function connectionTo({ host = "127.0.0.1", port, table, password = "" }: ListPlace) {
  return { host, port, ...(table !== undefined && { username: table, password }) };
}

const numberOf = (value = "") => Number.parseInt(value, 10);
const fieldOf = (value: string) => `f${numberOf(value) % 50}`;
const textOf = (value: string) => value.padEnd(numberOf(value) % 300, "v");
const emptiesRecent = (value: string) => numberOf(value) % 7 === 0;

async function appendWithShadows(redis: Redis, key: string, value: string): Promise<void> {
  const multi = redis.multi().rpush(key, value).incr(`{${key}}count`).set(`{${key}}last`, textOf(value));
  multi.hset(`{${key}}fields`, fieldOf(value), value);
  multi.call(...swingCommand(key, `{${key}}`));
  if (emptiesRecent(value)) multi.del(`{${key}}recent`);
  else multi.rpush(`{${key}}recent`, value);
  for (const [error] of (await multi.exec()) ?? [[new Error("EXEC returned nil")]]) if (error) throw error;
}

/**
 * Compares the keys that `appendWithShadows` updates with the values that the list implies.
 * A mismatch means that a transaction was applied only in part.
 */
async function compareShadows(redis: Redis, key: string, values: readonly string[]): Promise<string[]> {
  const last = values.at(-1);
  const wanted = [
    last === undefined ? [null, null] : [`${values.length}`, textOf(last)],
    Object.fromEntries(values.map((value) => [fieldOf(value), value])),
    values.slice(values.findLastIndex(emptiesRecent) + 1),
  ];
  const found = await Promise.all([
    redis.mget(`{${key}}count`, `{${key}}last`),
    redis.hgetall(`{${key}}fields`),
    redis.lrange(`{${key}}recent`, 0, -1),
  ]);
  if (!isDeepStrictEqual(found, wanted)) return [`${key}: its shadows do not match it: ${JSON.stringify(found)}`];
  const wrong = await findWrongSwings((name, ...words) => redis.call(name, words), `{${key}}`, values.length);
  return wrong.map((shadow) => `${key}: its shadow ${shadow} does not match it`);
}

/**
 * Reads a writer's lists from the node at `place`, and returns a message for each way in which they contradict the ledger.
 * @param setAside the commands in the nodes' lost-writes files. An acknowledged append may be missing if it is among them.
 */
export async function findFaults(ledger: Ledger, place: ListPlace, setAside: readonly string[][] = []) {
  const reader = new Redis(connectionTo(place));
  const read = async (list: ListState) => {
    const values = await reader.lrange(list.key, 0, -1);
    const excused = setAside.filter(([, key]) => key === list.key).map(([, , value]) => numberOf(value));
    const torn = list.hasShadows ? await compareShadows(reader, list.key, values) : [];
    return [...compare(list, values.map(numberOf), excused), ...torn];
  };
  try {
    const faults: string[] = [];
    // Read in at most 32 batches: one list at a time if there are few, since they may be large, and pipelined if there are many.
    const listsPerRead = Math.ceil(ledger.size / 32);
    for (const lists = [...ledger.values()]; lists.length > 0;)
      faults.push(...(await Promise.all(lists.splice(0, listsPerRead).map(read))).flat());
    return faults;
  } finally {
    reader.disconnect();
  }
}

function compare(
  { key, acknowledged, refused, abandoned }: ListState,
  values: readonly number[],
  excused: readonly number[],
): string[] {
  const faults: string[] = [];
  const ordered = values.filter((n) => !abandoned.has(n));
  for (let i = 1; i < ordered.length; i++) {
    const [before, after] = [ordered[i - 1] as number, ordered[i] as number];
    if (after < before) faults.push(`${key}: ${after} comes behind ${before}`);
  }
  const doubledCount = values.length - new Set(values).size;
  if (doubledCount > 0) faults.push(`${key}: ${doubledCount} appends are doubled`);
  const found = new Set([...values, ...excused]);
  const lost = acknowledged.filter((n) => !found.has(n));
  if (lost.length > 0) faults.push(`${key}: ${lost.length} acknowledged appends are lost, ${lost[0]} first`);
  const undead = values.filter((n) => refused.has(n));
  if (undead.length > 0) faults.push(`${key}: ${undead.length} refused appends took effect, ${undead[0]} first`);
  return faults;
}
