/**
 * Advances the time of idle slots. Expired records are removed only up to the time of a slot's last entry (expirer.ts), so a slot
 * without writes would keep them forever. The leader therefore logs a no-op when records have expired.
 * Each replica then removes them itself.
 *
 * Invariants:
 * - A slot without expired records gets no entry.
 * - A slot gets at most one entry per round.
 * - A slot gets an entry only every few seconds until the records that expired by its last entry have been removed.
 */

import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { Shards } from "../shards.ts";
import type { SlotShard } from "../slot-shard.ts";

/**
 * How often the slots are checked for expired records.
 * An expired record may stay in the key count for this long, or longer if no flush has added it to the expiry index yet.
 */
const ROUND_MS = 500;
/** The most no-op entries per round. That is about 40 KiB of log a second, however many slots there are. */
const ROUND_ENTRIES = 256;

export interface ExpiryClockDeps {
  readonly clock: Clock;
  readonly shards: Shards;
}

export class ExpiryClock {
  /** Set by DEBUG SET-ACTIVE-EXPIRE. */
  isEnabled = true;
  /** The number of no-op entries that this class has logged since the node started. */
  entryCount = 0;
  readonly #deps: ExpiryClockDeps;
  #timer: Timer | undefined;

  constructor(deps: ExpiryClockDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#timer = every(this.#deps.clock, ROUND_MS, () => this.tick());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Runs one round. If too many slots are due, those with the oldest expiries go first. */
  tick(): void {
    if (!this.isEnabled) return;
    const { shards } = this.#deps;
    const due: SlotShard[] = [];
    for (const shard of shards.all()) if (shard.isExpiryDue()) due.push(shard);
    if (due.length === 0) return;
    if (due.length > ROUND_ENTRIES) due.sort((a, b) => a.data.nextExpiryMs - b.data.nextExpiryMs);
    for (const shard of due.slice(0, ROUND_ENTRIES)) if (shard.advanceTime()) this.entryCount++;
    shards.requestEnd();
  }
}
