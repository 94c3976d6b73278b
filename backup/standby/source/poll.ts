/** The inputs of one planning attempt, and the helpers that turn its cut into a Plan. */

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
  /** Where a promotion to a time or a backup ends. Undefined for other goals. */
  readonly end: MomentPlace | undefined;
}

export const REACHED: Plan = { kind: "reached" };

/** Converts a cut to a Plan. A cut that changes nothing is closed, and becomes `reached`. */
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
