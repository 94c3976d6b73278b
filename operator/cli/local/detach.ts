/** `pika up -d`: starts the supervising process in the background and returns when the cluster is ready or failed. */

import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { OptionTable } from "../../../node/base/options.ts";
import { isRunning, markOf } from "../../../node/base/process/process-mark.ts";
import { describeBackups } from "../backup/local-backups.ts";
import type { Output } from "../output.ts";
import { longestApplyMs } from "./apply-deadlines.ts";
import { readFiles } from "./manifest-files.ts";
import { StateDirectory } from "./state-directory.ts";
import { describeReady, describeWaiting, planFiles, refuseRunning, type UpOptions } from "./up.ts";

export interface DetachDeps {
  readonly output: Output;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The options that `spec.nodes.config` may set. */
  readonly nodeOptions: OptionTable;
  readonly detach: (args: readonly string[], logFile: string) => number;
}

/** `pika up -d` waits this much longer than the timeout of its background process, so that the background process gives up first. */
const GRACE_MS = 30_000;
const POLL_MS = 50;

/**
 * Starts `pika up` in the background, and waits until the cluster is ready.
 * @throws OperatingError with the background process's error message if it fails to start.
 */
export async function startDetached(options: UpOptions, deps: DetachDeps): Promise<void> {
  const files = readFiles(options.files);
  const plan = planFiles(files, options, deps.nodeOptions);
  const state = new StateDirectory(options.dataDir, plan.cluster);
  refuseRunning(state.readRecord(), state);
  state.prepare();
  // Save the manifests for the background process, because standard input cannot be read twice.
  state.writeManifest(files);
  const logFile = join(state.path, "up.log");
  const etcdArgs = options.etcd.flatMap((url) => ["--etcd", url]);
  const args = [
    "up",
    "-f",
    resolve(state.manifestFile),
    "--data-dir",
    resolve(options.dataDir),
    "--port-base",
    `${options.portBase}`,
    "--host",
    plan.host,
    ...etcdArgs,
  ];
  const background = markOf(deps.detach(args, logFile));
  const { pid } = background;
  deps.output.status(`starting ${plan.cluster}`);
  const longestMs = longestApplyMs(plan.tables.length) + GRACE_MS;
  let deadlineMs = deps.clock.monotonicMs() + longestMs;
  let printed = "";
  while (deps.clock.monotonicMs() < deadlineMs) {
    const record = state.readRecord();
    if (record?.supervisor.pid === pid && record.phase === "starting" && record.message !== printed) {
      printed = record.message;
      if (printed !== "") deps.output.line(describeWaiting(printed));
    }
    if (record?.supervisor.pid === pid && record.isConverting) deadlineMs = deps.clock.monotonicMs() + longestMs;
    if (record?.supervisor.pid === pid && record.progress) deps.output.status(record.progress);
    if (record?.supervisor.pid === pid && record.phase === "ready") {
      deps.output.status("");
      for (const notice of plan.notices) deps.output.line(`note: ${notice}`);
      for (const line of describeReady(plan, state, record)) deps.output.line(line);
      for (const note of record.heldQuotas ?? []) deps.output.line(`note: ${note}`);
      for (const line of describeBackups(plan, state, record.restoring)) deps.output.line(line);
      deps.output.line(
        `runs in the background (process ${pid}, log ${logFile}); stop it with ${state.commandFor("down")}`,
      );
      return;
    }
    if (record?.supervisor.pid === pid && record.phase === "failed")
      throw new OperatingError("NotReady", record.message);
    if (!isRunning(background)) throw new OperatingError("NotStarted", readStartError(logFile));
    await delay(deps.clock, POLL_MS, deps.signal);
  }
  throw new OperatingError(
    "NotReady",
    `not ready after ${longestMs / 1000} s; ${logFile} and ${state.commandFor("status")} say what is missing`,
  );
}

/** Returns the error with which the background `pika up` failed to start. That error is the last line of its log. */
function readStartError(logFile: string): string {
  const last = readFileSync(logFile, "utf8").trimEnd().split("\n").at(-1) ?? "";
  return last.startsWith("pika: ") ? last.slice("pika: ".length) : `did not start; ${logFile} says why: ${last}`;
}
