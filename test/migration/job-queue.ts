/** Runs a BullMQ queue with a producer and a worker. BullMQ is loaded from the packages of `make test-long PART=apps`. */

import { createRequire } from "node:module";
import { join } from "node:path";
import type { Cluster, Redis } from "ioredis";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { folderOf } from "../apps/languages.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Place } from "./checker.ts";

const clock = new SystemClock({ keepsAlive: true });
/** The hash tag keeps the queue's keys in one slot. */
const NAME = "{mail}";
const PAUSE_MS = 150;

interface Closable {
  on(event: "error", listener: () => void): unknown;
  close(isForced?: boolean): Promise<void>;
}

interface Job {
  readonly data: { readonly n: number };
}

interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => Closable & { add(name: string, data: Job["data"], options: object): Promise<unknown> };
  readonly Worker: new (name: string, work: (job: Job) => Promise<number>, options: object) => Closable;
}

export interface JobQueue {
  /** Resolves when the worker has run `jobCount` more jobs. */
  work(jobCount: number): Promise<void>;
  /** Stops the producer and the worker. Calling it again has no effect. */
  stop(): Promise<void>;
}

/**
 * Starts the producer and the worker. Some jobs fail, some have a priority, and some are delayed until after the test
 * ends. Call `install("javascript")` first.
 */
export function startJobQueue({ urls }: Place): JobQueue {
  const load = createRequire(join(folderOf("javascript"), "package.json"));
  const { Queue, Worker } = load("bullmq") as BullMq;
  const ioredis = load("ioredis") as { Redis: typeof Redis; Cluster: typeof Cluster };
  const redisOptions = { maxRetriesPerRequest: null };
  const connection =
    urls.length > 1 ? new ioredis.Cluster([...urls], { redisOptions }) : new ioredis.Redis(urls[0] ?? "", redisOptions);
  let runCount = 0;
  const run = async ({ data }: Job) => {
    runCount++;
    if (data.n % 5 === 4) throw new Error("this job fails");
    return data.n ** 2;
  };
  const queue = new Queue(NAME, { connection });
  const worker = new Worker(NAME, run, { connection, drainDelay: 1, runRetryDelay: 200 });
  for (const emitter of [queue, worker]) emitter.on("error", () => {});
  connection.on("error", () => {});
  let isStopping = false;
  const produce = async () => {
    for (let n = 0; !isStopping; n++) {
      const options = { priority: n % 3, delay: n % 7 === 6 ? 3_600_000 : 0, removeOnComplete: 20 };
      await queue.add("square", { n }, options).catch(() => undefined);
      await delay(clock, PAUSE_MS);
    }
  };
  const producing = produce();
  return {
    async work(jobCount) {
      const goal = runCount + jobCount;
      await waitFor(() => runCount >= goal, { timeoutMs: 120_000, what: `BullMQ to run ${jobCount} jobs` });
    },
    async stop() {
      if (isStopping) return;
      isStopping = true;
      await producing;
      await worker.close(true);
      await queue.close();
      await connection.quit().catch(() => connection.disconnect());
    },
  };
}
