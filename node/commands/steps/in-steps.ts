/**
 * Commands whose work grows with their data are written as generators (base/steps.ts). The same code then runs in one go, or over
 * many event-loop iterations (shard/long-runs/stepped-run.ts), with the same reply and effect.
 *
 * Such a command keeps nothing in a module's variables across a `yield`, because other commands run there. It gets its
 * collections and records as `tools`: one shared set while it runs in one go, and a set of its own in steps.
 */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { LONG } from "./reply-part.ts";

/** A command that can run in steps is tried in one go for this many pauses: about 4,096 elements, or 1 MiB. */
const SHORT_PAUSES = 64;

/**
 * A hook that runs in the transaction that commits a command prepared earlier.
 * It corrects time-dependent results, such as an expiry.
 */
export type AtCommit = (tx: Transaction) => void;

export interface Stepping {
  readonly begin: (context: DataContext) => Steps<AtCommit | void>;
  /** The command writes the header of its reply last, so no part of the reply may leave before the end. */
  readonly keepsReply: boolean;
  /**
   * Rewrites a command's relative time as an absolute time. The rewritten command is logged, because the log entry has the time
   * of the last step. A write needs this if it stores the time in too many places for an `AtCommit` to correct.
   */
  readonly pinTime?: ((argv: Argv, nowMs: number) => Argv) | undefined;
}

type SteppedExecute = DataCommand["execute"] & { readonly stepping?: Stepping };

let pausesLeft = Number.POSITIVE_INFINITY;

/** Begins a short try: until `endShortTry`, `finishUnlessLong` throws LONG once the work exceeds SHORT_PAUSES pauses. */
export function beginShortTry(): void {
  pausesLeft = SHORT_PAUSES;
}

export function endShortTry(): void {
  pausesLeft = Number.POSITIVE_INFINITY;
}

/** Runs `steps` to the end without pausing. @throws LONG if a short try (`beginShortTry`) has used up its pauses. */
export function finishUnlessLong<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const next = steps.next();
    if (next.done) return next.value;
    if (pausesLeft-- <= 0) throw LONG;
  }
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
