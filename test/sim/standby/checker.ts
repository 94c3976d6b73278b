/**
 * Checks a standby using only its slots' data and the source's history, and none of the replicator's marks, hashes or code.
 * 1. If the replicator reports a point in time as reached, the slots can reach that point or a later one with their staged data.
 * 2. A promoted table equals the source at the reported time, and is at least as new as was reported and requested.
 * 3. If a promotion reports writes that it could not apply (a shortfall), a real fault has caused that.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { Promotion, StandbyReport } from "../../../node/meta/api/standby-api.ts";
import { type ModelSlot, RETIMING_STEPS } from "./model-slot.ts";
import type { ModelSource } from "./model-source.ts";

/** The time within which a replicator must notice that a slot has lost data in a failover. */
const NOTICE_MS = 20_000;
/** `checkPromise` tries every combination of the slots' states, which doubles with each slot. Larger tables skip that check. */
const MAX_SEARCHED_SLOTS = 8;

interface Request {
  readonly promotion: Promotion;
  /** The point in time that the request names, directly or through a backup. Undefined for a promotion to the latest state. */
  readonly exactMs: number | undefined;
  readonly archivedMs: number;
}

export class Checker {
  readonly violations: string[] = [];
  hasStoreFailed = false;
  readonly #clock: Clock;
  readonly #source: ModelSource;
  readonly #slots: readonly ModelSlot[];
  readonly #requests: Request[] = [];
  #promisedMs: number | undefined;
  #excusedUntilMs = Number.NEGATIVE_INFINITY;
  #hasLostSealedData = false;

  constructor({ clock, source, slots }: { clock: Clock; source: ModelSource; slots: readonly ModelSlot[] }) {
    this.#clock = clock;
    this.#source = source;
    this.#slots = slots;
  }

  fail(violation: string): void {
    this.violations.push(`at ${Math.round(this.#clock.monotonicMs())} ms: ${violation}`);
  }

  noteRequest(promotion: Promotion): void {
    const { backups, archivedMs } = this.#source;
    this.#requests.push({ promotion, exactMs: promotion.timeMs ?? backups.get(promotion.backup ?? ""), archivedMs });
  }

  /** @param fail performs the failover of a slot, and returns whether the slot has lost data in a way that the design allows. */
  watchFailover(fail: () => boolean): void {
    const nowMs = this.#clock.monotonicMs();
    const wasSealed = this.#slots.every(({ state }) => state.sealed !== undefined);
    const isExcused = fail();
    if (isExcused || nowMs < this.#excusedUntilMs) this.#excusedUntilMs = nowMs + NOTICE_MS;
    if (isExcused) this.#promisedMs = undefined;
    this.#hasLostSealedData ||= isExcused && wasSealed;
    this.checkPromise();
  }

  /**
   * Checks a report at the moment when it is sent. Call it only for the active replicator, which has the highest claim number.
   */
  noteReport({ isFilled, reachedMs }: StandbyReport): void {
    if (isFilled === undefined || this.#clock.monotonicMs() < this.#excusedUntilMs) return;
    if (isFilled && this.#slots.some(({ state }) => state.data === undefined)) this.fail("filled with an empty slot");
    if (reachedMs === undefined) return;
    this.#promisedMs = reachedMs;
    this.checkPromise();
  }

  checkPromise(): void {
    const promisedMs = this.#promisedMs;
    if (promisedMs === undefined || this.#hasExactRequest() || this.#slots.length > MAX_SEARCHED_SLOTS) return;
    let choices: (number | undefined)[][] = [[]];
    for (const { possibleData } of this.#slots)
      choices = choices.flatMap((choice) => possibleData.map((data) => [...choice, data]));
    if (!choices.some((data) => (this.#source.findSpan(data)?.untilMs ?? 0) > promisedMs))
      this.fail(`the slots cannot reach the reported moment ${promisedMs}`);
  }

  checkPromotion({ reachedMs, shortfall, expired }: NonNullable<StandbyReport["promoted"]>): void {
    if (this.#hasLostSealedData) return;
    const acceptsLoss = this.#requests.some(({ promotion }) => promotion.acceptsLoss);
    const isSealed = (slot: ModelSlot) => slot.isSafelySealed || (acceptsLoss && slot.isSealedWithoutSlowFollower);
    if (!this.#slots.every(isSealed)) this.fail("promoted before every replica was sealed");
    const isRetimed = this.#slots.every(({ state }) => state.retimed === RETIMING_STEPS);
    const mustRetime = expired !== undefined || this.#requests.every(({ promotion }) => promotion.timeMs !== undefined);
    if (mustRetime && !(isRetimed && expired?.keyCount === RETIMING_STEPS * this.#slots.length))
      this.fail("promoted before every slot had counted its expiries");
    if (shortfall?.reason === "SlotsApart") {
      if (!acceptsLoss) this.fail("a loss was not accepted");
      if (this.#excusedUntilMs < 0) this.fail("the slots are apart although none has lost data");
      return;
    }
    const data = this.#slots.map(({ state }) => state.data);
    const span = this.#source.findSpan(data);
    if (span === undefined || reachedMs < span.fromMs || reachedMs >= span.untilMs) {
      this.fail(`the promoted table is not the source at ${reachedMs}`);
      return;
    }
    if (!this.#hasExactRequest() && span.untilMs <= (this.#promisedMs ?? 0))
      this.fail(`promoted before the reported moment ${this.#promisedMs}`);
    if (shortfall !== undefined) {
      const hasCause =
        shortfall.reason === "WritesLeftOut" ? acceptsLoss || this.#source.leftOut !== undefined : this.hasStoreFailed;
      const mayGiveUp = hasCause && this.#requests.some(({ exactMs }) => exactMs === undefined);
      if (!mayGiveUp) this.fail("the archive was given up without a reason");
      return;
    }
    const isMet = ({ exactMs, archivedMs }: Request): boolean =>
      data.join() === this.#source.dataAt(exactMs ?? Math.max(reachedMs, archivedMs)).join();
    if (!this.#requests.some(isMet)) this.fail("the promoted table is not at a requested moment, and has no shortfall");
  }

  /**
   * Whether a promotion to a specific time or backup was requested.
   * Such a promotion may discard staged data, and always needs the archive.
   */
  #hasExactRequest(): boolean {
    return this.#requests.some(({ exactMs }) => exactMs !== undefined);
  }
}
