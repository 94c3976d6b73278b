/**
 * A worker thread that runs an `OperatorRuntime` and can block its own event loop, as an endless computation would.
 * The worker posts its health probe port once it is listening.
 * Each message from the parent then blocks the event loop until the parent sets the shared `cell`.
 */

import { parentPort, workerData } from "node:worker_threads";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { OperatorRuntime } from "../../../operator/runtime/operator-runtime.ts";
import { seededRandom } from "../../support/random-budget.ts";

const cell = workerData as Int32Array;
const none = { ca: undefined, certificate: undefined, key: undefined, serverName: undefined, isVerified: true };
const credentials = { current: async () => ({ url: "http://127.0.0.1:1", headers: {}, ...none }), refuse: () => {} };
const identity = { identity: "i", programVersion: "1", namespace: "ns", leaseName: "l", host: "127.0.0.1", port: 0 };
const deps = { clock: new SystemClock(), random: seededRandom(), logger: silentLogger, metrics: new Metrics() };
const runtime = new OperatorRuntime(identity, { ...deps, credentials });
await runtime.start();
parentPort?.on("message", () => {
  parentPort?.postMessage("blocks");
  Atomics.wait(cell, 0, 0);
});
parentPort?.postMessage(runtime.port);
