/**
 * Runs a Job of one pod as if it were a local process: prints its log, returns its exit code, and stops it at Ctrl-C.
 * The Job cannot outlive the command for long. Its `activeDeadlineSeconds` is a lease that the command keeps extending, so
 * Kubernetes stops the Job if the command is killed or loses its connection.
 */

import { delay } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { escapeControls, escapeOutput } from "../../node/base/text/escape-controls.ts";
import { quoteWord } from "../../node/base/text/quote-word.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";
import { splitLines } from "../cli/text-lines.ts";
import { conditionOf, describeCondition, describePod, type Pod, type WithConditions } from "./cluster-objects.ts";
import { listScopeWords } from "./kube-scope.ts";
import type { Kubectl } from "./kubectl.ts";
import { demandRights, type Right } from "./rights.ts";

/** How long the Job may run after the last renewal of its lease. */
export const LEASE_SECONDS = 120;
const RENEW_MS = 20_000;
const POLL_MS = 1000;
/** A pod may need a new machine and an image pull before it starts. */
const START_MS = 600_000;
/** A pod that has not started after this time probably has a warning event that says why. */
const EXPLAIN_MS = 5000;
/** The pod's grace period, and some time for Kubernetes to remove it. */
const STOP_MS = 60_000;

const JOBS = "jobs.batch";
const RIGHTS: readonly Right[] = [
  ...["create", "get", "patch", "delete"].map((verb) => ({ verb, resource: "jobs", group: "batch" })),
  { verb: "get", resource: "pods" },
  { verb: "get", resource: "pods", subresource: "log" },
];

export interface JobRequest {
  readonly name: string;
  /** The whole Job. Its `activeDeadlineSeconds` must be `LEASE_SECONDS`, and it must not retry. */
  readonly manifest: object;
  readonly container: string;
  /** Advice by the reason for which Kubernetes killed the pod, such as `OOMKilled`. */
  readonly remedies: Readonly<Record<string, string>>;
}

type AttendedJobDeps = StepDeps & { readonly stdio: Stdio };

/**
 * Runs the Job, and deletes it afterwards. Returns the exit code of its container.
 * @throws OperatingError `Forbidden`, `JobFailed` or `ConnectionLost`, kubectl's error, or the signal's reason.
 */
export async function runAttendedJob(kubectl: Kubectl, request: JobRequest, deps: AttendedJobDeps): Promise<number> {
  // Check all rights first, so that nobody starts a Job that they can neither watch nor stop.
  await demandRights(kubectl, RIGHTS);
  const job = new AttendedJob(kubectl.withoutSignal(), request, deps);
  try {
    return await job.run();
  } finally {
    await job.remove();
  }
}

class AttendedJob {
  /** Keeps working after Ctrl-C, because the Job must then be deleted. */
  readonly #kubectl: Kubectl;
  readonly #request: JobRequest;
  readonly #deps: AttendedJobDeps;
  readonly #createdMs: number;
  #renewedMs: number;
  /** The pod, once its container has started. */
  #pod: string | undefined;
  #hasExited = false;
  #shownLineCount = 0;

  constructor(kubectl: Kubectl, request: JobRequest, deps: AttendedJobDeps) {
    this.#kubectl = kubectl;
    this.#request = request;
    this.#deps = deps;
    this.#createdMs = deps.clock.monotonicMs();
    this.#renewedMs = this.#createdMs;
  }

  async run(): Promise<number> {
    const { clock, output, signal } = this.#deps;
    await this.#kubectl.run(["create", "--filename=-"], { input: JSON.stringify(this.#request.manifest), signal });
    for (; ; await delay(clock, POLL_MS, signal)) {
      try {
        const exitCode = await this.#poll();
        if (exitCode !== undefined) return exitCode;
      } catch (error) {
        signal.throwIfAborted();
        if (codeOf(error) !== "KubectlFailed" && codeOf(error) !== "NotFound") throw error;
        if (clock.monotonicMs() - this.#renewedMs >= LEASE_SECONDS * 1000)
          throw new OperatingError("ConnectionLost", `cannot follow Job ${this.#request.name}: ${messageOf(error)}`);
        output.status(`retrying: ${messageOf(error)}`);
      }
    }
  }

  /** Deletes the Job. If its container may still run, prints its last output and waits until the pod is gone. Never throws. */
  async remove(): Promise<void> {
    const { clock, output, stdio } = this.#deps;
    const { name } = this.#request;
    const untilMs = clock.monotonicMs() + STOP_MS;
    const lastOutput = new AbortController();
    const printing = this.#hasExited ? undefined : this.#printLog(STOP_MS, lastOutput.signal).catch(() => {});
    try {
      const cascade = `--cascade=${this.#hasExited ? "background" : "foreground"}`;
      await this.#kubectl.run(["delete", JOBS, name, cascade, "--wait=false", "--ignore-not-found"]);
      while (!this.#hasExited && (await this.#readJob()) !== undefined) {
        if (clock.monotonicMs() >= untilMs) throw new OperatingError("TimedOut", "its pod is still terminating");
        output.status(`stopping Job ${name}`);
        await delay(clock, POLL_MS);
      }
    } catch (error) {
      lastOutput.abort();
      const flags = listScopeWords(this.#kubectl.scope).map(quoteWord).join(" ");
      const fate = this.#hasExited
        ? "It has ended"
        : `It may still run, and Kubernetes stops it within ${LEASE_SECONDS} s`;
      const warning = `warning: Job ${name} is not removed: ${messageOf(error)}. ${fate}; check with \`kubectl get job ${name} ${flags}\``;
      output.status("");
      stdio.stderr.write(`${escapeOutput(warning)}\n`);
    } finally {
      await printing;
      output.status("");
    }
  }

  /** Renews the lease and prints new output. Returns the exit code once the container has exited by itself. */
  async #poll(): Promise<number | undefined> {
    const { signal } = this.#deps;
    const { name, container, remedies } = this.#request;
    const [pod] = await this.#kubectl.list<Pod>(["pods", `--selector=batch.kubernetes.io/job-name=${name}`], {
      signal,
    });
    const { running, terminated } = pod?.status?.containerStatuses?.find((one) => one.name === container)?.state ?? {};
    if (running || terminated) this.#pod = pod?.metadata.name;
    const killReason = pod?.status?.reason ?? (terminated?.reason === "OOMKilled" ? terminated.reason : undefined);
    if (terminated && killReason === undefined && pod?.metadata.deletionTimestamp === undefined) {
      await this.#printLog(LEASE_SECONDS * 1000, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        const problem = `the end of the output cannot be read: ${messageOf(error)}`;
        this.#deps.stdio.stderr.write(`warning: ${escapeOutput(problem)}\n`);
      });
      this.#hasExited = true;
      return terminated.exitCode ?? 1;
    }
    if (killReason !== undefined) {
      const parts = [`${killReason}${pod?.status?.message ? ` (${pod.status.message})` : ""}`, remedies[killReason]];
      throw this.#failure(`was killed: ${parts.filter(Boolean).join("; ")}`);
    }
    if (pod === undefined || pod.metadata.deletionTimestamp !== undefined) await this.#checkJob(pod);
    await this.#renew();
    if (running) await this.#printLog(RENEW_MS, signal);
    else await this.#showWait(pod);
    return undefined;
  }

  /** Throws if the Job will get no pod any more. @param pod a pod that is being deleted. */
  async #checkJob(pod: Pod | undefined): Promise<void> {
    const job = await this.#readJob(this.#deps.signal);
    if (job === undefined) throw this.#failure("was deleted");
    const failure = ["Failed", "FailureTarget"].map((type) => conditionOf(job, type)).find(Boolean);
    if (failure?.reason === "DeadlineExceeded")
      throw this.#failure(`was stopped, because this command did not reach Kubernetes for ${LEASE_SECONDS} s`);
    if (pod !== undefined || this.#pod !== undefined) throw this.#failure("lost its pod, which was deleted or evicted");
    if (failure) throw this.#failure(`has failed: ${describeCondition(failure)}`);
  }

  async #renew(): Promise<void> {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#renewedMs < RENEW_MS) return;
    const activeDeadlineSeconds = Math.ceil((nowMs - this.#createdMs) / 1000) + LEASE_SECONDS;
    const patch = `--patch=${JSON.stringify({ spec: { activeDeadlineSeconds } })}`;
    await this.#kubectl.run(["patch", JOBS, this.#request.name, "--type=merge", patch], { signal: this.#deps.signal });
    this.#renewedMs = nowMs;
  }

  /** Shows why the container has not started. Throws if that takes too long. */
  async #showWait(pod: Pod | undefined): Promise<void> {
    const { clock, output, signal } = this.#deps;
    const { name } = this.#request;
    const waitedMs = clock.monotonicMs() - this.#createdMs;
    const selector = `--field-selector=type=Warning,involvedObject.name=${pod?.metadata.name ?? name}`;
    // The events only explain the wait, so the right to list them is optional.
    const events =
      waitedMs < EXPLAIN_MS
        ? []
        : await this.#kubectl.list<{ readonly message?: string }>(["events", selector], { signal }).catch(() => []);
    const why = escapeControls(events.at(-1)?.message ?? (pod ? describePod(pod) : "it has no pod"));
    if (waitedMs >= START_MS) throw this.#failure(`has not started within ${START_MS / 60_000} minutes: ${why}`);
    output.status(`starting: ${why}`);
  }

  /** Prints the lines of the log that are new, until the container exits or `forMs` have passed. */
  async #printLog(forMs: number, signal: AbortSignal): Promise<void> {
    if (this.#pod === undefined) return;
    const { clock, output, stdio } = this.#deps;
    const late = new AbortController();
    const timer = clock.after(forMs, () => late.abort());
    const args = ["logs", `pod/${this.#pod}`, `--container=${this.#request.container}`, "--follow"];
    let lineCount = 0;
    try {
      const chunks = this.#kubectl.stream(args, { signal: AbortSignal.any([signal, late.signal]) });
      for await (const line of splitLines(chunks)) {
        if (++lineCount <= this.#shownLineCount) continue;
        this.#shownLineCount = lineCount;
        output.status("");
        // The log mixes both streams, and `pika` begins its error with its name.
        // Bypass `output`, which rewrites the commands that it finds, even in the name of a key.
        (line.startsWith("pika: ") ? stdio.stderr : stdio.stdout).write(`${escapeOutput(line)}\n`);
      }
    } catch (error) {
      if (!late.signal.aborted) throw error;
    } finally {
      timer.cancel();
    }
  }

  async #readJob(signal?: AbortSignal): Promise<WithConditions | undefined> {
    return await this.#kubectl.get<WithConditions>(JOBS, this.#request.name, { signal }).catch((error: unknown) => {
      if (codeOf(error) !== "NotFound") throw error;
      return undefined;
    });
  }

  #failure(what: string): OperatingError {
    return new OperatingError("JobFailed", `Job ${this.#request.name} ${what}`);
  }
}
