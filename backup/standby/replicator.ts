/**
 * Applies the source's archive to a standby table, and promotes the table (docs/decisions/0071-standby-tables.md).
 * The replicator stores no state of its own, so it may be killed at any moment.
 * Each round reads the slots' state if needed, plans a cut, and writes it.
 * A round is interrupted if the spec changes, a slot loses data in a failover, or a promotion gives up on the archive.
 *
 * Invariants
 * 1. No slot applies its part of a cut until all slots have stored (staged) theirs.
 * 2. Once a promotion is requested, no new cut goes past its backup or time.
 *    The exception is a moment that cannot be reached, because the archive lacks it or the standby is already past it.
 * 3. `promoted` is reported only when all slots are sealed. If they are not at the same cut, the report includes a shortfall.
 */

import { AssertionError } from "../../node/base/assert.ts";
import { aborted, type Clock } from "../../node/base/clock.ts";
import type { Logger } from "../../node/base/log.ts";
import { isSameData } from "../../node/base/plain-data.ts";
import type { StandbyReply, StandbyReport, StandbySource } from "../../node/meta/api/standby-api.ts";
import { decideClaim, UNCLAIMED } from "./core/claims.ts";
import { describeProblem } from "./core/problems.ts";
import {
  canDoWithoutArchive,
  chooseRetiming,
  decideSeal,
  describePromotion,
  findInterimGoal,
  findPromotionLimitMs,
  goalOf,
  type Loss,
  tagOfSeal,
} from "./core/promotion.ts";
import { isFilled, type TableView } from "./core/survey.ts";
import { CutSeries, type Round } from "./loop/cut-series.ts";
import { GuardedArchive } from "./loop/guarded-archive.ts";
import { LossJudge } from "./loop/loss-judge.ts";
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
const CLEANUP_TIMEOUT_MS = 2000;

export interface ReplicatorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly archive: SourceArchive;
  readonly copies: SourceCopies;
  readonly slots: StandbySlots;
  readonly manager: StandbyManager;
}

export class Replicator {
  readonly #run: string;
  readonly #deps: ReplicatorDeps;
  readonly #archive: GuardedArchive;
  readonly #checker: MomentChecker;
  readonly #reporter: Reporter;
  readonly #problems: ProblemTracker;
  readonly #cuts: CutSeries;
  readonly #judge: LossJudge;
  readonly #stop = new AbortController();
  #round = new AbortController();
  /** The manager's last reply, however old. */
  #reply: StandbyReply | undefined;
  #source: StandbySource | undefined;
  #table: StandbyTable | undefined;
  #claims = UNCLAIMED;
  /** True while the current round needs the archive. If a promotion gives up on the archive meanwhile, the round is aborted. */
  #isReading = false;
  #promoted: Pick<StandbyReport, "promoted" | "promotionTag"> | undefined;

  /** @param options.run the random id of this process, as 16 hex digits. */
  constructor({ run }: { readonly run: string }, deps: ReplicatorDeps) {
    this.#run = run;
    this.#deps = deps;
    this.#archive = new GuardedArchive(deps);
    this.#checker = new MomentChecker(deps.clock, this.#archive);
    this.#problems = new ProblemTracker(deps);
    this.#cuts = new CutSeries({ ...deps, archive: this.#archive });
    this.#judge = new LossJudge({ clock: deps.clock, archive: this.#archive, problems: this.#problems });
    this.#reporter = new Reporter({ ...deps, readReport: () => this.report, onReply: (reply) => this.#accept(reply) });
  }

  get report(): StandbyReport {
    const view = this.#table?.view;
    return {
      run: this.#run,
      claim: this.#claims.claim,
      tableId: this.#table?.id,
      // Send the source's description only until the manager has recorded it. With a Range table's first keys, it can be large.
      source: this.#reply?.source?.folder === undefined ? this.#source : undefined,
      isFilled: view && isFilled(view),
      reachedMs: view?.reached?.timeMs,
      copy: this.#cuts.copy,
      problem: this.#promoted ? undefined : this.#judge.findProblem(this.#table),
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
    const isSameSpec = isSameData(before?.spec, reply.spec);
    this.#reply = before !== undefined && isSameSpec ? { ...reply, spec: before.spec } : reply;
    if (reply.isPromoted) {
      this.#stop.abort();
      return;
    }
    this.#checker.ask(reply.check);
    if (!isSameSpec) {
      this.#judge.noteNewSpec(reply.spec);
      if (!this.#cuts.canKeepWriting(reply.spec)) this.#round.abort();
    }
    const slotCount = reply.source?.slots ?? this.#source?.slots;
    const id = slotCount === undefined ? undefined : reply.tableId;
    if (id === this.#table?.id) return;
    // The table id has changed, so reset the state.
    // Either the manager has just given the standby the source's slot count and hash seed,
    // or the table was deleted and recreated.
    if (this.#table !== undefined) this.#source = undefined;
    this.#table =
      id === undefined || slotCount === undefined ? undefined : new StandbyTable({ id, slotCount }, { clock, slots });
    this.#claims = UNCLAIMED;
    this.#cuts.forgetCopy();
    this.#promoted = undefined;
    this.#round.abort();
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
    const loss = this.#judge.findLoss(this.#table);
    return loss === undefined ? this.#advance(round, view) : this.#promote(round, view, loss);
  }

  /**
   * Plans the next cut from the archive and writes it. Finishes a promotion if its goal is reached.
   * Returns the pause before the next round, in ms.
   */
  async #advance(round: Round, view: TableView): Promise<number> {
    const { signal } = round;
    this.#isReading = true;
    await this.#findSource(signal);
    await this.#checker.check(view, signal);
    // While `pika promote` checks a moment, the standby must not advance past it.
    const asked = round.spec.promote === undefined ? this.#checker.moment : undefined;
    const goal = asked ? findInterimGoal({ ...round.spec, promote: asked }, view.timeMs) : goalOf(round.spec);
    const plan = await this.#archive.plan(view, goal, signal);
    if (plan.kind === "cut") return this.#follow(round, view, plan);
    if (plan.kind !== "waiting") this.#noteProgress();
    if (plan.kind !== "reached") {
      if (canDoWithoutArchive(round.spec)) this.#archive.noteFailure(plan.message);
      if (round.spec.promote === undefined || canDoWithoutArchive(round.spec)) this.#cuts.forgetCopy();
      else await this.#followMeanwhile(round, view);
      throw new Setback(
        describeProblem(plan.kind === "passed" ? "PromotionPassed" : "WaitingForArchive", plan.message),
      );
    }
    this.#cuts.forgetCopy();
    if (round.spec.promote !== undefined) return this.#promote(round, view, lossOf(plan));
    if (view.reached !== undefined) return POLL_MS;
    const cause =
      "The standby's slots are not at one moment, and the archive has no later one: check the source's backup";
    throw new Setback(describeProblem("WaitingForArchive", cause));
  }

  /**
   * Keeps following the source while the promotion's moment cannot be reached,
   * so that the standby does not fall behind indefinitely.
   */
  async #followMeanwhile(round: Round, view: TableView): Promise<void> {
    const plan = await this.#archive.plan(view, findInterimGoal(round.spec, view.timeMs), round.signal);
    if (plan.kind === "cut") await this.#follow(round, view, { ...plan, isFinal: false });
    else this.#cuts.forgetCopy();
  }

  #noteProgress(): void {
    this.#archive.noteProgress();
    this.#judge.resetStall();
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
      this.#judge.resetStall();
      throw error;
    });
    if (table !== this.#table) signal.throwIfAborted();
    const activeClaim = this.#reporter.reply?.activeClaim;
    this.#claims = decideClaim(this.#claims, { run: this.#run, statuses, activeClaim, nowMs: clock.monotonicMs() });
    const { claim, rival } = this.#claims;
    if (rival !== undefined) {
      table.forget();
      this.#judge.resetStall();
      this.#cuts.forgetCopy();
      throw new Setback(describeProblem("Superseded", "Another replicator has taken over this table"));
    }
    if (claim !== table.claim) logger.info({ claim }, "claiming the table's slots");
    table.claim = claim;
    return table.survey(statuses, findPromotionLimitMs(this.#reply?.spec ?? spec));
  }

  async #follow(round: Round, view: TableView, plan: CutPlan): Promise<number> {
    const { clock } = this.#deps;
    const { spec } = round;
    const startMs = clock.monotonicMs();
    const after = await this.#cuts.write(round, view, plan);
    if (after === undefined) return POLL_MS;
    this.#noteProgress();
    this.#reporter.reportSoon();
    if (!plan.isFinal || spec !== this.#reply?.spec) return 0;
    if (spec.promote !== undefined) return this.#promote(round, after, lossOf(plan));
    return Math.max(0, startMs + POLL_MS - clock.monotonicMs());
  }

  /**
   * Seals all slots, processes their expiries, and reports to the manager that it can open the table for writes.
   * @param loss why the promotion stops short of its goal. Undefined if it has reached the goal.
   */
  async #promote({ table, spec, signal }: Round, view: TableView, loss: Loss | undefined): Promise<number> {
    this.#isReading = false;
    this.#cuts.forgetCopy();
    const decision = decideSeal(view, { loss, promotion: spec.promote ?? {}, lastNumber: table.lastNumber });
    if ("problem" in decision) throw new Setback(decision.problem);
    const waiting = { acceptsLag: this.#judge.hasWaited && spec.promote?.acceptsLoss === true, signal };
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
      if (this.#isReading && this.#judge.findLoss(this.#table) !== undefined) this.#round.abort();
      await pause(this.#deps.clock, LOSS_CHECK_PAUSE_MS, signal);
    }
  }
}

function lossOf({ leftOut }: Pick<CutPlan, "leftOut">): Loss | undefined {
  return leftOut === undefined ? undefined : { outcome: "short", cause: leftOut };
}
