/**
 * A client's load, run inside a pod (client-pod.ts brings it there with ioredis): plain writes through one address, each
 * tried again until it is acknowledged, as an application would.
 *
 *   node pod-load.ts load '{"host":…,"port":…,"run":"r1","writers":8,"restMs":0,"seconds":60}'   until /work/stop-r1 exists
 *   node pod-load.ts check '{"host":…,"port":…,"run":"r1","counts":[…]}'               reads back what was acknowledged
 *
 * Each prints one line of JSON: LoadReport or CheckReport. Key n of writer w in run r is `r:w:n`. Each try appends a mark
 * of its own to it, so a command that the cluster executed twice differs from one that the client sent again.
 * A connection that gives no answer for two seconds is given up and made anew.
 */

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { setTimeout as pass } from "node:timers/promises";
import { Redis, ReplyError } from "ioredis";

export interface LoadOptions {
  readonly host: string;
  readonly port: number;
  readonly run: string;
  readonly writers: number;
  /** Each writer rests so long after a write. */
  readonly restMs: number;
  /** Random characters in each value, to fill disks. Absent: none. */
  readonly paddingBytes?: number;
  /** It stops by itself after this. */
  readonly seconds: number;
}

export interface LoadReport {
  /** Acknowledged writes of each writer: keys 0 … count - 1 are there. */
  readonly counts: readonly number[];
  readonly operations: number;
  /** How often a try failed, by what the client was told. */
  readonly errors: Readonly<Record<string, number>>;
  /** Those of `errors` that a node sent. */
  readonly errorReplies: Readonly<Record<string, number>>;
  readonly reconnects: number;
  /** The longest time in which no write of any writer was acknowledged. */
  readonly longestPauseMs: number;
  /** The longest time from the first try of one write to its acknowledgement. */
  readonly longestWaitMs: number;
  /** Which write that was, when it began, and what its tries met: for whoever looks for the cause in the logs. */
  readonly longestWait: string;
  readonly seconds: number;
}

export interface CheckReport {
  readonly checked: number;
  /** The first of those that are not there, or not as written. */
  readonly missing: readonly string[];
  readonly missingCount: number;
  /** Keys to which one try was applied twice. */
  readonly doubledCount: number;
}

const NO_ANSWER_MS = 2000;
const RETRY_MS = 20;
const MGET_KEYS = 500;

const keyOf = (run: string, writer: number, index: number): string => `${run}:${writer}:${index}`;

function padding({ paddingBytes = 0 }: LoadOptions): string {
  return randomBytes(Math.floor((paddingBytes * 3) / 4)).toString("base64");
}

function connect({ host, port }: { readonly host: string; readonly port: number }): Redis {
  const redis = new Redis(port, host, {
    commandTimeout: NO_ANSWER_MS,
    connectTimeout: NO_ANSWER_MS,
    enableOfflineQueue: false,
    autoResendUnfulfilledCommands: false,
    enableReadyCheck: false,
    maxRetriesPerRequest: 0,
    retryStrategy: () => 50,
  });
  redis.on("error", () => undefined);
  return redis;
}

/** The same kind for the same trouble, whatever names and numbers are in its text. */
function kindOf(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  if (/isn't writeable|Connection is closed|MaxRetries|max retries/i.test(text)) return "not connected";
  if (/timed out/i.test(text)) return "no answer";
  const code = (error as { readonly code?: string }).code;
  return code ?? text.replaceAll(/\d+/g, "n").slice(0, 60);
}

async function load(options: LoadOptions): Promise<LoadReport> {
  const startMs = performance.now();
  const endMs = startMs + options.seconds * 1000;
  const errors: Record<string, number> = {};
  const errorReplies: Record<string, number> = {};
  let reconnects = 0;
  let lastAckMs = startMs;
  let longestPauseMs = 0;
  let longestWaitMs = 0;
  let longestWait = "";
  const noteWait = (key: string, sinceMs: number, met: ReadonlySet<string>): void => {
    if (performance.now() - sinceMs <= longestWaitMs) return;
    longestWaitMs = performance.now() - sinceMs;
    const since = new Date(performance.timeOrigin + sinceMs).toISOString();
    longestWait = `${key} from ${since} on, ${met.size === 0 ? "in one try" : `after: ${[...met].join(", ")}`}`;
  };
  let isOver = false;
  const watch = setInterval(() => {
    isOver = performance.now() > endMs || existsSync(`/work/stop-${options.run}`);
  }, 100);
  const write = async (writer: number): Promise<number> => {
    const redis = connect(options);
    await new Promise((resolve) => redis.once("ready", resolve));
    redis.on("ready", () => reconnects++);
    let count = 0;
    let tries = 0;
    let sinceMs = performance.now();
    const met = new Set<string>();
    while (!isOver) {
      const key = keyOf(options.run, writer, count);
      try {
        await redis.append(key, `${key}#${tries++}${padding(options)} `);
        const nowMs = performance.now();
        longestPauseMs = Math.max(longestPauseMs, nowMs - lastAckMs);
        noteWait(key, sinceMs, met);
        met.clear();
        lastAckMs = nowMs;
        count++;
        if (options.restMs > 0) await pass(options.restMs);
        sinceMs = performance.now();
      } catch (error) {
        const kind = kindOf(error);
        met.add(kind);
        errors[kind] = (errors[kind] ?? 0) + 1;
        if (error instanceof ReplyError) errorReplies[kind] = (errorReplies[kind] ?? 0) + 1;
        if (kind === "no answer") redis.disconnect(true);
        await pass(RETRY_MS);
      }
    }
    // One that was waiting when the end came counts too.
    noteWait(keyOf(options.run, writer, count), sinceMs, met);
    redis.disconnect();
    return count;
  };
  const counts = await Promise.all(Array.from({ length: options.writers }, (_, writer) => write(writer)));
  clearInterval(watch);
  const nowMs = performance.now();
  return {
    counts,
    operations: counts.reduce((sum, count) => sum + count, 0),
    errors,
    errorReplies,
    reconnects,
    longestPauseMs: Math.max(longestPauseMs, nowMs - lastAckMs),
    longestWaitMs,
    longestWait,
    seconds: (nowMs - startMs) / 1000,
  };
}

async function check(options: LoadOptions & { readonly counts: readonly number[] }): Promise<CheckReport> {
  const redis = connect(options);
  const wanted = options.counts.flatMap((count, writer) =>
    Array.from({ length: count }, (_, index) => keyOf(options.run, writer, index)),
  );
  const missing: string[] = [];
  let doubledCount = 0;
  const endMs = performance.now() + options.seconds * 1000;
  for (let from = 0; from < wanted.length; from += MGET_KEYS) {
    const keys = wanted.slice(from, from + MGET_KEYS);
    const values = await persist(() => redis.mget(keys), endMs);
    for (const [i, key] of keys.entries()) {
      const marks = (values[i] ?? "").trimEnd().split(" ");
      if (!marks.every((mark) => mark.startsWith(`${key}#`))) missing.push(key);
      if (new Set(marks).size < marks.length) doubledCount++;
    }
  }
  redis.disconnect();
  return { checked: wanted.length, missing: missing.slice(0, 10), missingCount: missing.length, doubledCount };
}

async function persist<T>(ask: () => Promise<T>, endMs: number): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (performance.now() > endMs) throw error;
      await pass(RETRY_MS);
    }
  }
}

const [verb, text] = process.argv.slice(2);
const options = JSON.parse(text ?? "{}");
const report = verb === "check" ? await check(options) : await load(options);
process.stdout.write(`${JSON.stringify(report)}\n`);
