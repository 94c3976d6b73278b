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

/** Runs in the transaction that commits a command which was prepared earlier. It corrects what depends on the time. */
export type AtCommit = (tx: Transaction) => void;

export interface Stepping {
  readonly begin: (context: DataContext) => Steps<AtCommit | void>;
  /** The command writes the header of its reply last, so no part of the reply may leave before the end. */
  readonly keepsReply: boolean;
  /**
   * For a write with a time that counts from now, and that is stored in too many places for an AtCommit: the same command with
   * the absolute time. That is what the log gets, because its entry has the time of the last step.
   */
  readonly pinTime?: ((argv: Argv, nowMs: number) => Argv) | undefined;
}

type SteppedExecute = DataCommand["execute"] & { readonly stepping?: Stepping };

let pausesLeft = Number.POSITIVE_INFINITY;

/** From here to `endShortTry`, work that turns out to be long throws LONG. */
export function beginShortTry(): void {
  pausesLeft = SHORT_PAUSES;
}

export function endShortTry(): void {
  pausesLeft = Number.POSITIVE_INFINITY;
}

/** Does all the work now. @throws LONG within a short try, once that has used up its pauses. */
export function finishUnlessLong<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const next = steps.next();
    if (next.done) return next.value;
    if (pausesLeft-- <= 0) throw LONG;
  }
}

/** For a command that makes all its objects itself. */
export function noTools(): void {}

/** The `execute` of a command's row. */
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

/** Undefined for a command that was not made by `inSteps`. */
export function steppingOf(command: Pick<DataCommand, "execute">): Stepping | undefined {
  return (command.execute as SteppedExecute).stepping;
}
