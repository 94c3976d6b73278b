/**
 * The entry point of the thread that serves a node's HTTP port (http-thread.ts).
 * It imports no npm package, because the thread loads its own copy of every import and keeps it in memory.
 */

import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { Activity } from "../base/activity.ts";
import { SystemClock } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import { AdminHttp, type AdminHttpOptions } from "../base/network/admin-http.ts";
import type { RunningCommand } from "../meta/reports/node-busy.ts";
import { BlockedCall } from "../storage/speed/blocked-call.ts";
import { createCounterReader } from "../storage/speed/device-counters.ts";
import { ActivityNames } from "./activity-names.ts";
import { VitalSigns } from "./vital-signs.ts";

export interface WorkerSetup {
  readonly options: AdminHttpOptions;
  readonly node: string;
  readonly directory: string | undefined;
  readonly memory: SharedArrayBuffer;
  readonly activityMemory: SharedArrayBuffer;
  readonly commandNames: readonly string[];
  readonly contentType: string;
}

/** The HTTP thread's first message to the main thread: its port, or why it cannot listen. Each later message is a `Question`. */
export type Listening = { readonly port: number } | { readonly fault: string };
export type Question = "metrics" | "unready";

export interface Answer {
  readonly question: Question;
  readonly text: string;
  readonly isFault: boolean;
}

/** A turn of this length counts as a hang. */
const HANGING_MS = 30_000;
/**
 * How long to wait for the main thread's answer. /readyz waits only briefly,
 * because it needs the answer only for its reason text.
 */
const PATIENCE_MS: Readonly<Record<Question, number>> = { metrics: HANGING_MS, unready: 500 };
const ISOLATED = "the node is cut off from its cluster: check its network";
const BUSY = "the node's event loop is blocked";
/**
 * The most HTTP requests that may wait for the main thread.
 * Without a limit, pipelined requests could fill this thread's small heap.
 */
const MAX_WAITING = 256;

const { options, node, directory, memory, activityMemory, commandNames, contentType } = workerData as WorkerSetup;
const parent = parentPort as MessagePort;
const clock = new SystemClock();
const signs = new VitalSigns(memory);
const activity = new Activity(activityMemory);
const names = new ActivityNames(commandNames);
const readCounters = directory === undefined ? () => undefined : createCounterReader(directory);
// The first call looks at the directory, which must not happen while its disk is stalled.
readCounters();
const blockedCall = new BlockedCall(readCounters);
/** The pending requests to the main thread, by kind. Concurrent HTTP requests of the same kind wait for the same answer. */
const asked = new Map<Question, PromiseWithResolvers<string>>();
let waitingCount = 0;

async function ask(question: Question): Promise<string> {
  if (waitingCount >= MAX_WAITING) throw new Error(BUSY);
  const pending = asked.get(question) ?? Promise.withResolvers<string>();
  if (!asked.has(question)) parent.postMessage(question);
  asked.set(question, pending);
  const timer = clock.after(PATIENCE_MS[question], () => pending.reject(new Error(BUSY)));
  waitingCount++;
  try {
    return await pending.promise;
  } finally {
    waitingCount--;
    timer.cancel();
  }
}

function hanging(): string[] {
  const turnMs = signs.turnMs(clock.monotonicMs());
  return turnMs < HANGING_MS ? [] : [`the event loop has been blocked for ${Math.floor(turnMs / 1000)} s`];
}

/**
 * Returns the command that is blocking the main thread.
 * Returns undefined if that thread is not stalled, even while a command runs.
 */
function findRunning(): RunningCommand | undefined {
  const current = signs.turnMs(clock.monotonicMs()) > 0 ? activity.read() : undefined;
  return current && names.describe(current);
}

function describeDiskCall(): object | undefined {
  const nowMs = clock.monotonicMs();
  const call = signs.describeDiskCall(nowMs);
  return call && blockedCall.observe(call.diskWaitMs, nowMs, signs.bestDiskRates)
    ? { ...call, isDiskBusy: true }
    : call;
}

async function unready(): Promise<string[]> {
  if (signs.has("isReady")) return hanging();
  const reason = await ask("unready").catch(() => "waiting for the blocked event loop");
  return reason === "" ? [] : [reason];
}

async function unserved(): Promise<string[] | "draining"> {
  if (signs.has("isIsolated")) return [ISOLATED];
  const problems = await unready();
  // Read the flag last, because the stop may have begun meanwhile.
  return signs.has("isStopping") && hanging().length === 0 ? "draining" : problems;
}

parent.on("message", ({ question, text, isFault }: Answer) => {
  if (isFault) asked.get(question)?.reject(new Error(text));
  else asked.get(question)?.resolve(text);
  asked.delete(question);
});

const http = new AdminHttp(options, {
  // No log is needed here, because the main thread already logs its failures to read the metrics.
  log: { error: () => {} },
  metrics: { contentType, text: () => ask("metrics") },
  hanging,
  unready,
  unserved,
  pulse: () => ({
    node: signs.has("isPeering") ? node : null,
    busyMs: signs.busyMs(clock.monotonicMs()),
    running: findRunning(),
    ...describeDiskCall(),
    ...(signs.has("isConverting") && { isConverting: true }),
  }),
});
http.start().then(
  () => parent.postMessage({ port: http.port } satisfies Listening),
  (error) => parent.postMessage({ fault: messageOf(error) } satisfies Listening),
);
