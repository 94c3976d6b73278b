/**
 * Supports commands whose work grows with their data. They are written as generators (base/steps.ts).
 * The same code can then run in one go, or in steps over many event-loop iterations (shard/long-runs/stepped-run.ts).
 * The reply and the effect are the same either way.
 *
 * Other commands may run at each `yield`, so a generator must not keep state in module-level variables.
 * Instead it receives its reusable objects, such as collections and records, as `tools`.
 * Executions in one go share the same tools. Each execution in steps gets new ones.
 */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { LONG } from "./reply-part.ts";

/**
 * A command that can run in steps is first tried in one go. The try is abandoned after this many yields, which is about 4,096
 * elements or 1 MiB of work.
 */
const SHORT_PAUSES = 64;
/** A try that changes more elements than this would be abandoned near its end, if not before. */
const SHORT_ELEMENTS = 2500;

/**
 * A hook that a write in steps can return. It runs in the transaction that finally commits the write.
 * Time has passed since the first step, so the hook corrects results that depend on the clock, such as an expiry.
 */
export type AtCommit = (tx: Transaction) => void;

export interface Stepping {
  readonly begin: (context: DataContext) => Steps<AtCommit | void>;
  /** Whether the whole reply must be held back until the last step. Set it if the command writes the reply's header last. */
  readonly keepsReply: boolean;
  /**
   * Rewrites the command's relative expiry as an absolute time. The rewritten command is the one that is logged.
   * The log entry has the time of the last step, so a replay of the original would compute a later expiry.
   * Set this for a write that stores the expiry in too many places for an `AtCommit` hook to correct.
   */
  readonly pinTime?: ((argv: Argv, nowMs: number) => Argv) | undefined;
}

type SteppedExecute = DataCommand["execute"] & { readonly stepping?: Stepping };

let pausesLeft = Number.POSITIVE_INFINITY;

/**
 * Starts an attempt to run a command in one go. Until `endShortTry` is called, `finishUnlessLong` gives up after SHORT_PAUSES
 * yields and throws LONG.
 */
export function beginShortTry(): void {
  pausesLeft = SHORT_PAUSES;
}

export function endShortTry(): void {
  pausesLeft = Number.POSITIVE_INFINITY;
}

/**
 * Runs the generator `steps` to its end without pausing.
 * @throws LONG if there have been more than SHORT_PAUSES yields since `beginShortTry`. After `endShortTry`, there is no limit.
 */
export function finishUnlessLong<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const next = steps.next();
    if (next.done) return next.value;
    if (pausesLeft-- <= 0) throw LONG;
  }
}

/**
 * Abandons a try in one go at once if the command is about to change too many elements, so that no work is done twice.
 * @throws LONG
 */
export function expectChanges(elementCount: number): void {
  if (elementCount > SHORT_ELEMENTS && Number.isFinite(pausesLeft)) throw LONG;
}

/** The `makeTools` argument of `inSteps` for a command that needs no reusable objects. */
export function noTools(): void {}

/** Turns the generator `work` into a command's `execute` function, which can run in one go or in steps. */
export function inSteps<Tools>(
  makeTools: () => Tools,
  work: (context: DataContext, tools: Tools) => Steps<AtCommit | void>,
  { keepsReply = false, pinTime }: Partial<Omit<Stepping, "begin">> = {},
): DataCommand["execute"] {
  let shared: Tools | undefined;
  const execute = (context: DataContext): void => {
    const isShort = context.part?.isShort === true;
    shared ??= makeTools();
    if (isShort) beginShortTry();
    try {
      finishUnlessLong(work(context, shared));
    } finally {
      if (isShort) endShortTry();
    }
  };
  const stepping: Stepping = { begin: (context) => work(context, makeTools()), keepsReply, pinTime };
  return Object.assign(execute, { stepping });
}

/** Returns how to run the command in steps, or undefined if it does not use `inSteps`. */
export function steppingOf(command: Pick<DataCommand, "execute">): Stepping | undefined {
  return (command.execute as SteppedExecute).stepping;
}
