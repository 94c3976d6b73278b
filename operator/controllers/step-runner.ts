/**
 * Runs a reconcile as a list of steps, and then writes the status (docs/operator.md, "Steps").
 * A blocked step does not stop the later ones, so that one refused object cannot hold up the rest of a cluster.
 * The status reports the first blocker, unless a later step stops the list or fails.
 */

import type { Clock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import type { ReconcileResult } from "../runtime/controller.ts";
import type { OperatorRuntime } from "../runtime/operator-runtime.ts";
import type { Caches, NamespaceCaches } from "./caches.ts";
import type { ClusterObserver } from "./cluster/observer.ts";
import type { OperatorSettings } from "./core/settings.ts";
import { type Blocker, retry } from "./core/task.ts";
import { forbiddenOf, forbiddenOrThrow } from "./forbidden.ts";
import type { ManagerPoller } from "./manager-poller.ts";

/** The services that all reconcilers share. */
export interface ReconcilerDeps {
  readonly runtime: OperatorRuntime;
  readonly caches: Caches;
  readonly observer: ClusterObserver;
  readonly poller: ManagerPoller;
  readonly settings: OperatorSettings;
  readonly clock: Clock;
}

/** The argument of every step. It lives for one reconcile. */
export interface StepContext extends Omit<ReconcilerDeps, "caches"> {
  readonly caches: NamespaceCaches;
  readonly signal: AbortSignal;
  readonly outcome: Outcome;
}

/** The combined result of the steps that have run so far. */
export class Outcome {
  blocker: Blocker | undefined;
  isStopped = false;
  /** An error that is thrown after the status is written, so that the controller retries with backoff. */
  error: unknown;
  requeueAfterMs = Number.POSITIVE_INFINITY;

  /** Asks for another reconcile. The shortest of all requested delays wins. */
  requeue(...delaysMs: readonly (number | undefined)[]): void {
    this.requeueAfterMs = Math.min(this.requeueAfterMs, ...delaysMs.filter((delayMs) => delayMs !== undefined));
  }
}

/** A step returns nothing when it is done, a blocker (wait, retry or fail) with its reason, or `stop()`. */
export type StepResult = void | Blocker | { readonly kind: "Stop"; readonly blocker: Blocker | undefined };
export type Step<Context> = (context: Context) => StepResult | Promise<StepResult>;

/** Skips all remaining steps. The status reports `blocker` in place of any earlier one. */
export function stop(blocker?: Blocker): StepResult {
  return { kind: "Stop", blocker };
}

/**
 * Runs the steps, writes the status, and returns the requeue. A missing permission stops the list, and is reported.
 * @throws any other error of a step. The status is written first if the step is within `reportErrors` or `deferErrors`.
 */
export async function runReconcile<C extends StepContext>(
  context: C,
  steps: readonly Step<C>[],
  writeStatus: (context: C) => Promise<void>,
): Promise<ReconcileResult> {
  await runSteps(context, steps).catch((error) => record(context, stop(forbiddenOrThrow(error))));
  await writeStatus(context);
  const { error, requeueAfterMs } = context.outcome;
  if (error !== undefined) throw error;
  return Number.isFinite(requeueAfterMs) ? { requeueAfterMs } : {};
}

/** Runs `steps` if `condition` holds when the group is reached. A type guard gives the steps its narrower context. */
export function when<C extends StepContext, N extends C>(
  condition: (context: C) => context is N,
  steps: Step<N>[],
): Step<C>;
export function when<C extends StepContext>(condition: (context: C) => boolean, steps: Step<C>[]): Step<C>;
export function when<C extends StepContext>(condition: (context: C) => boolean, steps: Step<C>[]): Step<C> {
  return (context) => (condition(context) ? runSteps(context, steps) : undefined);
}

/** An error in one of `steps` skips only the rest of this group, and becomes the reason in the status. */
export function reportErrors<C extends StepContext>(steps: Step<C>[]): Step<C> {
  return (context) =>
    runSteps(context, steps).catch((error) => {
      const forbidden = forbiddenOf(error);
      context.outcome.blocker = forbidden ?? retry("Failed", messageOf(error));
      if (!forbidden) context.outcome.error = error;
    });
}

/** An error in one of `steps` skips only the rest of this group, and does not appear in the status. */
export function deferErrors<C extends StepContext>(steps: Step<C>[]): Step<C> {
  return (context) =>
    runSteps(context, steps).catch((error) => {
      context.outcome.error = error;
    });
}

async function runSteps<C extends StepContext>(context: C, steps: readonly Step<C>[]): Promise<void> {
  for (const step of steps) if (!context.outcome.isStopped) record(context, await step(context));
}

function record({ outcome }: StepContext, result: StepResult): void {
  if (!result) return;
  outcome.isStopped = result.kind === "Stop";
  outcome.blocker = result.kind === "Stop" ? result.blocker : (outcome.blocker ?? result);
}
