/**
 * A node's HTTP port, served by a thread of its own (http-worker.ts), so that the managers and the kubelet can tell a busy node
 * from a dead one. Commands pay next to nothing for it: the main thread stores the time ten times a second, and marks each command and log write.
 */

import { extname } from "node:path";
import { Worker } from "node:worker_threads";
import { Activity } from "../base/activity.ts";
import { every, SystemClock, type Timer } from "../base/clock.ts";
import { DurationHistogram } from "../base/durations.ts";
import { messageOf, OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import { type AdminHttpDeps, type AdminHttpOptions, HTTP_THREAD_NAME } from "../base/network/admin-http.ts";
import { dataCommands } from "../commands/registry.ts";
import type { Answer, Listening, Question, WorkerSetup } from "./http-worker.ts";
import { BEAT_MS, type Flag, VitalSigns } from "./vital-signs.ts";

export interface HttpThreadDeps extends Pick<AdminHttpDeps, "log" | "metrics"> {
  readonly node: string;
  /** Asked while the flag `isReady` is not set. */
  readonly waitingFor: () => string | undefined;
  /** Whether the database is being converted to another engine. Asked at each beat. */
  readonly isConverting: () => boolean;
  /** The port was lost and cannot be had again. */
  readonly fatal: (error: unknown) => void;
}

/** Sources end in .ts, and what is built in .js. */
const PROGRAM = new URL(`./http-worker${extname(import.meta.filename)}`, import.meta.url);
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 48 };

export class HttpThread implements Service {
  /** By how much each beat was late: samples of the event loop's delay. */
  readonly delays = new DurationHistogram();
  /** The data plane writes here which command it executes. */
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

  /** @throws OperatingError `ListenFailed` when the port cannot be taken. */
  async start(): Promise<void> {
    // The other thread compares these times with the system's clock, so no other clock will do.
    const clock = new SystemClock();
    let lastMs = clock.monotonicMs();
    this.#signs.begin(lastMs);
    this.#beats = every(clock, BEAT_MS, () => {
      const nowMs = clock.monotonicMs();
      this.#signs.beat(nowMs);
      this.#signs.set("isConverting", this.#deps.isConverting());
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
      // Otherwise Node would open the standard streams, which the log writes to by itself.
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
