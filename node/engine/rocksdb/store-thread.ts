/** The thread on which a RocksStore's DatabaseHost runs. It keeps the process alive only while a call is in flight. */

import { extname } from "node:path";
import { Worker } from "node:worker_threads";
import type { Chunks } from "../store/packed-batch.ts";
import type { DatabaseHost } from "./database-host.ts";
import type { Answer, Call } from "./rocksdb-worker.ts";

/** The worker's file has the same extension as this file: .ts in the sources, and .js in the build. */
const PROGRAM = new URL(`./rocksdb-worker${extname(import.meta.filename)}`, import.meta.url);
const HEAP_LIMITS = { maxYoungGenerationSizeMb: 1 };

export class StoreThread {
  readonly #worker: Worker;
  readonly #calls = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;
  #end: Error | undefined;

  constructor() {
    // `stdout` and `stderr` keep Node from piping the worker's output to `process.stdout` and `process.stderr`.
    // Piping would open those streams, although the logger writes to the standard output directly.
    const options = { name: "pika-store", resourceLimits: HEAP_LIMITS, execArgv: [], stdout: true, stderr: true };
    this.#worker = new Worker(PROGRAM, options);
    this.#worker.on("message", (answer: Answer) => this.#settle(answer));
    this.#worker.on("error", (error: Error) => this.#fail(error));
    this.#worker.on("exit", () => this.#fail(new Error("its thread has ended")));
  }

  /**
   * Calls a method of DatabaseHost on the store's thread.
   * `moved` lists the chunks among the arguments whose ownership passes to that thread.
   */
  call<Method extends keyof DatabaseHost>(
    method: Method,
    args: Parameters<DatabaseHost[Method]>,
    moved: Chunks = [],
  ): Promise<Awaited<ReturnType<DatabaseHost[Method]>>> {
    if (this.#end !== undefined) return Promise.reject(this.#end);
    const call = Promise.withResolvers<unknown>();
    if (this.#calls.size === 0) this.#worker.ref();
    this.#calls.set(++this.#lastId, call);
    this.#worker.postMessage(
      [this.#lastId, method, args] satisfies Call,
      moved.map(({ buffer }) => buffer),
    );
    return call.promise as Promise<Awaited<ReturnType<DatabaseHost[Method]>>>;
  }

  async stop(): Promise<void> {
    await this.#worker.terminate();
  }

  #settle([id, result, error]: Answer): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    if (this.#calls.size === 0) this.#worker.unref();
    if (error === undefined) call?.resolve(result);
    else call?.reject(new Error(error));
  }

  #fail(error: Error): void {
    this.#end ??= error;
    for (const { reject } of this.#calls.values()) reject(this.#end);
    this.#calls.clear();
  }
}
