/** What one attempt at a plan works with, and the step that ends it: the cut to a place of the archive. */

import type { MomentPlace } from "../../archive/core/named-place.ts";
import type { Plan, Standing } from "../ports.ts";
import type { CutMaker, MadeCut } from "./cut-maker.ts";
import type { GoalPlaces, Waiting } from "./goal-places.ts";
import type { MomentFinder } from "./moment-finder.ts";
import type { SourceLog } from "./source-log.ts";

export interface Poll {
  readonly tableName: string;
  readonly log: SourceLog;
  readonly places: GoalPlaces;
  readonly maker: CutMaker;
  readonly finder: MomentFinder;
  readonly standing: Standing;
  readonly signal: AbortSignal;
  readonly isPromotion: boolean;
  readonly limitMs: number;
  /** The time or the backup of a promotion. */
  readonly end: MomentPlace | undefined;
}

export const REACHED: Plan = { kind: "reached" };

/** A cut that changes nothing is closed, and gives `reached`. */
export async function toPlan(made: MadeCut | Waiting, standing: Standing, isFinal: boolean): Promise<Plan> {
  if (made.kind === "waiting") return made;
  const { place, steps, close } = made;
  if (steps.length > 0 || place.timeMs > standing.timeMs)
    return { kind: "cut", timeMs: Math.max(place.timeMs, standing.timeMs), steps, isFinal, close };
  await close();
  return REACHED;
}

export function describeBehind({ tableName }: Poll): string {
  const problem = `the archive of table ${tableName} has no moment yet that is as late as the standby's data`;
  return `${problem} and as old as the delay; if this lasts, check the source's archiver and its retention`;
}
