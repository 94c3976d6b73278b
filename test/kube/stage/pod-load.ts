/**
 * Runs `ListWriter`s inside a pod, all connected to one address. client-pod.ts copies this script and ioredis into the pod.
 * The second argument is `LoadOptions` as JSON. Each subcommand prints one line of JSON.
 *
 *   node pod-load.ts load '{…}'    writes until the file stop-RUN appears in the folder, and prints a LoadReport
 *   node pod-load.ts begun '{…}'   waits until that load's first writes are acknowledged
 *   node pod-load.ts check '{…}'   reads back the lists of a finished load, and prints the first ten faults
 */

import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { deserialize, serialize } from "node:v8";
import { findFaults, type Ledger, type ListPlace, ListWriter } from "../../support/clients/list-writers.ts";
import { waitFor } from "../../support/wait-for.ts";

export interface LoadOptions extends ListPlace {
  readonly folder: string;
  readonly run: string;
  readonly writers?: number;
  /** The pause of each writer after a write. */
  readonly restMs?: number;
  /** The number of random characters added to each value, to fill disks faster. */
  readonly paddingBytes?: number;
  /** A write fails if it gets no reply within this time. The default is 2 s. */
  readonly timeoutMs?: number;
  /** The load stops by itself after this many seconds. The default is 400. */
  readonly seconds?: number;
  /** The number of writes that the first writer must complete before the load counts as begun. The default is 1. */
  readonly firstWrites?: number;
}

export interface LoadReport {
  /** The number of acknowledged writes. */
  readonly operations: number;
  /** The number of failed writes, by error message. */
  readonly errors: Readonly<Record<string, number>>;
  /** The subset of `errors` that were error replies from a node, as opposed to timeouts and connection errors. */
  readonly errorReplies: Readonly<Record<string, number>>;
  readonly reconnects: number;
  /** The longest time that any writer went without an acknowledged write. `longestWait` says when that gap ended. */
  readonly longestWaitMs: number;
  readonly longestWait: string;
  readonly seconds: number;
}

const options = JSON.parse(process.argv[3] ?? "{}") as LoadOptions;
const {
  run,
  writers: length = 8,
  restMs,
  paddingBytes = 0,
  seconds = 400,
  firstWrites = 1,
  timeoutMs = 2000,
} = options;
const fileOf = (name: "begun" | "stop" | "ledgers") => `${options.folder}/${name}-${run}`;
const padding = () => ` ${randomBytes(Math.floor((paddingBytes * 3) / 4)).toString("base64")}`;
const sum = (counts: readonly number[]) => counts.reduce((all, count) => all + count, 0);

/** Counts errors by kind. Messages that differ only in their numbers are of the same kind. */
function countKinds(failures: readonly [text: string, count: number][]): Record<string, number> {
  const kinds = Map.groupBy(failures, ([text]) => text.replaceAll(/\d+/g, "n").slice(0, 60));
  return Object.fromEntries([...kinds].map(([kind, all]) => [kind, sum(all.map(([, count]) => count))]));
}

async function load(): Promise<LoadReport> {
  const startMs = performance.now();
  const elapsedSeconds = () => (performance.now() - startMs) / 1000;
  // 4,096 lists are enough to reach every slot and to fill the disks evenly.
  const own = { listCount: 4096, isSerial: true, timeoutMs, padding, ...(restMs && { pauseMs: restMs }) };
  const writers = Array.from(
    { length },
    (_, number) => new ListWriter({ ...options, ...own, name: `${run}:${number}` }),
  );
  for (const writer of writers) writer.start();
  await writers[0]?.advanced(firstWrites);
  writeFileSync(fileOf("begun"), "");
  await waitFor(() => elapsedSeconds() > seconds || existsSync(fileOf("stop")), { timeoutMs: Infinity });
  await Promise.all(writers.map((writer) => writer.stop().then(() => writer.close())));
  writeFileSync(fileOf("ledgers"), serialize(writers.map(({ ledger }) => ledger)));
  const slowest = writers.reduce((a, b) => (b.longestPauseMs > a.longestPauseMs ? b : a));
  return {
    operations: sum(writers.map(({ acknowledgedCount }) => acknowledgedCount)),
    errors: countKinds(writers.flatMap(({ failures }) => [...failures])),
    errorReplies: countKinds(
      writers.flatMap((one) => [...one.failures].filter(([text]) => one.errorReplies.has(text))),
    ),
    reconnects: sum(writers.map(({ connectCount }) => connectCount - 1)),
    longestWaitMs: slowest.longestPauseMs,
    longestWait: `until ${slowest.longestPauseEnd}`,
    seconds: elapsedSeconds(),
  };
}

async function check(): Promise<string[]> {
  const faults: string[] = [];
  for (const ledger of deserialize(readFileSync(fileOf("ledgers"))) as Ledger[])
    faults.push(...(await waitFor(() => findFaults(ledger, options), { timeoutMs: 60_000, what: "the lists" })));
  return faults.slice(0, 10);
}

const begun = () =>
  waitFor(() => existsSync(fileOf("begun")), { timeoutMs: 60_000, what: `the first write of ${run}` });
const verbs: Readonly<Record<string, () => Promise<unknown>>> = { load, begun, check };
process.stdout.write(`${JSON.stringify(await verbs[process.argv[2] ?? ""]?.())}\n`);
