/**
 * `pika logs`: prints the merged logs of a cluster's processes in time order, and can then follow them.
 * The lines of one process keep their order. While following, lines are sorted only within each batch of 250 ms.
 */

import { once } from "node:events";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { runLimited } from "../../../node/base/run-limited.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { resolveTime, type TypedTime } from "../../../node/base/text/typed-time.ts";
import type { FoundCluster, Stdio } from "../cluster-finder.ts";
import { formatLogJson, formatLogLine, type LogLine, parseLogLine } from "./log-line.ts";
import { LOG_LEVELS, type LogLevel, type LogSource } from "./log-source.ts";

const CONCURRENT_READS = 6;

export interface LogOptions {
  /** The processes to show. Empty means all. */
  readonly names: readonly string[];
  readonly roles: readonly string[];
  readonly since: TypedTime | undefined;
  readonly level: LogLevel;
  readonly follows: boolean;
  readonly isJson: boolean;
}

interface LogDeps {
  readonly stdio: Pick<Stdio, "stdout" | "stderr">;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

type Logs = Pick<FoundCluster, "listLogs">;

/**
 * A log line with the time by which it is sorted. `orderMs` is the highest timestamp so far in that process's log, so sorting
 * never reorders one process's lines.
 */
type Sortable = readonly [orderMs: number, line: LogLine];

/**
 * The maximum number of log lines that are buffered for sorting. The limit is split evenly among the processes, and each keeps
 * its newest lines.
 */
export const MAX_HELD_LINES = 300_000;
/** The maximum number of logs that `pika logs --follow` reads at once. On Kubernetes, each log needs its own kubectl process. */
export const MAX_FOLLOWED = 50;
const MAX_BATCH_LINES = 10_000;
const BATCH_MS = 250;
const BATCHES_PER_LISTING = 8;

/**
 * Runs `pika logs`, and returns whether every log could be read.
 * @throws OperatingError if no log matches, or a permission is missing.
 */
export async function runLogs(cluster: Logs, options: LogOptions, deps: LogDeps): Promise<boolean> {
  const all = await cluster.listLogs();
  const unknown = options.names.find((name) => !all.some((source) => isNamed(source, name)));
  const sources = all.filter((source) => isChosen(source, options));
  if (!options.follows && (unknown !== undefined || sources.length === 0)) {
    const known = all.length === 0 ? "no process has started" : `there are ${all.map(({ name }) => name).join(", ")}`;
    throw new OperatingError(
      "NoLogs",
      `there is no log of ${unknown ?? (options.roles.join(" or ") || "this cluster")}: ${known}`,
    );
  }
  if (options.follows && sources.filter(({ hasMore }) => hasMore).length > MAX_FOLLOWED) {
    const text = `at most ${MAX_FOLLOWED} logs can be followed, and there are ${sources.length}: name some, or pass --role`;
    throw new OperatingError("TooManyLogs", text);
  }
  const printer = new LogPrinter(options, deps);
  if (options.follows && unknown !== undefined) printer.warn(unknown, "there is no such log yet; waiting for it");
  await printer.printPast(sources);
  if (options.follows) await printer.follow(cluster);
  return printer.isComplete;
}

function isNamed(source: LogSource, name: string): boolean {
  return source.name === name || source.alias === name || source.name.startsWith(`${name}/`);
}

function isChosen(source: LogSource, { names, roles }: LogOptions): boolean {
  if (roles.length > 0 && !roles.includes(source.role)) return false;
  return names.length === 0 || names.some((name) => isNamed(source, name));
}

class LogPrinter {
  isComplete = true;
  readonly #options: LogOptions;
  readonly #deps: LogDeps;
  readonly #sinceMs: number | undefined;
  readonly #lastMs = new Map<LogSource, number>();
  readonly #warnings = new Map<string, string>();
  #batch: Sortable[] = [];
  #nameWidth = 0;

  constructor(options: LogOptions, deps: LogDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#sinceMs = options.since && resolveTime(options.since, deps.clock.wallMs());
  }

  async printPast(sources: readonly LogSource[]): Promise<void> {
    const share = Math.floor(MAX_HELD_LINES / Math.max(1, sources.length));
    await runLimited(sources, CONCURRENT_READS, async (source) => {
      let lines: Sortable[] = [];
      let count = 0;
      try {
        for await (const line of this.#read(source, { follows: false, signal: this.#deps.signal })) {
          count++;
          if (lines.push(line) >= 2 * share) lines = lines.slice(-share);
        }
      } catch (error) {
        this.#deps.signal.throwIfAborted();
        if (codeOf(error) === "Forbidden") throw error;
        this.isComplete = false;
        this.warn(source.name, messageOf(error));
      }
      if (count > share)
        this.warn(
          source.name,
          `${countOf(count - share, "older line is", "older lines are")} left out; narrow with --level or by name`,
        );
      this.#batch = this.#batch.concat(lines.slice(-share));
    });
    await this.#flush();
  }

  /** Follows the logs, and never returns normally. @throws the abort signal's reason, or a `Forbidden` error. */
  async follow(cluster: Logs): Promise<void> {
    const ending = new AbortController();
    const signal = AbortSignal.any([this.#deps.signal, ending.signal]);
    const followed = new Set<LogSource>();
    const fail = (name: string, error: unknown): void => {
      if (codeOf(error) === "Forbidden") ending.abort(error);
      // It is not an error if a pod is deleted while its log is followed.
      else if (!signal.aborted && codeOf(error) !== "NotFound") this.warn(name, messageOf(error));
    };
    const followOne = async (source: LogSource): Promise<void> => {
      for await (const line of this.#read(source, { follows: true, signal })) {
        if (this.#batch.push(line) >= MAX_BATCH_LINES) await this.#flush();
      }
    };
    const startNew = async (): Promise<void> => {
      for (const source of await cluster.listLogs()) {
        if (!isChosen(source, this.#options) || !source.hasMore || followed.has(source) || signal.aborted) continue;
        if (followed.size >= MAX_FOLLOWED) return this.warn(source.name, `only ${MAX_FOLLOWED} logs are followed`);
        followed.add(source);
        followOne(source)
          .catch((error: unknown) => fail(source.name, error))
          .finally(() => followed.delete(source));
      }
    };
    try {
      // List new logs in the background, so that a slow listing does not delay printing the lines that have arrived.
      let isListing = false;
      for (let batches = 0; ; batches++) {
        if (batches % BATCHES_PER_LISTING === 0 && !isListing) {
          isListing = true;
          startNew()
            .catch((error: unknown) => fail("the list of processes", error))
            .finally(() => {
              isListing = false;
            });
        }
        await delay(this.#deps.clock, BATCH_MS, signal);
        await this.#flush();
      }
    } finally {
      ending.abort();
      await this.#flush();
    }
  }

  /** Prints a warning, unless it repeats the last warning about the same subject. */
  warn(subject: string, text: string): void {
    if (this.#warnings.get(subject) !== text) this.#deps.stdio.stderr.write(`warning: ${subject}: ${text}\n`);
    this.#warnings.set(subject, text);
  }

  async *#read(source: LogSource, how: { follows: boolean; signal: AbortSignal }): AsyncGenerator<Sortable> {
    const least = LOG_LEVELS.indexOf(this.#options.level);
    this.#nameWidth = Math.max(this.#nameWidth, source.name.length);
    for await (const raw of source.read({ ...how, sinceMs: this.#sinceMs })) {
      const previousMs = this.#lastMs.get(source) ?? 0;
      const line = parseLogLine(source.name, raw, previousMs);
      const orderMs = Math.max(previousMs, line.timeMs);
      this.#lastMs.set(source, orderMs);
      const isShown = line.level === undefined || LOG_LEVELS.indexOf(line.level) >= least;
      if (isShown && line.message !== "" && line.timeMs >= (this.#sinceMs ?? 0)) yield [orderMs, line];
    }
  }

  async #flush(): Promise<void> {
    const { stdout } = this.#deps.stdio;
    const lines = this.#batch.sort(([one], [other]) => one - other);
    this.#batch = [];
    for (const [, line] of lines) {
      stdout.write(`${this.#options.isJson ? formatLogJson(line) : formatLogLine(line, this.#nameWidth)}\n`);
    }
    if (stdout.writableNeedDrain) await once(stdout, "drain");
  }
}
