/**
 * The queue of heavy commands. They wait here in the order of their arrival and run in slices of the node's time account,
 * so a small command waits for one slice and not for forty large commands.
 * Invariant: each slice does at least one job. The callers bound the jobs: a lane, a connection and a long run have at most
 * one here.
 */

import { Pace } from "../../base/time/pace.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import { WORK_KINDS } from "../../base/time/work-kinds.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Turn } from "./turn.ts";

/** What heavy commands, or one connection's pipeline, may take of a turn before they come here. */
export const SLICE_MS = WORK_KINDS.command.sliceMs;
/** What commands of unknown cost may take of a turn together before the next ones come here. */
const DIRECT_MS = 8;

export class Backlog {
  readonly #turn: Turn;
  readonly #pace: Pace;
  readonly #jobs: { readonly table: TableId | undefined; readonly run: () => void }[] = [];
  /** What commands have taken outside a slice, and the number of their turn. */
  #directMs = 0;
  #directTurn = -1;
  /** What the running slice has left for commands. Undefined outside a slice. */
  #sliceLeftMs: number | undefined;
  #isScheduled = false;

  constructor(turn: Turn, account: TimeAccount) {
    this.#turn = turn;
    this.#pace = new Pace(account, "command");
  }

  /** Whether a command that may take long can run now. One that is known to be heavy does not pass those that wait. */
  admits(isHeavy: boolean): boolean {
    if (this.#sliceLeftMs !== undefined) return this.#sliceLeftMs >= 0;
    const spentMs = this.#directTurn === this.#turn.number ? this.#directMs : 0;
    return isHeavy ? spentMs < SLICE_MS && this.#jobs.length === 0 : spentMs < DIRECT_MS;
  }

  /** A command that was admitted has taken so long. */
  spend(elapsedMs: number): void {
    if (this.#sliceLeftMs !== undefined) {
      this.#sliceLeftMs -= elapsedMs;
      return;
    }
    if (this.#directTurn !== this.#turn.number) this.#directMs = 0;
    this.#directTurn = this.#turn.number;
    this.#directMs += elapsedMs;
    this.#turn.schedule();
  }

  /** @param table is charged for the job. */
  add(run: () => void, table: TableId | undefined): void {
    this.#jobs.push({ table, run });
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#pace.onNextSlice(this.#runSlice);
  }

  readonly #runSlice = (): void => {
    const pace = this.#pace;
    this.#sliceLeftMs = pace.leftMs;
    do {
      const job = this.#jobs.shift();
      pace.chargeTo(job?.table);
      job?.run();
    } while (this.#jobs.length > 0 && !pace.isOver() && !this.#turn.isHalfFull);
    this.#sliceLeftMs = undefined;
    this.#isScheduled = false;
    if (this.#jobs.length > 0) this.#schedule();
  };
}
