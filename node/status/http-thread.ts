/**
 * Serves a node's HTTP port from a separate thread (http-worker.ts), which answers even while the main thread is blocked.
 * The managers and the kubelet can thus distinguish a busy node from a dead one.
 * The main thread's overhead is negligible: it writes to shared memory ten times a second, and for each command and disk call.
 */

import { extname } from "node:path";
import { Worker } from "node:worker_threads";
import { Activity } from "../base/activity.ts";
import { every, SystemClock, type Timer } from "../base/clock.ts";
import { DurationHistogram } from "../base/durations.ts";
import { messageOf, OperatingError } from "../base/errors.ts";
import type { BlockingCall } from "../base/files/disk-calls.ts";
import type { Service } from "../base/lifecycle.ts";
import { type AdminHttpDeps, type AdminHttpOptions, HTTP_THREAD_NAME } from "../base/network/admin-http.ts";
import { dataCommands } from "../commands/registry.ts";
import type { DiskRates } from "../meta/reports/disk-load.ts";
import type { Answer, Listening, Question, WorkerSetup } from "./http-worker.ts";
import { BEAT_MS, type Flag, VitalSigns } from "./vital-signs.ts";

export interface HttpThreadDeps extends Pick<AdminHttpDeps, "log" | "metrics"> {
  readonly node: string;
  /** Returns what the node is waiting for, for /readyz. It is called only while the flag `isReady` is unset. */
  readonly waitingFor: () => string | undefined;
  /** Whether the database is being converted from LevelDB. It is polled every BEAT_MS. */
  readonly isConverting: () => boolean;
  /** Whether the node is cut off from its cluster, for /servingz. It is polled every BEAT_MS. */
  readonly isIsolated: () => boolean;
  /** The data directory, and the best minute of its disk or a peer's, which is polled every BEAT_MS. */
  readonly disk?: { readonly directory: string; readonly best: () => DiskRates | undefined };
  /** Called if the HTTP thread has exited and cannot be restarted. */
  readonly fatal: (error: unknown) => void;
}

/** The worker's module. It has this file's extension: .ts in the sources, and .js in the build. */
const PROGRAM = new URL(`./http-worker${extname(import.meta.filename)}`, import.meta.url);
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 48 };

export class HttpThread implements Service {
  /** Samples of the event loop's delay: how late the BEAT_MS timer fired each time. */
  readonly delays = new DurationHistogram();
  /** Shared memory in which the data plane records the running command, so that the HTTP thread can report it. */
  readonly activity = new Activity();
  #options: AdminHttpOptions;
  readonly #deps: HttpThreadDeps;
  readonly #signs = new VitalSigns();
  #worker: Worker | undefined;
  #beats: Timer | undefined;

  constructor(options: AdminHttpOptions, deps: HttpThreadDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  get port(): number {
    return this.#options.port;
  }

  set(flag: Flag, isSet: boolean): void {
    this.#signs.set(flag, isSet);
  }

  /** Keeps /healthz from failing during work that blocks the main thread for long, but advances. */
  noteProgress(): void {
    this.#signs.beat(new SystemClock().monotonicMs());
  }

  showDiskCall(call: BlockingCall | undefined, nowMs: number): void {
    this.#signs.showDiskCall(call, nowMs);
  }

  /** @throws OperatingError `ListenFailed` when the port cannot be taken. */
  async start(): Promise<void> {
    // Do not use an injected clock. The HTTP thread compares these times with the system clock.
    const clock = new SystemClock();
    let lastMs = clock.monotonicMs();
    this.#signs.begin(lastMs);
    this.#beats = every(clock, BEAT_MS, () => {
      const nowMs = clock.monotonicMs();
      this.#signs.beat(nowMs);
      this.#signs.set("isConverting", this.#deps.isConverting());
      this.#signs.set("isIsolated", this.#deps.isIsolated());
      const best = this.#deps.disk?.best();
      if (best !== undefined) this.#signs.bestDiskRates = best;
      this.delays.add(Math.max(0, nowMs - lastMs - BEAT_MS));
      lastMs = nowMs;
    });
    await this.#spawn();
  }

  async stop(): Promise<void> {
    this.#beats?.cancel();
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }

  async #spawn(): Promise<void> {
    const { node, metrics, log, fatal } = this.#deps;
    const workerData: WorkerSetup = {
      options: this.#options,
      node,
      directory: this.#deps.disk?.directory,
      memory: this.#signs.memory,
      activityMemory: this.activity.memory,
      commandNames: dataCommands.map(({ name }) => name),
      contentType: metrics.contentType,
    };
    const worker = new Worker(PROGRAM, {
      name: HTTP_THREAD_NAME,
      workerData,
      resourceLimits: HEAP_LIMITS,
      execArgv: [],
      // `true` keeps Node.js from piping the worker's output to `process.stdout` and `process.stderr`.
      // Those streams should stay unopened, because the logger writes to their file descriptors directly.
      stdout: true,
      stderr: true,
    });
    this.#worker = worker;
    const first = Promise.withResolvers<Listening>();
    let fault = "the HTTP thread has ended";
    worker.on("message", (message: Listening | Question) => {
      if (typeof message === "string") void this.#answer(message).then((answer) => worker.postMessage(answer));
      else first.resolve(message);
    });
    worker.on("error", (error) => {
      fault = messageOf(error);
    });
    worker.once("exit", () => first.resolve({ fault }));
    const listening = await first.promise;
    if (this.#worker !== worker) return;
    if ("fault" in listening) throw new OperatingError("ListenFailed", listening.fault);
    this.#options = { ...this.#options, port: listening.port };
    worker.once("exit", () => {
      if (this.#worker !== worker) return;
      log.error({ error: fault }, "restarting the HTTP thread");
      this.#spawn().catch(fatal);
    });
  }

  async #answer(question: Question): Promise<Answer> {
    const { metrics, log, waitingFor } = this.#deps;
    if (question === "unready") {
      const what = waitingFor();
      return { question, text: what === undefined ? "" : `waiting for ${what}`, isFault: false };
    }
    try {
      return { question, text: await metrics.text(), isFault: false };
    } catch (error) {
      log.error({ error }, "the metrics cannot be read");
      return { question, text: messageOf(error), isFault: true };
    }
  }
}
