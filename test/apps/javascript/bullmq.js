/** BullMQ: jobs with results, priorities, delays and retries, a flow, events, and a job that is running during the kill. */

import assert from "node:assert/strict";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import { logErrors, until, url, writeThroughKill } from "./halves.js";

const options = { connection: { url } };
const killed = Promise.withResolvers();
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

async function work(job) {
  if (job.name === "flaky" && job.attemptsMade === 0) throw new Error("the first attempt fails");
  if (job.name === "long") await killed.promise;
  if (job.name === "total") return sum(Object.values(await job.getChildrenValues()));
  await job.updateProgress(50);
  return job.data.n ** 2;
}

const queue = logErrors(new Queue("squares", options));
const events = logErrors(new QueueEvents("squares", options));
const flows = logErrors(new FlowProducer(options));
const workers = [0, 1].map(() => logErrors(new Worker("squares", work, { ...options, concurrency: 2 })));
await events.waitUntilReady();
const resultOf = (job) => job.waitUntilFinished(events, 45_000);

async function runJobs() {
  const jobs = await queue.addBulk([
    ...Array.from({ length: 20 }, (_, n) => ({ name: "square", data: { n }, opts: { priority: n % 3 } })),
    { name: "square", data: { n: 20 }, opts: { delay: 200 } },
    { name: "flaky", data: { n: 21 }, opts: { attempts: 2, backoff: 100 } },
  ]);
  for (const [n, job] of jobs.entries()) assert.equal(await resultOf(job), n ** 2);
  const children = [3, 4].map((n) => ({ name: "square", queueName: "squares", data: { n } }));
  const { job } = await flows.add({ name: "total", queueName: "squares", children });
  assert.equal(await resultOf(job), 25);
}

await runJobs();
const long = await queue.add("long", { n: 7 });
const postponed = await queue.add("square", { n: 8 }, { delay: 3_600_000 });
await until("the long job to run", () => long.isActive());

const parked = logErrors(new Queue("parked", options));
await parked.waitUntilReady();
await writeThroughKill(() => parked.add("in-flight", {}), () => parked.getWaitingCount());

killed.resolve();
await postponed.promote();
await runJobs();
assert.deepEqual([await resultOf(long), await resultOf(postponed)], [49, 64]);
const counts = await queue.getJobCounts("completed", "failed", "active", "waiting", "delayed");
assert.deepEqual(counts, { completed: 52, failed: 0, active: 0, waiting: 0, delayed: 0 });
await Promise.all(workers.map((worker) => worker.close()));
await queue.obliterate();
assert.equal(await queue.getCompletedCount(), 0);
process.exit(0);
