/**
 * Runs a reconcile as a list of steps, and then writes the status (docs/operator.md, "Steps").
 * If a step returns a blocker, the later steps still run, so that one refused object cannot hold up the rest of a cluster.
 * The status reports the first blocker. An error inside `reportErrors` replaces that blocker.
 * A step cannot end the run. Only the list does that, with `stop`.
 */

import type { Clock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { ReconcileResult } from "../runtime/controller.ts";
import type { OperatorRuntime } from "../runtime/operator-runtime.ts";
import type { Caches, NamespaceCaches } from "./caches.ts";
import type { ClusterObserver } from "./cluster/observer.ts";
import type { OperatorSettings } from "./core/settings.ts";
import { type Blocker, retry } from "./core/task.ts";
import { forbiddenOf } from "./forbidden.ts";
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

/** A step returns nothing when it is done, or a blocker (wait, retry or fail) with its reason. */
export type StepResult = void | Blocker;
export type Step<Context> = (context: Context) => StepResult | Promise<StepResult>;

/** The step that skips all remaining steps. */
export function stop({ outcome }: StepContext): StepResult {
  outcome.isStopped = true;
}

export const isBlocked = ({ outcome }: StepContext): boolean => outcome.blocker !== undefined;

/**
 * Runs the steps, writes the status, and returns the requeue delay.
 * If a step throws, the remaining steps are skipped, and the status reports the error.
 * @throws that error after the status is written, unless it is a missing RBAC permission.
 */
export async function runReconcile<C extends StepContext>(
  context: C,
  steps: readonly Step<C>[],
  writeStatus: (context: C) => Promise<void>,
): Promise<ReconcileResult> {
  await runSteps(context, steps).catch((error) => {
    reportError(context, error);
    stop(context);
  });
  await writeStatus(context);
  const { error, requeueAfterMs } = context.outcome;
  if (error !== undefined) throw error;
  return Number.isFinite(requeueAfterMs) ? { requeueAfterMs } : {};
}

/**
 * Returns a step that runs `steps` for as long as `condition` is true. It is checked before each step.
 * If `condition` is a type guard, `steps` get the narrowed context type.
 */
export function when<C extends StepContext, N extends C>(
  condition: (context: C) => context is N,
  steps: Step<N>[],
): Step<C>;
export function when<C extends StepContext>(condition: (context: C) => boolean, steps: Step<C>[]): Step<C>;
export function when<C extends StepContext>(condition: (context: C) => boolean, steps: Step<C>[]): Step<C> {
  return (context) => runSteps(context, steps, condition);
}

/**
 * Combines `steps` into one step. If one of them throws, the remaining `steps` are skipped, but the reconcile continues.
 * The error is reported in the status.
 */
export function reportErrors<C extends StepContext>(steps: Step<C>[]): Step<C> {
  return (context) => runSteps(context, steps).catch((error) => reportError(context, error));
}

/**
 * Combines `steps` into one step. If one of them throws, the remaining `steps` are skipped, but the reconcile continues.
 * The error is saved in `outcome.error`, and does not appear in the status.
 */
export function deferErrors<C extends StepContext>(steps: Step<C>[]): Step<C> {
  return (context) =>
    runSteps(context, steps).catch((error) => {
      context.outcome.error = error;
    });
}

async function runSteps<C extends StepContext>(
  context: C,
  steps: readonly Step<C>[],
  condition: (context: C) => boolean = () => true,
): Promise<void> {
  const { outcome } = context;
  for (const step of steps) {
    if (outcome.isStopped || !condition(context)) return;
    const blocker = await step(context);
    if (blocker) outcome.blocker ??= blocker;
  }
}

/**
 * Makes `error` the blocker. Saves it for a retry with backoff, unless it is a missing permission.
 * @throws a conflict, which only shows that a cached object was stale. The retry sees the current object, and writes the status.
 */
function reportError({ outcome }: StepContext, error: unknown): void {
  if (statusOf(error) === 409) throw error;
  const forbidden = forbiddenOf(error);
  if (!forbidden) outcome.error = error;
  outcome.blocker = forbidden ?? retry("Failed", messageOf(error));
}
