/**
 * `pika down`: gracefully stops a local cluster that `pika up` runs, and waits until it has exited.
 * If the supervisor has died, it stops the orphaned processes instead. The data is kept.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { isRunning } from "../../../node/base/process/process-mark.ts";
import type { Output } from "../output.ts";
import { StateDirectory } from "./state-directory.ts";

/** How long to wait for the cluster to stop. It exceeds the time after which the supervisor kills a process that ignores SIGTERM. */
const DEADLINE_MS = 60_000;
const POLL_MS = 50;

export interface DownDeps {
  readonly output: Output;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Runs `pika down`.
 * @throws OperatingError `NotRunning` if there is no such cluster, or `DidNotStop` if processes still run at the deadline.
 */
export async function runDown(
  options: { readonly dataDir: string; readonly cluster: string },
  deps: DownDeps,
): Promise<void> {
  const state = new StateDirectory(options.dataDir, options.cluster);
  const record = state.readRecord();
  if (!record)
    throw new OperatingError("NotRunning", `no local cluster ${options.cluster} runs from ${options.dataDir}`);
  const targets = isRunning(record.supervisor) ? [record.supervisor] : record.children.filter(isRunning);
  for (const { pid } of targets) process.kill(pid, "SIGTERM");
  deps.output.status(`stopping ${options.cluster}`);
  const deadlineMs = deps.clock.monotonicMs() + DEADLINE_MS;
  while (targets.some(isRunning)) {
    if (deps.clock.monotonicMs() > deadlineMs) {
      throw new OperatingError(
        "DidNotStop",
        `still running after ${DEADLINE_MS / 1000} s: processes ${targets.map(({ pid }) => pid).join(", ")}`,
      );
    }
    await delay(deps.clock, POLL_MS, deps.signal);
  }
  state.removeRecord();
  deps.output.status("");
  deps.output.line(`stopped ${options.cluster}; its data are kept in ${state.path}`);
}
