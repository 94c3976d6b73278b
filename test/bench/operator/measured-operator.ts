/**
 * Runs the operator as a child process, and observes its API writes with their timestamps, its metrics, its memory and its CPU.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { waitFor } from "../../support/wait-for.ts";
import type { OperatorProcessOptions } from "./operator-process.ts";

export interface Write {
  /** When the write was sent, on the machine's monotonic clock. */
  readonly atMs: number;
  readonly verb: string;
  readonly path: string;
}

export interface Footprint {
  readonly rssMiB: number;
  /** The peak resident memory since the process started. */
  readonly peakMiB: number;
  readonly heapUsedMiB: number;
  readonly cpuSeconds: number;
}

const MIB = 1 << 20;
/** The Node flags that the image uses in the chart's pod. The heap limit is 60 % of the pod's 512 MiB. */
const NODE_FLAGS = ["--max-semi-space-size=16", "--max-old-space-size=307"];

export class MeasuredOperator {
  readonly #options: OperatorProcessOptions;
  readonly writes: Write[] = [];
  #child: ChildProcess | undefined;

  constructor(options: OperatorProcessOptions) {
    this.#options = options;
  }

  /**
   * Starts the operator, and waits until it is ready, which means that its caches have synced. Returns the milliseconds taken.
   */
  async start(): Promise<number> {
    const program = join(import.meta.dirname, "operator-process.ts");
    const flags = [...NODE_FLAGS, program, JSON.stringify(this.#options)];
    const startMs = performance.now();
    // --pdeathsig kills the operator when the benchmark exits, even if the benchmark is killed.
    const command = ["--pdeathsig", "SIGKILL", process.execPath, ...flags];
    const child = spawn("setpriv", command, { stdio: ["ignore", "pipe", "inherit"] });
    this.#child = child;
    createInterface({ input: child.stdout }).on("line", (line) => {
      const [ns = "", verb = "", path = ""] = line.split(" ");
      if (/^\d+$/.test(ns)) this.writes.push({ atMs: Number(BigInt(ns) / 1000n) / 1000, verb, path });
    });
    const isReady = () =>
      fetch(this.#url("readyz")).then(
        ({ ok }) => ok,
        () => false,
      );
    await waitFor(() => child.exitCode !== null || isReady(), { timeoutMs: 120_000, what: "the operator to be ready" });
    if (child.exitCode !== null) throw new Error(`the operator ended with ${child.exitCode}`);
    return performance.now() - startMs;
  }

  async stop(): Promise<void> {
    const child = this.#child;
    if (!child || child.exitCode !== null) return;
    const ended = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGTERM");
    await ended;
  }

  /** Returns the sum of the metric's series whose line contains the text `having`. */
  async metric(name: string, having = ""): Promise<number> {
    const lines = (await this.#metrics()).filter((line) => line.startsWith(name) && line.includes(having));
    return lines.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" ") + 1)), 0);
  }

  /** Returns the number of API server requests so far, by verb. Requests for the leader-election Lease are counted separately. */
  async requests(): Promise<Readonly<Record<string, number>>> {
    const counts: Record<string, number> = {};
    for (const line of await this.#metrics()) {
      const [, verb, resource, count] =
        /^pika_operator_api_requests_total\{verb="(\w+)",resource="(\w+)".*\} (\d+)/.exec(line) ?? [];
      if (verb === undefined) continue;
      const kind = resource === "leases" ? "of the Lease" : verb;
      counts[kind] = (counts[kind] ?? 0) + Number(count);
    }
    return counts;
  }

  async footprint(): Promise<Footprint> {
    const status = readFileSync(`/proc/${this.#child?.pid}/status`, "utf8");
    const kib = (field: string): number => Number(new RegExp(`^${field}:\\s+(\\d+)`, "m").exec(status)?.[1]) / 1024;
    return {
      rssMiB: kib("VmRSS"),
      peakMiB: kib("VmHWM"),
      heapUsedMiB: (await this.metric("pika_operator_nodejs_heap_size_used_bytes")) / MIB,
      cpuSeconds: await this.metric("pika_operator_process_cpu_seconds_total"),
    };
  }

  async #metrics(): Promise<string[]> {
    return (await (await fetch(this.#url("metrics"))).text()).split("\n");
  }

  #url(path: string): string {
    return `http://127.0.0.1:${this.#options.httpPort}/${path}`;
  }
}
