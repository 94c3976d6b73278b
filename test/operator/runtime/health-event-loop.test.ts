/** Tests that a blocked event loop makes the health probe time out, which is how the kubelet detects it. */

import { once } from "node:events";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { afterEach, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";

/** The probe's timeout, which is shorter than the kubelet's to keep the test fast. */
const PROBE_TIMEOUT_MS = 500;

const cell = new Int32Array(new SharedArrayBuffer(4));
const worker = new Worker(join(import.meta.dirname, "blockable-operator.ts"), { workerData: cell });
afterEach(() => worker.terminate());

test("the liveness probe times out while the event loop is blocked, and succeeds afterwards", async () => {
  const [port] = (await once(worker, "message")) as [number];
  const probe = async () => {
    const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
    return (await fetch(`http://127.0.0.1:${port}/healthz`, { signal })).status;
  };
  await waitFor(async () => (await probe()) === 200);
  worker.postMessage("block");
  await once(worker, "message");
  await expect(probe()).rejects.toThrow("timeout");
  Atomics.store(cell, 0, 1);
  Atomics.notify(cell, 0);
  await waitFor(async () => (await probe()) === 200);
});
