/**
 * Tracks the work keys that a partial restore creates in a live table.
 * They hold large values under construction, and the receipts that prove that a transaction ran (guarded-write.ts).
 * Each name is used only once, so a delayed command from a broken connection cannot affect a later attempt.
 * Every write of a work key sets its expiry in the same transaction.
 */

import { randomUUID } from "node:crypto";
import type { Lane } from "../../../operator/redis/routed-server.ts";
import { workKeyBeside, workKeyOf } from "../../../operator/redis/writer/work-keys.ts";

/**
 * How a work key is named. An `own` name begins with `pika-import:`.
 * A `beside` name begins with the restored key, so that a user's ACL key patterns usually allow it.
 */
export type WorkKeyForm = "own" | "beside";

/** A work key's TTL is the restore's retry period (`patienceSeconds`) plus this time. */
const SPARE_SECONDS = 600;

export class WorkKeySet {
  readonly seconds: number;
  readonly #lane: Lane;
  /** Maps each work key that may exist to its database. */
  readonly #open = new Map<Buffer, number>();

  constructor(lane: Lane, patienceSeconds: number) {
    this.seconds = Math.ceil(patienceSeconds) + SPARE_SECONDS;
    this.#lane = lane;
  }

  /**
   * The ways of naming a work key, in the order in which to try them.
   * A Range table hides its ranges from users who may not read every key.
   * `beside` then comes first, because it is likely to land in the right slot.
   */
  get forms(): readonly WorkKeyForm[] {
    return this.#lane.target.hidesRanges ? ["beside", "own"] : ["own", "beside"];
  }

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** Returns a new work key name. It is in the same slot as `key`, as far as the client can determine that. */
  createName(key: Buffer, form: WorkKeyForm): Buffer {
    const salt = randomUUID();
    return form === "own" ? workKeyOf(key, this.#lane.target.ranges, salt).name : workKeyBeside(key, salt);
  }

  /** Registers a work key for `clear`. Call it before the key's first write. */
  add(database: number, name: Buffer): void {
    this.#open.set(name, database);
  }

  /** Deletes all work keys. A refused delete is ignored, because that key was never written or will expire. */
  async clear(lane: Lane = this.#lane): Promise<void> {
    for (const [name, database] of this.#open) {
      await lane.send(lane.target.leaderOf(name), [["DEL", name]], database);
      this.#open.delete(name);
    }
  }
}
