/**
 * The work keys that a partial restore has in a live table: receipts, and large values that are not whole yet. Each name is
 * used once, so a command that arrives late from a broken connection cannot touch a later try. Every write of a work key
 * sets its expiry in the same transaction.
 */

import { randomUUID } from "node:crypto";
import type { Lane } from "../../../operator/redis/routed-server.ts";
import { workKeyBeside, workKeyOf } from "../../../operator/redis/writer/work-keys.ts";

/** `own` begins with `pika-import:`. `beside` begins with the key, so that the key patterns of a user usually allow it. */
export type WorkKeyForm = "own" | "beside";

/** How long a work key outlives its last write, in addition to the restore's patience. */
const SPARE_SECONDS = 600;

export class WorkKeySet {
  readonly seconds: number;
  readonly #lane: Lane;
  /** The database of each key that may exist. */
  readonly #open = new Map<Buffer, number>();

  constructor(lane: Lane, patienceSeconds: number) {
    this.seconds = Math.ceil(patienceSeconds) + SPARE_SECONDS;
    this.#lane = lane;
  }

  /** The forms to try, in this order. A user who may not read every key is not given a table's ranges. */
  get forms(): readonly WorkKeyForm[] {
    return this.#lane.target.hidesRanges ? ["beside", "own"] : ["own", "beside"];
  }

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** A new name in the slot of `key`, as far as that can be known. */
  createName(key: Buffer, form: WorkKeyForm): Buffer {
    const salt = randomUUID();
    return form === "own" ? workKeyOf(key, this.#lane.target.ranges, salt).name : workKeyBeside(key, salt);
  }

  /** Must precede the first write of a work key. */
  add(database: number, name: Buffer): void {
    this.#open.set(name, database);
  }

  /** Deletes all work keys. One that the target refuses to delete was never written, or expires. */
  async clear(lane: Lane = this.#lane): Promise<void> {
    for (const [name, database] of this.#open) {
      await lane.send(lane.target.leaderOf(name), [["DEL", name]], database);
      this.#open.delete(name);
    }
  }
}
