/**
 * The target of a partial restore: a table that clients are using. It has one connection to each node, and the operations that
 * the writers of small and large values share.
 */

import type { Patience } from "../../../operator/redis/patience.ts";
import type { Lane, Result } from "../../../operator/redis/routed-server.ts";
import type { Expiry } from "../../../operator/redis/writer/values.ts";
import { type GuardedOutcome, type GuardedRequest, GuardedWrite, isError, type KeyWrite } from "./guarded-write.ts";
import type { Outcomes } from "./outcomes.ts";
import type { WorkKeyForm, WorkKeySet } from "./work-key-set.ts";

export interface LiveTableDeps {
  readonly lane: Lane;
  readonly patience: Patience;
  readonly workKeys: WorkKeySet;
  readonly outcomes: Outcomes;
}

/**
 * The most attempts to write one key. An attempt fails if its transaction is cancelled,
 * or if the target loses part of a large value.
 */
export const MAX_TRIES = 20;
/** UNKNOWN and UNSTEADY are reasons that the user sees for a key that was not restored. */
export const UNKNOWN =
  "the reply was lost, and the user may write no work key that would show the outcome; check the key";
export const UNSTEADY = "the target has cancelled or lost every try to write it";
/** Matches the errors that are caused by a work key's name. A name of another WorkKeyForm may then succeed. */
export const WRONG_WORK_KEY = /^(NOPERM .*to access .*key|CROSSSLOT|ERR key is too long)/;

export class LiveTable {
  readonly isReplacing: boolean;
  readonly lane: Lane;
  readonly patience: Patience;
  readonly workKeys: WorkKeySet;
  readonly outcomes: Outcomes;

  constructor(isReplacing: boolean, { lane, patience, workKeys, outcomes }: LiveTableDeps) {
    this.isReplacing = isReplacing;
    this.lane = lane;
    this.patience = patience;
    this.workKeys = workKeys;
    this.outcomes = outcomes;
  }

  /** For a dry run: notes what a restore would do. */
  async preview(database: number, values: readonly { readonly key: Buffer }[]): Promise<void> {
    const { outcomes } = this;
    const counts = await this.#lookUp(database, values);
    for (const [index, { key }] of values.entries()) {
      const count = counts[index];
      if (isError(count)) outcomes.noteRefused(database, key, count);
      else outcomes.note(count === 0 ? "restored" : this.isReplacing ? "replaced" : "kept", database, key);
    }
  }

  /**
   * Returns the values that must be written, and records the outcome of the others.
   * A value is dropped if the target refuses its key, or if the key exists and `--replace` is not set.
   * Existing keys must be dropped before WATCH, because clients that keep writing them would cancel every transaction.
   */
  async dropSettled<Value extends { readonly key: Buffer }>(
    database: number,
    values: readonly Value[],
  ): Promise<Value[]> {
    const { outcomes } = this;
    const counts = await this.#lookUp(database, values);
    return values.filter(({ key }, index) => {
      const count = counts[index];
      if (isError(count)) outcomes.noteRefused(database, key, count);
      else if (count === 0 || this.isReplacing) return true;
      else outcomes.note("kept", database, key);
      return false;
    });
  }

  /** Returns the result of EXISTS for each key. If the target refuses the database, every result is that error. */
  #lookUp(database: number, values: readonly { readonly key: Buffer }[]): Promise<Result[]> {
    const { lane } = this;
    const lookUp = async () => {
      const results = new Map<Buffer, Result>();
      for (const [node, keys] of Map.groupBy(
        values.map(({ key }) => key),
        (key) => lane.target.leaderOf(key),
      )) {
        const counts = await lane.send(
          node,
          keys.map((key) => ["EXISTS", key]),
          database,
        );
        for (const [index, key] of keys.entries()) results.set(key, counts[index] as Result);
      }
      return values.map(({ key }) => results.get(key) as Result);
    };
    return this.insist(lookUp).catch((error: unknown) => {
      if (isError(error) && error.code === "Refused") return values.map(() => error);
      throw error;
    });
  }

  /**
   * Writes the keys in one transaction. If the connection breaks, it reconnects to find out whether the transaction ran.
   * @param form how to name the work key that proves this. Without a form, the outcome may be `unknown`.
   */
  async commit<Write extends KeyWrite>(
    request: Pick<GuardedRequest<Write>, "database" | "writes" | "verify">,
    form: WorkKeyForm | undefined,
  ): Promise<GuardedOutcome<Write>> {
    const { lane, workKeys } = this;
    const name = form && workKeys.createName((request.writes[0] as Write).key, form);
    if (name !== undefined) workKeys.add(request.database, name);
    const receipt = name && { name, seconds: workKeys.seconds };
    const write = new GuardedWrite(lane, { ...request, receipt, isReplacing: this.isReplacing });
    return await this.insist(() => write.advance());
  }

  /** Deletes the work keys. If that fails, they are deleted by the next call or at the end of the restore. */
  async clearWorkKeys(): Promise<void> {
    const { lane, workKeys } = this;
    if (!workKeys.isEmpty) await lane.attempt(() => workKeys.clear()).catch(() => {});
  }

  /** Whether an expiry time has passed on the target's clock. A `timeMs` of 0 means no expiry. */
  hasPassed(timeMs: number): boolean {
    return timeMs !== 0 && timeMs <= this.lane.target.nowMs();
  }

  insist<Value>(work: () => Promise<Value>): Promise<Value> {
    const { lane, patience } = this;
    return patience.insist(() => lane.attempt(work));
  }
}

/** Returns the expiry in ms since 1970, or 0 for never. An archive has no relative expiries. */
export function wallMsOf(expiry: Expiry): number {
  return expiry !== undefined && "wallMs" in expiry ? Math.min(expiry.wallMs, Number.MAX_SAFE_INTEGER) : 0;
}
