/**
 * Reuses a MomentFinder from one plan to the next, so that a standby reads each log header only once.
 *
 * Invariant: the finder is discarded if the standby moves anywhere other than to the moment that the finder chose.
 */

import { isSamePosition } from "../../archive/core/chain.ts";
import type { Standing } from "../ports.ts";
import type { CutMoment } from "./core/moment-queue.ts";
import type { MomentFinder } from "./moment-finder.ts";

export class FinderCache {
  finder: MomentFinder | undefined;
  #standing: Standing | undefined;
  #expected: { readonly standing: Standing; readonly moment: CutMoment } | undefined;

  /**
   * Records where the standby will be once the current plan is applied.
   * The next `moveTo` keeps the finder if the standby has arrived there.
   */
  expect(standing: Standing, moment: CutMoment): void {
    this.#expected = { standing, moment };
  }

  /**
   * Updates the cached finder to the standby's current positions, or drops it if they are unexpected. Call this before each plan.
   * Returns whether any slot's position has changed since the last call.
   */
  moveTo(standing: Standing): boolean {
    const [before, expected] = [this.#standing, this.#expected];
    if (expected !== undefined && isSameStanding(standing, expected.standing))
      this.finder?.moveTo(expected.moment, standing.positions);
    else if (!isSameStanding(standing, before)) this.finder = undefined;
    this.#standing = standing;
    this.#expected = undefined;
    return !hasSamePositions(standing, before);
  }
}

function isSameStanding(a: Standing, b: Standing | undefined): boolean {
  return a.timeMs === b?.timeMs && hasSamePositions(a, b);
}

function hasSamePositions(a: Standing, b: Standing | undefined): boolean {
  return a.positions.every((one, slot) => {
    const other = b?.positions[slot];
    return one === undefined || other === undefined ? one === other : isSamePosition(one, other);
  });
}
