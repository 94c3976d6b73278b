/**
 * Keeps a standby table at its source's archive, and promotes it (docs/decisions/0071-standby-tables.md).
 * It stores nothing, so it may be killed at any moment. Its work is a series of rounds: survey the slots if that is needed,
 * plan a cut, and write it. A new desired state, a slot that falls back and a lost archive interrupt a round.
 *
 * Invariants
 * 1. No part of a cut is applied until all of its parts are staged.
 * 2. No cut that is planned after a request for a promotion has arrived passes that promotion's goal, unless the archive lacks
 *    the goal or the standby has passed it already.
 * 3. `promoted` is reported only when all slots are sealed at one cut, or with a shortfall that says otherwise.
 */

import { AssertionError } from "../../node/base/assert.ts";
import { aborted, type Clock } from "../../node/base/clock.ts";
import type { Logger } from "../../node/base/log.ts";
import type {
  StandbyProblem,
  StandbyReply,
  StandbyReport,
  StandbySource,
  StandbySpec,
} from "../../node/meta/api/standby-api.ts";
import { findArchiveLoss } from "./core/archive-health.ts";
import { decideClaim, UNCLAIMED } from "./core/claims.ts";
import { addWayOut, describeProblem } from "./core/problems.ts";
import {
  canDoWithoutArchive,
  chooseRetiming,
  decideSeal,
  describePromotion,
  findInterimGoal,
  findPromotionLimitMs,
  goalOf,
  type Loss,
  type SealDecision,
  tagOfSeal,
} from "./core/promotion.ts";
import { isFilled, type TableView } from "./core/survey.ts";
import { CutWriter } from "./loop/cut-writer.ts";
import { GuardedArchive } from "./loop/guarded-archive.ts";
import { MomentChecker } from "./loop/moment-checker.ts";
import { ProblemTracker } from "./loop/problem-tracker.ts";
import { Reporter } from "./loop/reporter.ts";
import { Setback } from "./loop/setback.ts";
import { StandbyTable } from "./loop/standby-table.ts";
import { pause, runWithin } from "./loop/waits.ts";
import type { CutPlan, SourceArchive, SourceCopies, StandbyManager, StandbySlots } from "./ports.ts";

const POLL_MS = 500;
const AUDIT_PAUSE_MS = 1000;
const LOSS_CHECK_PAUSE_MS = 250;
/** The least time between a cut and one that only advances the time. */
const IDLE_CUT_MS = 1000;
/** How long a promotion with `acceptsLoss` waits for its next cut, and for followers. */
const PATIENCE_MS = 15_000;
const CLEANUP_TIMEOUT_MS = 2000;

export interface ReplicatorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly archive: SourceArchive;
  readonly copies: SourceCopies;
  readonly slots: StandbySlots;
  readonly manager: StandbyManager;
}

/** What one round works with. `spec` is replaced only when it changes, so it can be compared by identity. */
interface Round {
  readonly table: StandbyTable;
  readonly spec: StandbySpec;
  readonly signal: AbortSignal;
}

export class Replicator {
  readonly #run: string;
  readonly #deps: ReplicatorDeps;
  readonly #archive: GuardedArchive;
  readonly #checker: MomentChecker;
  readonly #reporter: Reporter;
  readonly #problems: ProblemTracker;
  readonly #stop = new AbortController();
  #round = new AbortController();
  /** The last reply, however old. */
  #reply: StandbyReply | undefined;
  #specChangedMs = 0;
  /** When the goal last changed, which `acceptsLoss` does not do. */
  #goalChangedMs = 0;
  /** Since when the slots have answered and no cut has brought them nearer to the goal. */
  #stalledSinceMs = 0;
  #source: StandbySource | undefined;
  #table: StandbyTable | undefined;
  #claims = UNCLAIMED;
  /** Whether the round depends on the archive now. */
  #isReading = false;
  /** The time of the cut that is being written. */
  #writingTimeMs: number | undefined;
  #lastCutMs = Number.NEGATIVE_INFINITY;
  #copy: StandbyReport["copy"];
  #promoted: Pick<StandbyReport, "promoted" | "promotionTag"> | undefined;

  /** @param options.run 16 random hex digits. */
  constructor({ run }: { readonly run: string }, deps: ReplicatorDeps) {
    this.#run = run;
    this.#deps = deps;
    this.#archive = new GuardedArchive(deps);
    this.#checker = new MomentChecker(deps.clock, this.#archive);
    this.#problems = new ProblemTracker(deps);
    this.#reporter = new Reporter({ ...deps, readReport: () => this.report, onReply: (reply) => this.#accept(reply) });
  }

  get report(): StandbyReport {
    const view = this.#table?.view;
    return {
      run: this.#run,
      claim: this.#claims.claim,
      tableId: this.#table?.id,
      // The bounds of a Range table may be large, and the manager needs them only until it has recorded the source.
      source: this.#reply?.source?.folder === undefined ? this.#source : undefined,
      isFilled: view && isFilled(view),
      reachedMs: view?.reached?.timeMs,
      copy: this.#copy && { ...this.#copy },
      problem: this.#findProblem(),
      isSourceReadOnly: this.#archive.isSourceReadOnly || undefined,
      checked: this.#checker.answer,
      promoted: this.#promoted?.promoted,
      promotionTag: this.#promoted?.promotionTag,
    };
  }

  /** Resolves when the manager has opened the table, or the signal has aborted. It rejects only for a bug. Call it once. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const stop = this.#stop;
    void aborted(signal).then(() => stop.abort());
    stop.signal.addEventListener("abort", () => this.#round.abort(), { once: true });
    const loops = [
      this.#work(),
      this.#reporter.run(stop.signal),
      this.#archive.watch(stop.signal),
      this.#archive.watchSettings(stop.signal),
      this.#auditSlots(),
      this.#watchForLoss(),
    ];
    await Promise.allSettled(loops.map((loop) => loop.finally(() => stop.abort())));
    const limit = { timeoutMs: CLEANUP_TIMEOUT_MS, subject: "The store", signal: new AbortController().signal };
    await runWithin(clock, limit, () => this.#archive.cleanup).catch(() => {});
    await Promise.all(loops);
  }

  #accept(reply: StandbyReply): void {
    const { clock, slots } = this.#deps;
    const before = this.#reply;
    const isSameSpec = JSON.stringify(before?.spec) === JSON.stringify(reply.spec);
    this.#reply = before !== undefined && isSameSpec ? { ...reply, spec: before.spec } : reply;
    if (reply.isPromoted) {
      this.#stop.abort();
      return;
    }
    this.#checker.ask(reply.check);
    if (!isSameSpec) {
      this.#specChangedMs = clock.monotonicMs();
      if (JSON.stringify(before && goalOf(before.spec)) !== JSON.stringify(goalOf(reply.spec)))
        this.#goalChangedMs = this.#stalledSinceMs = this.#specChangedMs;
      if (!this.#canKeepWriting(reply.spec)) this.#round.abort();
    }
    const slotCount = reply.source?.slots ?? this.#source?.slots;
    const id = slotCount === undefined ? undefined : reply.tableId;
    if (id === this.#table?.id) return;
    // The table has its shape now, or it has been deleted and created again.
    if (this.#table !== undefined) this.#source = undefined;
    this.#table =
      id === undefined || slotCount === undefined ? undefined : new StandbyTable({ id, slotCount }, { clock, slots });
    this.#claims = UNCLAIMED;
    this.#copy = undefined;
    this.#promoted = undefined;
    this.#round.abort();
  }

  /** A cut may hold hours of copying, so it goes on if the new desired state allows its time. */
  #canKeepWriting(spec: StandbySpec): boolean {
    if (this.#writingTimeMs === undefined) return false;
    if (spec.promote !== undefined) return this.#writingTimeMs <= findPromotionLimitMs(spec);
    return this.#writingTimeMs <= this.#deps.clock.wallMs() - spec.delaySeconds * 1000;
  }

  async #work(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      this.#round = new AbortController();
      const { signal } = this.#round;
      let pauseMs = 0;
      try {
        pauseMs = await this.#runRound(signal);
        this.#problems.noteSuccess();
      } catch (error) {
        if (error instanceof AssertionError || !(signal.aborted || error instanceof Setback)) throw error;
        if (error instanceof Setback && !signal.aborted)
          pauseMs = this.#problems.noteFailure(error.problem, this.#reply?.spec.promote !== undefined);
      }
      this.#isReading = false;
      await pause(this.#deps.clock, pauseMs, signal);
    }
  }

  /** Returns the pause before the next round, in ms. */
  async #runRound(signal: AbortSignal): Promise<number> {
    const table = this.#table;
    if (this.#reply === undefined) return POLL_MS;
    if (table === undefined) {
      await this.#findSource(signal);
      return POLL_MS;
    }
    const round = { table, spec: this.#reply.spec, signal };
    const view = table.currentView ?? (await this.#survey(round));
    signal.throwIfAborted();
    if (view.seal !== undefined) return this.#promote(round, view, undefined);
    const loss = this.#findLossToActOn();
    if (loss !== undefined) return this.#promote(round, view, loss);

    this.#isReading = true;
    await this.#findSource(signal);
    await this.#checker.check(view, signal);
    // A moment that is being checked must not be passed meanwhile.
    const asked = round.spec.promote === undefined ? this.#checker.moment : undefined;
    const goal = asked ? findInterimGoal({ ...round.spec, promote: asked }, view.timeMs) : goalOf(round.spec);
    const plan = await this.#archive.plan(view, goal, signal);
    if (plan.kind === "cut") return this.#follow(round, view, plan);
    if (plan.kind !== "waiting") this.#noteProgress();
    if (plan.kind !== "reached") {
      if (canDoWithoutArchive(round.spec)) this.#archive.noteFailure(plan.message);
      if (round.spec.promote === undefined || canDoWithoutArchive(round.spec)) this.#copy = undefined;
      else await this.#followMeanwhile(round, view);
      throw new Setback(
        describeProblem(plan.kind === "passed" ? "PromotionPassed" : "WaitingForArchive", plan.message),
      );
    }
    this.#copy = undefined;
    if (round.spec.promote !== undefined) return this.#promote(round, view, lossOf(plan));
    if (view.reached !== undefined) return POLL_MS;
    const cause =
      "The standby's slots are not at one moment, and the archive has no later one: check the source's backup";
    throw new Setback(describeProblem("WaitingForArchive", cause));
  }

  /** A promotion whose moment cannot be found must not leave the standby behind for good. */
  async #followMeanwhile(round: Round, view: TableView): Promise<void> {
    const plan = await this.#archive.plan(view, findInterimGoal(round.spec, view.timeMs), round.signal);
    if (plan.kind === "cut") await this.#follow(round, view, { ...plan, isFinal: false });
    else this.#copy = undefined;
  }

  #noteProgress(): void {
    this.#archive.noteProgress();
    this.#stalledSinceMs = this.#deps.clock.monotonicMs();
  }

  async #findSource(signal: AbortSignal): Promise<void> {
    const known = this.#reply?.source;
    const isRecorded = ({ folder, hashSeed }: StandbySource): boolean =>
      (known?.folder ?? folder) === folder && (known?.hashSeed ?? hashSeed) === hashSeed;
    if (this.#source !== undefined && isRecorded(this.#source)) return;
    const source = await this.#archive.find(known, signal);
    if (!isRecorded(source)) {
      const cause = `The archive's table ${source.folder} is not the one that this standby was filled from`;
      this.#archive.noteFailure(cause);
      throw new Setback(describeProblem("ArchiveUnreadable", cause));
    }
    this.#deps.logger.info({ folder: source.folder, slots: source.slots }, "found the source table");
    this.#source = source;
    this.#reporter.reportSoon();
  }

  async #survey({ table, spec, signal }: Round): Promise<TableView> {
    const { clock, logger } = this.#deps;
    const statuses = await table.readStatuses().catch((error: unknown) => {
      this.#stalledSinceMs = clock.monotonicMs();
      throw error;
    });
    if (table !== this.#table) signal.throwIfAborted();
    const activeClaim = this.#reporter.reply?.activeClaim;
    this.#claims = decideClaim(this.#claims, { run: this.#run, statuses, activeClaim, nowMs: clock.monotonicMs() });
    const { claim, rival } = this.#claims;
    if (rival !== undefined) {
      table.forget();
      this.#stalledSinceMs = clock.monotonicMs();
      this.#copy = undefined;
      throw new Setback(describeProblem("Superseded", "Another replicator has taken over this table"));
    }
    if (claim !== table.claim) logger.info({ claim }, "claiming the table's slots");
    table.claim = claim;
    return table.survey(statuses, findPromotionLimitMs(this.#reply?.spec ?? spec));
  }

  async #follow(round: Round, view: TableView, plan: CutPlan): Promise<number> {
    const { clock, logger, copies } = this.#deps;
    const { table, spec, signal } = round;
    const startMs = clock.monotonicMs();
    let after: TableView;
    try {
      const isIdle = plan.steps.length === 0 && view.reached !== undefined && spec.promote === undefined;
      if (isIdle && clock.monotonicMs() - this.#lastCutMs < IDLE_CUT_MS) return POLL_MS;
      const writer = new CutWriter({ plan, view, signal }, { clock, logger, table, copies, archive: this.#archive });
      const { progress } = writer;
      if (progress !== undefined && this.#copy === undefined) logger.info({ ...progress }, "copying slots");
      // A fill takes several plans.
      if (progress?.cause === "Fill") progress.copiedBytes = this.#copy?.copiedBytes ?? 0;
      this.#copy = progress;
      this.#writingTimeMs = plan.timeMs;
      after = await writer.write();
    } finally {
      this.#writingTimeMs = undefined;
      await this.#archive.close(plan, signal);
    }
    if (this.#copy !== undefined && after.reached !== undefined) {
      logger.info({ cause: this.#copy.cause }, "all copied slots have reached a cut");
      this.#copy = undefined;
    }
    this.#lastCutMs = clock.monotonicMs();
    this.#noteProgress();
    this.#reporter.reportSoon();
    if (!plan.isFinal || spec !== this.#reply?.spec) return 0;
    if (spec.promote !== undefined) return this.#promote(round, after, lossOf(plan));
    return Math.max(0, startMs + POLL_MS - this.#lastCutMs);
  }

  /** @param loss why the view is not the promotion's goal. */
  async #promote({ table, spec, signal }: Round, view: TableView, loss: Loss | undefined): Promise<number> {
    this.#isReading = false;
    this.#copy = undefined;
    const decision = decideSealOf(table, view, { spec, loss });
    if ("problem" in decision) throw new Setback(decision.problem);
    const hasWaited = this.#deps.clock.monotonicMs() - this.#goalChangedMs >= PATIENCE_MS;
    const waiting = { acceptsLag: hasWaited && spec.promote?.acceptsLoss === true, signal };
    await table.seal(view, decision.seal, waiting);
    const mode = chooseRetiming(spec.promote ?? {}, this.#deps.clock.wallMs() - decision.seal.timeMs);
    const counts = mode && (await table.retime(view, mode, waiting));
    if (table !== this.#table || table.hasLostTrack) return 0;
    const expired = counts && counts.keyCount + counts.fieldCount > 0 && { expired: counts };
    const promoted = { ...describePromotion(decision.seal, loss?.cause), ...expired };
    this.#promoted = { promoted, promotionTag: tagOfSeal(decision.seal) };
    this.#deps.logger.info({ ...promoted }, "all slots are sealed, and the manager can open the table");
    this.#problems.noteSuccess();
    this.#reporter.reportSoon();
    await aborted(signal);
    if (!this.#stop.signal.aborted) this.#promoted = undefined;
    return 0;
  }

  /** Why the promotion gives its goal up, and whether the table can be opened where it is. */
  #judgeLoss(): { readonly loss: Loss; readonly decision: SealDecision } | undefined {
    const table = this.#table;
    const spec = this.#reply?.spec;
    if (table?.view === undefined || spec === undefined || !canDoWithoutArchive(spec)) return undefined;
    const cause = findArchiveLoss(this.#archive.health, this.#specChangedMs, this.#deps.clock.monotonicMs());
    const loss: Loss | undefined =
      cause === undefined ? this.#findStall(table.view, spec) : { outcome: "unread", cause };
    return loss && { loss, decision: decideSealOf(table, table.view, { spec, loss }) };
  }

  /** A refusal or a long repair ends a promotion only with `acceptsLoss`. */
  #findStall({ reached, timeMs }: TableView, { promote }: StandbySpec): Loss | undefined {
    if (!promote?.acceptsLoss || this.#deps.clock.monotonicMs() - this.#stalledSinceMs < PATIENCE_MS) return undefined;
    // Slots that are apart lose much more, so their repair goes on unless it fails.
    if (reached === undefined && (timeMs === 0 || !this.#problems.isLasting)) return undefined;
    const reason = this.#problems.problem?.reason;
    const cause = `acceptLoss was set, and the standby did not advance for ${PATIENCE_MS / 1000} s`;
    return { outcome: "short", cause: reason === undefined ? cause : `${cause} (${reason})` };
  }

  /** A table that cannot be opened without the archive keeps trying to read it. */
  #findLossToActOn(): Loss | undefined {
    const judged = this.#judgeLoss();
    return judged !== undefined && "seal" in judged.decision ? judged.loss : undefined;
  }

  #findProblem(): StandbyProblem | undefined {
    if (this.#promoted !== undefined) return undefined;
    const decision = this.#judgeLoss()?.decision;
    if (decision !== undefined && "problem" in decision) return decision.problem;
    const { probes } = this.#archive.health;
    const isSilent = probes !== undefined && probes.count > 1;
    const problem =
      this.#problems.problem ?? (isSilent ? describeProblem("ArchiveUnreadable", probes.cause) : undefined);
    const spec = this.#reply?.spec;
    const canOpen = spec?.promote !== undefined && (this.#table?.view?.timeMs ?? 0) > 0;
    return problem && canOpen ? addWayOut(problem, canDoWithoutArchive(spec)) : problem;
  }

  async #auditSlots(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const table = this.#table;
      if ((await table?.audit()) === true && table === this.#table) this.#round.abort();
      await pause(this.#deps.clock, AUDIT_PAUSE_MS, signal);
    }
  }

  async #watchForLoss(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      if (this.#isReading && this.#findLossToActOn() !== undefined) this.#round.abort();
      await pause(this.#deps.clock, LOSS_CHECK_PAUSE_MS, signal);
    }
  }
}

function lossOf({ leftOut }: Pick<CutPlan, "leftOut">): Loss | undefined {
  return leftOut === undefined ? undefined : { outcome: "short", cause: leftOut };
}

function decideSealOf(
  { lastNumber }: StandbyTable,
  view: TableView,
  { spec, loss }: { readonly spec: StandbySpec; readonly loss: Loss | undefined },
): SealDecision {
  return decideSeal(view, { loss, promotion: spec.promote ?? {}, lastNumber });
}
