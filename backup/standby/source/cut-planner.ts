/**
 * Plans a standby's next cut in the archive of one source table.
 *
 * Invariants
 * 1. A cut has the entries that a restore of its moment has, and is not before the standby's time.
 * 2. No slot goes back on its chain. It is copied only if it has no position, or the archive does not lead on from it.
 * 3. Its state is only a cache. A standing that is not the result of the last plan makes it read the archive again.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { comparePositions } from "../../../node/meta/api/backup-moment.ts";
import type { CatalogTable } from "../../archive/catalog.ts";
import { isSamePosition } from "../../archive/core/chain.ts";
import type { MomentPlace } from "../../archive/core/named-place.ts";
import { isComplete } from "../../archive/log-times.ts";
import { endsOfCheckpoint } from "../../archive/time-places.ts";
import type { ObjectStore } from "../../store/object-store.ts";
import type { CutPlan, Goal, Plan, Standing } from "../ports.ts";
import { type Choice, type CutMoment, isSameMoment } from "./core/moment-queue.ts";
import { CutMaker, type MadeCut } from "./cut-maker.ts";
import { SourceWatch } from "./find-source.ts";
import { GoalPlaces, type Waiting, waiting } from "./goal-places.ts";
import { findLaterEntries, hasCommands, isNoExpiry } from "./later-entries.ts";
import { findLeftOut } from "./left-out.ts";
import { MomentFinder } from "./moment-finder.ts";
import type { Breaks } from "./routes.ts";
import { SourceLog } from "./source-log.ts";

/** A plan begins again without an object whose entries are damaged, so many times. */
const MAX_ATTEMPTS = 8;
/** The standby takes all other moments before one of these ends a promotion. */
const LATEST_PROBLEMS = ["ArchiveDamaged", "ClockWrong", "NothingRestorable"];
const REACHED: Plan = { kind: "reached" };

export interface FollowerDeps {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Large cuts are spooled below it. "" means the system's temporary directory. */
  readonly scratchDirectory: string;
}

/** One call of `plan`. */
interface Poll {
  readonly standing: Standing;
  readonly finder: MomentFinder;
  readonly signal: AbortSignal;
  readonly isPromotion: boolean;
  readonly limitMs: number;
  /** The time or the backup of a promotion. */
  readonly end: MomentPlace | undefined;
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

function toPlan({ place, steps, close }: MadeCut, standing: Standing, isFinal: boolean): CutPlan {
  return { kind: "cut", timeMs: Math.max(place.timeMs, standing.timeMs), steps, isFinal, close };
}

function changesNothing({ place, steps }: MadeCut, standing: Standing): boolean {
  return steps.length === 0 && place.timeMs <= standing.timeMs;
}

function passed(end: MomentPlace, what: string): Plan {
  const goal = `${end.ends === undefined ? "the time" : "the backup"} of the promotion (${formatTime(end.timeMs)})`;
  const remedy = "promote it to a later moment or to the latest, or restore that moment into a new table";
  return { kind: "passed", message: `the standby has already applied ${what} after ${goal}; ${remedy}` };
}

function standingAfter({ positions }: Standing, { steps, timeMs }: Pick<CutPlan, "steps" | "timeMs">): Standing {
  const after = [...positions];
  for (const { slot, last } of steps) after[slot] = last;
  return { positions: after, timeMs };
}

export class CutPlanner {
  readonly #source: CatalogTable;
  readonly #log: SourceLog;
  readonly #places: GoalPlaces;
  readonly #maker: CutMaker;
  readonly #watch: SourceWatch;
  /** It has read the archive for `#standing`. */
  #finder: MomentFinder | undefined;
  #standing: Standing | undefined;
  /** Where the last plan leads, if its moment was the finder's choice. */
  #expected: { readonly standing: Standing; readonly moment: CutMoment } | undefined;

  constructor(source: CatalogTable, scratchId: string, deps: FollowerDeps) {
    this.#source = source;
    this.#log = new SourceLog({ folder: source.folder, slots: source.table.slots }, deps);
    this.#places = new GoalPlaces(source, this.#log);
    this.#maker = new CutMaker(this.#log, { parent: deps.scratchDirectory, id: scratchId }, deps);
    this.#watch = new SourceWatch(source, deps);
  }

  async plan({ positions, timeMs }: Standing, goal: Goal, signal: AbortSignal): Promise<Plan> {
    const standing = {
      positions: Array.from({ length: this.#source.table.slots }, (_, slot) => positions[slot]),
      timeMs,
    };
    this.#moveTo(standing);
    if (goal.kind === "follow" || goal.backup !== undefined || goal.timeMs !== undefined)
      return this.#planPastDamage(standing, goal, signal);
    // It is read first, so that what a running source adds meanwhile does not count as left out.
    const newest = (await this.#log.end.read({ signal })).log;
    const replaced = await this.#watch.findReplacement({ signal });
    const plan = await this.#planPastDamage(standing, goal, signal);
    if (plan.kind !== "reached" && !(plan.kind === "cut" && plan.isFinal)) return plan;
    const reached = plan.kind === "cut" ? standingAfter(standing, plan) : standing;
    try {
      const leftOut = replaced ?? (newest && (await findLeftOut(this.#log, { reached, newest }, { signal })));
      return leftOut === undefined ? plan : { ...plan, leftOut };
    } catch (error) {
      if (plan.kind === "cut") await plan.close();
      throw error;
    }
  }

  /** Begins again if it meets an object whose entries are damaged, or a new gap. */
  async #planPastDamage(standing: Standing, goal: Goal, signal: AbortSignal): Promise<Plan> {
    const { cache } = this.#log;
    for (let attempt = 1; ; attempt++) {
      const [{ badBodyCount }, hadGap] = [cache, this.#maker.hasGap];
      // The object that closes a gap may have a key that no listing has repeated.
      if (hadGap) this.#finder = undefined;
      try {
        const plan = await this.#planOnce(standing, goal, signal);
        if (plan.kind !== "waiting" || hadGap || !this.#maker.hasGap) return plan;
      } catch (error) {
        if (cache.badBodyCount === badBodyCount || attempt >= MAX_ATTEMPTS) throw error;
        this.#finder = undefined;
      }
    }
  }

  #moveTo(standing: Standing): void {
    if (!hasSamePositions(standing, this.#standing)) this.#maker.forgetGap();
    const expected = this.#expected;
    if (expected !== undefined && isSameStanding(standing, expected.standing))
      this.#finder?.moveTo(expected.moment, standing.positions);
    else if (!isSameStanding(standing, this.#standing)) this.#finder = undefined;
    this.#standing = standing;
    this.#expected = undefined;
  }

  async #planOnce(standing: Standing, goal: Goal, signal: AbortSignal): Promise<Plan> {
    const call = { signal };
    const end = await this.#findEnd(goal, signal);
    if (end !== undefined && "kind" in end) return end;
    const delayMs = goal.kind === "follow" ? goal.delayMs : 0;
    const newestMs = delayMs > 0 ? (await this.#log.end.nowMs(call)) - delayMs : Number.MAX_SAFE_INTEGER;
    const limitMs = end?.timeMs ?? Math.min(newestMs, (goal.kind === "follow" && goal.untilMs) || newestMs);
    const { positions, timeMs } = standing;
    const needsFill = timeMs === 0 && positions.includes(undefined);
    if (needsFill || (timeMs === 0 && this.#finder === undefined)) {
      const place = end ?? (await this.#places.findNewest(limitMs, call));
      if ("kind" in place) return (await this.#watch.findProblem(this.#log.end.quietMs, call)) ?? place;
      if (needsFill) return this.#maker.fill({ place, positions }, signal);
      this.#finder = new MomentFinder(this.#log, {
        positions,
        timeMs: await this.#places.findFillMs(place, positions, call),
      });
    }
    this.#finder ??= new MomentFinder(this.#log, standing);
    this.#finder.beginPoll();
    return this.#advance({
      standing,
      finder: this.#finder,
      signal,
      isPromotion: goal.kind === "promote",
      limitMs,
      end,
    });
  }

  async #findEnd(goal: Goal, signal: AbortSignal): Promise<MomentPlace | Waiting | undefined> {
    if (goal.kind === "follow") return undefined;
    if (goal.backup !== undefined) return this.#places.findBackup(goal.backup, { signal });
    return goal.timeMs === undefined ? undefined : this.#places.findTime(goal.timeMs, { signal });
  }

  /** Takes the finder's next moment, until only the last cut of a promotion is left. */
  async #advance(poll: Poll): Promise<Plan> {
    const { standing, finder, signal, limitMs, end } = poll;
    const { positions } = standing;
    for (let floorMs = Math.max(standing.timeMs, finder.startMs); ; ) {
      const choice = await finder.choose({ floorMs, limitMs }, { signal });
      if (end !== undefined && !(await this.#isBeforeEnd(choice, end, signal))) return this.#planEnd(poll, end);
      const from = choice?.logKey ?? finder.firstKey;
      if (from !== undefined && finder.done === undefined) {
        // After a failover in the standby a slot may be ahead. The others then follow it, whatever the delay says.
        const moment = { timeMs: choice?.timeMs ?? floorMs };
        const { lastMs } = await findLaterEntries(this.#log, { positions, moment, from }, { signal });
        if (lastMs > 0) {
          floorMs = lastMs;
          continue;
        }
      }
      const isDone = choice === undefined || isSameMoment(choice, finder.done);
      let isFinal = choice?.hasMore !== true;
      if (poll.isPromotion && isFinal) {
        const latest = await this.#findLatest(poll, choice);
        if (latest instanceof OperatingError && isDone) throw latest;
        if (latest instanceof OperatingError) isFinal = false;
        else if (latest !== undefined) return this.#planLast(poll, latest, positions);
      }
      if (choice === undefined || isDone)
        return this.#explainRest(poll, choice !== undefined || finder.done !== undefined);
      const place = { folder: this.#source.folder, timeMs: choice.timeMs, logKey: choice.logKey };
      const findLast = choice.hasMore ? (breaks: Breaks) => this.#findRepairPlace(poll, breaks) : undefined;
      const made = await this.#maker.make({ place, positions, findLast }, signal);
      if (made.kind === "waiting") return made;
      if (changesNothing(made, standing)) {
        await made.close();
        finder.moveTo(choice, positions);
        continue;
      }
      const after = standingAfter(standing, { steps: made.steps, timeMs: place.timeMs });
      if (made.place === place) this.#expected = { standing: after, moment: choice };
      return toPlan(made, standing, isFinal);
    }
  }

  /** There is no cut to make. */
  async #explainRest({ finder, signal, isPromotion }: Poll, isAtCut: boolean): Promise<Plan> {
    const problem =
      !isPromotion && finder.isCaughtUp && (await this.#watch.findProblem(this.#log.end.quietMs, { signal }));
    return problem || (isAtCut ? REACHED : waiting("ArchiveBehind", this.#describeBehind()));
  }

  #describeBehind(): string {
    const problem = `the archive of table ${this.#source.table.name} has no moment yet that is as late as the standby's data`;
    return `${problem} and as old as the delay; if this lasts, check the source's archiver and its retention`;
  }

  /** Whether the choice is a cut of the backlog on the way to the end. */
  async #isBeforeEnd(choice: Choice | undefined, { timeMs, ends }: MomentPlace, signal: AbortSignal): Promise<boolean> {
    if (choice === undefined || !choice.hasMore || choice.timeMs >= timeMs) return false;
    if (ends === undefined) return true;
    const { slots } = await this.#log.cache.header(choice.logKey, { signal });
    return ends.every(({ position }, slot) => comparePositions(slots[slot]?.position ?? position, position) <= 0);
  }

  async #findRepairPlace(
    { standing, finder, signal, limitMs, end }: Poll,
    breaks: Breaks,
  ): Promise<MomentPlace | undefined> {
    const place = end ?? (await this.#places.findNewest(limitMs, { signal }));
    if ("kind" in place) return undefined;
    const kept = standing.positions.map((position, slot) => (breaks.has(slot) ? undefined : position));
    return finder.voids.isBehind(await this.#log.cache.header(place.logKey, { signal }), kept) ? undefined : place;
  }

  /** The place of a restore of the latest moment, if that has more than the choice. A problem of the archive is a value. */
  async #findLatest(
    { standing: { positions }, finder, signal }: Poll,
    choice: Choice | undefined,
  ): Promise<MomentPlace | OperatingError | undefined> {
    const [log, call] = [this.#log, { signal }];
    try {
      const place = await this.#places.findLatest(call);
      if (place.ends === undefined && place.timeMs <= (choice?.timeMs ?? -1)) return undefined;
      if (!finder.voids.isBehind(await log.cache.header(place.logKey, call), positions)) {
        if (place.ends !== undefined) return place;
        if ((await findLaterEntries(log, { positions, moment: place, from: place.logKey }, call)).lastMs === 0)
          return place;
      }
      if (choice !== undefined) return undefined;
      // A slot is beyond the last moment that all slots have, as after a cut by positions. Only such a cut can include it.
      const newest = (await log.end.read(call)).log;
      if (newest === undefined || !isComplete(newest.header) || finder.voids.isBehind(newest.header, positions)) {
        return finder.done === undefined ? new OperatingError("ArchiveBehind", this.#describeBehind()) : undefined;
      }
      return { ...place, logKey: newest.key, ends: endsOfCheckpoint(newest.header) };
    } catch (error) {
      if (error instanceof OperatingError && LATEST_PROBLEMS.includes(error.code)) return error;
      throw error;
    }
  }

  /** The last cut of a promotion to a time or a backup. A slot may stay beyond it by entries that no client has written. */
  async #planEnd(poll: Poll, end: MomentPlace): Promise<Plan> {
    const { standing, finder, signal } = poll;
    const [log, call, { ends }] = [this.#log, { signal }, end];
    // A position that is void, or on an older branch than the backup, is not beyond it. That slot is copied.
    const suspects = standing.positions.map((own, slot) => {
      const last = ends?.[slot]?.position;
      const isOther = own && last && (comparePositions(own, last) <= 0 || finder.voids.isVoid(slot, own));
      return isOther ? undefined : own;
    });
    const from = finder.firstKey ?? (await log.end.read(call)).log?.key ?? end.logKey;
    // A time is meant to stop before a mistake, and that may have been an HDEL.
    const isWanted = ends === undefined ? hasCommands : isNoExpiry;
    const later = await findLaterEntries(log, { positions: suspects, moment: end, from, isWanted }, call);
    if (later.wanted !== undefined)
      return passed(end, `a write of ${formatTime(later.wanted.timeMs)} in slot ${later.wanted.slot}`);
    const isOffChain =
      ends === undefined
        ? finder.voids.isBehind(await log.cache.header(end.logKey, call), later.positions)
        : ends.some(({ position }, slot) => !isSamePosition(later.positions[slot] ?? position, position));
    if (isOffChain) return passed(end, "entries from a failover or a gap");
    const plan = await this.#planLast(
      poll,
      end,
      standing.positions.map((own, slot) => later.positions[slot] ?? own),
    );
    if (plan.kind !== "cut" || plan.steps.every(({ slot }) => later.positions[slot] === suspects[slot])) return plan;
    await plan.close();
    return passed(end, "entries from a failover");
  }

  async #planLast({ standing, signal }: Poll, place: MomentPlace, positions: Standing["positions"]): Promise<Plan> {
    const made = await this.#maker.make({ place, positions }, signal);
    if (made.kind === "waiting") return made;
    if (!changesNothing(made, standing)) return toPlan(made, standing, true);
    await made.close();
    return REACHED;
  }
}
