/**
 * ListWriters inside a pod (client-pod.ts brings them there with ioredis), which write through one address.
 * The second argument is LoadOptions as JSON. Each verb prints one line of JSON.
 *
 *   node pod-load.ts load '{…}'    writes until the file stop-RUN is in the folder: LoadReport
 *   node pod-load.ts begun '{…}'   waits until that load has had its first writes
 *   node pod-load.ts check '{…}'   reads back the lists of a load that has ended: the first faults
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
  /** Each writer rests so long after a write. */
  readonly restMs?: number;
  /** Random characters in each value, to fill disks. */
  readonly paddingBytes?: number;
  /** A write fails if it gets no reply within this time. The default is 2 s. */
  readonly timeoutMs?: number;
  /** It stops by itself after this. */
  readonly seconds?: number;
  /** So many writes of the first writer count as its beginning. */
  readonly firstWrites?: number;
}

export interface LoadReport {
  /** Acknowledged writes. */
  readonly operations: number;
  /** How often a write failed, by the error that the client got. */
  readonly errors: Readonly<Record<string, number>>;
  /** Those of `errors` that a node sent. */
  readonly errorReplies: Readonly<Record<string, number>>;
  readonly reconnects: number;
  /** The longest time that a writer went without an acknowledged write, and where that ended. */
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
  // So many lists reach every slot, and fill disks evenly.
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
