/**
 * Plans a standby's next cut from the source table's archive.
 *
 * Invariants
 * 1. A cut includes the same log entries as a restore to the same moment.
 *    Its time is never before that of the standby's last cut.
 * 2. A slot never moves backwards in the source's log. It is copied whole only if it is empty, or if the archived log does not
 *    continue from its position.
 * 3. The planner's state is only a cache. If the standby is not where the last plan should have taken it,
 *    the planner reads the archive again.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { CatalogTable } from "../../archive/catalog.ts";
import type { MomentPlace } from "../../archive/core/named-place.ts";
import type { ObjectStore } from "../../store/object-store.ts";
import type { CutPlan, Goal, Plan, Standing } from "../ports.ts";
import { type Choice, isSameMoment } from "./core/moment-queue.ts";
import { CutMaker } from "./cut-maker.ts";
import { SourceWatch } from "./find-source.ts";
import { FinderCache } from "./finder-cache.ts";
import { GoalPlaces, type Waiting, waiting } from "./goal-places.ts";
import { findLatest, isBeforeEnd, planEnd, planLast } from "./last-cut.ts";
import { findLaterEntries } from "./later-entries.ts";
import { findLeftOut } from "./left-out.ts";
import { MomentFinder } from "./moment-finder.ts";
import { describeBehind, type Poll, REACHED, toPlan } from "./poll.ts";
import type { Breaks } from "./routes.ts";
import { SourceLog } from "./source-log.ts";

/**
 * The limit on planning attempts. Planning restarts whenever it finds a log object with damaged entries,
 * and then skips that object.
 */
const MAX_ATTEMPTS = 8;

export interface FollowerDeps {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The parent directory for the spool files of large cuts. "" means the system's temporary directory. */
  readonly scratchDirectory: string;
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
  readonly #cache = new FinderCache();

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
    if (this.#cache.moveTo(standing)) this.#maker.forgetGap();
    if (goal.kind === "follow" || goal.backup !== undefined || goal.timeMs !== undefined)
      return this.#planPastDamage(standing, goal, signal);
    // A promotion to the latest moment must report any archived writes that it leaves out.
    // Read the newest log object before planning, so that writes archived during the planning are not reported.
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

  /** Makes a plan, and starts over if it finds a log object with damaged entries or a new gap. */
  async #planPastDamage(standing: Standing, goal: Goal, signal: AbortSignal): Promise<Plan> {
    const { cache } = this.#log;
    for (let attempt = 1; ; attempt++) {
      const [{ badBodyCount }, hadGap] = [cache, this.#maker.hasGap];
      // After a gap or damage, discard the finder, so that the log is listed again.
      // A missing object may have arrived late, with a key that the earlier listing has already passed.
      if (hadGap || attempt > 1) this.#cache.finder = undefined;
      try {
        const plan = await this.#planOnce(standing, goal, signal);
        if (plan.kind !== "waiting" || hadGap || !this.#maker.hasGap) return plan;
      } catch (error) {
        if (cache.badBodyCount === badBodyCount || attempt >= MAX_ATTEMPTS) throw error;
      }
    }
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
    if (needsFill || (timeMs === 0 && this.#cache.finder === undefined)) {
      const place = end ?? (await this.#places.findNewest(limitMs, call));
      if ("kind" in place) return (await this.#watch.findProblem(this.#log.end.quietMs, call)) ?? place;
      if (needsFill) return this.#maker.fill({ place, positions }, signal);
      this.#cache.finder = new MomentFinder(this.#log, {
        positions,
        timeMs: await this.#places.findFillMs(place, positions, call),
      });
    }
    this.#cache.finder ??= new MomentFinder(this.#log, standing);
    this.#cache.finder.beginPoll();
    return this.#advance({
      tableName: this.#source.table.name,
      log: this.#log,
      places: this.#places,
      maker: this.#maker,
      standing,
      finder: this.#cache.finder,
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

  /**
   * Plans the next cut, skipping moments at which the standby would not change.
   * Once a promotion's backup or time is within one cut's reach, plans the cut that ends exactly there.
   */
  async #advance(poll: Poll): Promise<Plan> {
    const { standing, finder, signal, limitMs, end } = poll;
    for (let floorMs = Math.max(standing.timeMs, finder.startMs); ;) {
      const choice = await finder.choose({ floorMs, limitMs }, { signal });
      if (end !== undefined && !(await isBeforeEnd(poll, choice, end))) return planEnd(poll, end);
      const aheadMs = await findAheadMs(poll, choice, floorMs);
      if (aheadMs > 0) floorMs = aheadMs;
      else {
        const plan = await this.#planChoice(poll, choice);
        if (plan !== undefined) return plan;
      }
    }
  }

  /** Plans the cut to `choice`. If the cut would change nothing, moves the finder past `choice` and returns undefined. */
  async #planChoice(poll: Poll, choice: Choice | undefined): Promise<Plan | undefined> {
    const { standing, finder, signal } = poll;
    const { positions } = standing;
    const latest = poll.isPromotion && !choice?.hasMore ? await findLatest(poll, choice) : undefined;
    if (latest !== undefined && !(latest instanceof OperatingError))
      return planLast(poll, { place: latest, positions });
    const problem = latest;
    if (choice === undefined || isSameMoment(choice, finder.done)) {
      if (problem !== undefined) throw problem;
      return this.#explainRest(poll);
    }
    const place = { folder: this.#source.folder, timeMs: choice.timeMs, logKey: choice.logKey };
    const findLast = choice.hasMore ? (breaks: Breaks) => findRepairPlace(poll, breaks) : undefined;
    const made = await this.#maker.make({ place, positions, findLast }, signal);
    const plan = await toPlan(made, standing, !choice.hasMore && problem === undefined);
    if (plan.kind === "reached") {
      finder.moveTo(choice, positions);
      return undefined;
    }
    if (made.kind === "made" && made.place === place)
      this.#cache.expect(standingAfter(standing, { steps: made.steps, timeMs: place.timeMs }), choice);
    return plan;
  }

  /** Returns the plan when there is no cut to make: `reached`, or the reason for waiting. */
  async #explainRest(poll: Poll): Promise<Plan> {
    const { finder, signal, isPromotion } = poll;
    const problem =
      !isPromotion && finder.isCaughtUp && (await this.#watch.findProblem(this.#log.end.quietMs, { signal }));
    return problem || (finder.done === undefined ? waiting("ArchiveBehind", describeBehind(poll)) : REACHED);
  }
}

/**
 * Checks whether any slot has already applied entries after the moment `choice`. Returns the latest time of such an entry, or 0.
 * A failover in the standby can leave some slots ahead of others.
 * The others must then catch up, regardless of the configured delay.
 */
async function findAheadMs(
  { log, standing, finder, signal }: Poll,
  choice: Choice | undefined,
  floorMs: number,
): Promise<number> {
  const from = choice?.logKey ?? finder.firstKey;
  if (from === undefined || finder.done !== undefined) return 0;
  const moment = { timeMs: choice?.timeMs ?? floorMs };
  return (await findLaterEntries(log, { positions: standing.positions, moment, from }, { signal })).lastMs;
}

async function findRepairPlace(
  { log, places, standing, finder, signal, limitMs, end }: Poll,
  breaks: Breaks,
): Promise<MomentPlace | undefined> {
  const place = end ?? (await places.findNewest(limitMs, { signal }));
  if ("kind" in place) return undefined;
  const kept = standing.positions.map((position, slot) => (breaks.has(slot) ? undefined : position));
  return finder.voids.isBehind(await log.cache.header(place.logKey, { signal }), kept) ? undefined : place;
}
