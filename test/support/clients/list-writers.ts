/**
 * The load that looks for lost writes. Each writer appends 1, 2, 3 … to lists of its own: what a list holds at the end
 * says which appends took effect, in which order, and whether one did twice.
 * An append is acknowledged (it must be there), refused (it must not) or of unknown outcome (either).
 * It also runs in pods, so client-pod.ts must list each file that it imports.
 */

import { isDeepStrictEqual } from "node:util";
import { Redis } from "ioredis";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { waitFor } from "../wait-for.ts";
import { findWrongSwings, swingCommand } from "./swinging-values.ts";

const clock = new SystemClock();
/** Appends in one pipeline, each to the next list. */
const PIPELINE = 8;
const RETRY_MS = 20;
/** What a node's error says whose command may have taken effect. */
const UNKNOWN_OUTCOME = /outcome unknown/;
/** What the client says when it did not even send. */
const UNSENT = /Stream isn't writeable/;

export interface ListPlace {
  /** Absent: loopback. */
  readonly host?: string;
  readonly port: number;
  /** Absent: the default table. */
  readonly table?: string;
  /** Absent: the table has none. */
  readonly password?: string;
}

export interface ListWriterOptions extends ListPlace {
  /** Unique: keys begin with it. */
  readonly name: string;
  /** 24 by default. */
  readonly listCount?: number;
  /** Hash tags of the keys, used in turn: so that a test chooses the slots. */
  readonly tags?: readonly string[];
  /** Ends each value; large ones fill logs and disks sooner. */
  readonly padding?: string | (() => string);
  /** Between two pipelines, ms: so that a test leaves room for what it watches. */
  readonly pauseMs?: number;
  /** Writes as an application does: one append at a time, and after a failure to the same list. A pause is then a slot's outage. */
  readonly isSerial?: boolean;
  /** A connection that gives no answer for so long is replaced. */
  readonly timeoutMs?: number;
  /** Each append is a transaction that also changes a counter, a string, a hash, a second list and swinging values. Not with `tags`. */
  readonly hasShadows?: boolean;
}

interface ListState {
  readonly key: string;
  readonly acknowledged: number[];
  readonly refused: Set<number>;
  /** Appends that a serial writer gave up. They may still be in flight, so later ones may overtake them. */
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
  /** How often its connection has ended, or could not be made. */
  disconnectCount = 0;
  connectCount = 0;
  /** Error texts of all appends that failed, with how often each came. */
  readonly failures = new Map<string, number>();
  /** Error texts of refused appends, with how often each came. */
  readonly refusals = new Map<string, number>();
  /** The texts of all errors that came from a node, and not from a connection that ended. */
  readonly errorReplies = new Set<string>();
  /** Longest time without an acknowledged append, ms; a figure to report, never to assert. */
  longestPauseMs = 0;
  /** The list and the time at which that pause ended, for whoever looks for its cause in the logs. */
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

  /** Sends nothing more; resolves when all is answered. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#running = undefined;
  }

  close(): void {
    this.#isStopped = true;
    this.#redis.disconnect();
  }

  /** Resolves once so many more appends were acknowledged. */
  async advanced(count: number, timeoutMs = 60_000): Promise<void> {
    const wanted = this.acknowledgedCount + count;
    await waitFor(() => this.acknowledgedCount >= wanted, {
      timeoutMs,
      what: `${count} acknowledged appends of ${this.#options.name}; refused: ${JSON.stringify([...this.refusals])}`,
    });
  }

  /** `findFaults` at a node of the writer's table. */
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

  /** Whether it was acknowledged. */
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

/** The shadows follow from the list alone, unless a transaction took effect in part. */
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
 * What is wrong with a writer's lists as a node shows them; empty: nothing.
 * @param setAside commands of lost-writes files. An acknowledged append that is among them may be missing.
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
    // A few lists may be large, and many lists need a pipeline.
    const listsPerRead = Math.ceil(ledger.size / 32);
    for (const lists = [...ledger.values()]; lists.length > 0; )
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
