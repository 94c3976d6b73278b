/**
 * Remembers which log positions the source's failovers have undone, so that the standby does not advance to them.
 * A slot's position that moves backwards counts as a failover only if its time moves forwards.
 * Other readers also use the archiver's id as evidence. This one is stricter, because a false alarm would make the standby copy
 * the slot again.
 */

import { present } from "../../../../node/base/assert.ts";
import { comparePositions, type SlotPosition } from "../../../../node/meta/api/backup-moment.ts";
import { MAX_ARCHIVE_LEAD_MS } from "../../../../node/meta/reports/clock-report.ts";
import { startsOf } from "../../../archive/core/continuity.ts";
import { SlotTrail, takeObject } from "../../../archive/core/slot-trail.ts";
import type { LogHeader, SlotCheckpoint } from "../../../archive/objects.ts";
import type { Standing } from "../../ports.ts";

const MAX_LOSSES_OF_SLOT = 64;

/** A failover has voided the positions after `kept`, up to and including `last`. */
interface Loss {
  readonly kept: SlotPosition;
  readonly last: SlotPosition;
  /** The approximate time of the failover: the first time that the archive has from the new leader. */
  readonly foundMs: number;
  /**
   * A log header that ends in this range is outdated if the slot's time in it is before `staleMs`.
   * A later time means that another failover has made these entries valid again.
   */
  readonly staleMs: number;
}

/** Describes how a log object's entries relate to those of the objects read before it. */
export interface ObjectAdditions {
  /** True if the log has a gap before this object, in at least one slot. */
  readonly followsBreak: boolean;
  /** The time of the earliest new entry in the log object, or Infinity if it has none. */
  readonly firstMs: number;
}

function includes({ kept, last }: Loss, position: SlotPosition): boolean {
  return comparePositions(kept, position) < 0 && comparePositions(position, last) <= 0;
}

export class VoidRanges {
  readonly #trails: SlotTrail[];
  /** For each slot, the ranges of log positions that failovers have undone. */
  #losses: Loss[][];

  /**
   * @param positions the standby's position in each slot.
   * @param knownMs maps a slot to a time at which the archive already had that position, if such a time is known.
   */
  constructor(positions: Standing["positions"], knownMs: ReadonlyMap<number, number>) {
    this.#trails = positions.map((end = { term: 0, index: 0, crc: 0 }, slot) => {
      const newestMs = knownMs.get(slot) ?? Number.POSITIVE_INFINITY;
      return new SlotTrail({ newest: end, end, newestMs, completeMs: 0, archiver: "" });
    });
    this.#losses = positions.map(() => []);
  }

  /** The slots in which the standby is ahead of every log object read so far. */
  get unreachedSlots(): number[] {
    return this.#trails.flatMap(({ state }, slot) => (state?.newestMs === Number.POSITIVE_INFINITY ? slot : []));
  }

  take(header: LogHeader): ObjectAdditions {
    const endOf = (slot: number) => present(this.#trails[slot]?.state, "a slot's trail").end;
    const followsBreak = startsOf(header).some((start, slot) => start > endOf(slot).index);
    let firstMs = Number.POSITIVE_INFINITY;
    for (const run of header.runs) {
      const { slot, previous, last } = run;
      const isNew = last.term > endOf(slot).term || comparePositions(previous, endOf(slot)) >= 0;
      if (isNew && !this.#hasVoidEnd(slot, header.slots[slot] as SlotCheckpoint))
        firstMs = Math.min(firstMs, run.firstMs);
      if (previous.term === last.term) continue;
      // The term has changed, so any further entries of the old term are undone.
      // A lagging archiver may still store such entries. `staleMs` gets a margin to cover them, because the old leader's clock
      // may have been ahead.
      const times = { foundMs: run.firstMs, staleMs: run.firstMs + MAX_ARCHIVE_LEAD_MS };
      this.#add(slot, { kept: previous, last: { term: last.term - 1, index: Number.MAX_SAFE_INTEGER }, ...times });
    }
    for (const { slot, voided, run } of takeObject(this.#trails, { header, timeMs: 0, run: "" })) {
      const { timeMs } = header.slots[slot] as SlotCheckpoint;
      if (voided !== undefined && run === undefined) this.#add(slot, { ...voided, foundMs: timeMs, staleMs: timeMs });
    }
    return { followsBreak, firstMs };
  }

  /** Whether this log object's last entries in any slot were undone by a failover, as far as the objects read so far show. */
  hasVoidEntries({ slots }: LogHeader): boolean {
    return slots.some((checkpoint, slot) => this.#hasVoidEnd(slot, checkpoint));
  }

  isVoid(slot: number, position: SlotPosition): boolean {
    return this.#of(slot).some((loss) => includes(loss, position));
  }

  /**
   * Whether this log object is too old for the standby's next cut, because it ends before one of the standby's `positions`.
   * If a failover has undone such a position, the rule is different:
   * the object is too old until all its slots reach the time of that failover.
   * An earlier cut could keep a transaction in one slot that another slot has lost.
   */
  isBehind({ slots }: LogHeader, positions: Standing["positions"]): boolean {
    const leastMs = slots.reduce((least, { timeMs }) => Math.min(least, timeMs), Number.POSITIVE_INFINITY);
    return slots.some(({ position }, slot) => {
      const own = positions[slot];
      if (own === undefined) return false;
      const losses = this.#of(slot).filter((loss) => includes(loss, own) && !includes(loss, position));
      return losses.length > 0 ? losses.every(({ foundMs }) => leastMs < foundMs) : comparePositions(own, position) > 0;
    });
  }

  /** Drops the voided ranges that no longer matter once the standby has reached a cut of this time. */
  forgetBefore(timeMs: number): void {
    this.#losses = this.#losses.map((losses) => losses.filter(({ staleMs }) => staleMs >= timeMs));
  }

  #hasVoidEnd(slot: number, { position, timeMs }: SlotCheckpoint): boolean {
    return this.#of(slot).some((loss) => timeMs < loss.staleMs && includes(loss, position));
  }

  #add(slot: number, loss: Loss): void {
    if (this.#of(slot).push(loss) > MAX_LOSSES_OF_SLOT) this.#of(slot).shift();
  }

  #of(slot: number): Loss[] {
    return this.#losses[slot] as Loss[];
  }
}
