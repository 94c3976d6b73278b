/**
 * `pika restore`: finds the moment, closes the target to clients, takes the journal, copies the slots and opens the target.
 * The target must be empty, or hold an unfinished run of the same restore, which is then resumed.
 * If the target refuses keys, the table stays closed and keeps its journal until the user accepts the loss.
 * The restore of single keys is in partial/.
 */

import { every } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { formatTypedTime } from "../../node/base/text/typed-time.ts";
import { MAX_PROBLEM_LENGTH } from "../../node/meta/api/backup-api.ts";
import type { RestoreRequest } from "../../operator/cli/backup/restore-verb.ts";
import { awaitExactCounts, type TableCounts } from "../../operator/redis/approximate-counts.ts";
import { interrupted } from "../../operator/redis/link.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import { type Lane, RoutedServer } from "../../operator/redis/routed-server.ts";
import { formatKeys } from "../../operator/redis/writer/progress.ts";
import { describeEvictionRisk, describeFull, parseRoom } from "../../operator/redis/writer/target-room.ts";
import type { FixedMoment, Moment } from "../archive/moments.ts";
import { copySlots } from "./copy-slots.ts";
import { describeExpired, describeLateOpening, MAX_SHIFT_LOSS_MS } from "./core/expiries.ts";
import { describeMissingUsers } from "./core/notices.ts";
import { type FoundJournal, JOURNAL_KEY, Journal, NOTHING_DONE, readJournal, type Tally } from "./journal.ts";
import { countLostKeys } from "./lost-keys.ts";
import { formatContents, listMissing, type Missing } from "./missing-keys.ts";
import { type OpenSource, RestoreSource } from "./restore-source.ts";
import { RestoreStatus } from "./restore-status.ts";
import { estimateScratchBytes } from "./scratch-space.ts";
import { countKeys, hasOtherKeys } from "./target-keys.ts";
import {
  abortGate,
  closeGate,
  createSync,
  ENDED,
  notEmptyError,
  readGate,
  readTarget,
  report,
  tryBriefly,
} from "./target-table.ts";

const TICK_MS = 1000;
/** The least time that an approximate target gets to correct its counts. */
const COUNT_WAIT_MS = 120_000;

/** @throws OperatingError, or the signal's reason. See exit-codes.ts. */
export async function runRestore(request: RestoreRequest, deps: ImportDeps): Promise<void> {
  deps.signal.throwIfAborted();
  if (request.match?.length || request.database !== undefined) {
    return await (await import("./partial/run-partial-restore.ts")).runPartialRestore(request, deps);
  }
  if (request.replace) {
    throw new OperatingError("InvalidOption", "--replace needs --match or --database; --match '*' selects every key");
  }
  const restore = new Restore(request, deps);
  try {
    await restore.run();
  } finally {
    restore.close();
  }
}

interface Ending {
  readonly moment: Pick<FixedMoment, "timeMs">;
  readonly tally: Tally;
}

/**
 * Returns the error for a restore whose target has refused keys.
 * The remedy comes early in the message, because the status truncates long messages.
 */
function incompleteError(missing: Missing): OperatingError {
  const remedy =
    "open the table as it is with 'pika restore --accept-missing' (docs/operations/restore-problems.md#refused-keys)";
  const message = `the restore is incomplete, because the target has refused ${formatContents(missing)}; fix the cause and restore again, or ${remedy}; the first is ${missing.names[0]}`;
  return new OperatingError("KeyRefused", message);
}

class Restore {
  readonly #request: RestoreRequest;
  readonly #source: RestoreSource;
  readonly #target: RoutedServer | undefined;
  /** The caller's dependencies, with a signal that also aborts when any background task fails. */
  readonly #deps: ImportDeps;
  readonly #stop = new AbortController();
  readonly #status: RestoreStatus;
  /** Makes one attempt to make the writes so far durable. Undefined in a dry run without a target. */
  readonly #sync: (() => Promise<void>) | undefined;
  #journal: Journal | undefined;
  #hasBegunSlots = false;
  #isFinishing = false;

  constructor(request: RestoreRequest, deps: ImportDeps) {
    const address = readTarget(request);
    const signal = AbortSignal.any([deps.signal, this.#stop.signal]);
    this.#request = request;
    this.#target = address && new RoutedServer(address, deps.clock);
    this.#deps = { ...deps, signal };
    this.#sync = this.#target && createSync(this.#target.openLane(), deps.output);
    this.#source = new RestoreSource(request, this.#deps);
    this.#status = new RestoreStatus(deps.clock);
    // Close the connections on abort, except during the final step.
    // That step removes the journal, so a restore that was interrupted there could not be resumed.
    signal.addEventListener("abort", () => this.#isFinishing || this.#target?.close(signal.reason));
  }

  async run(): Promise<void> {
    const { output, signal } = this.#deps;
    const lane = this.#target?.openLane();
    try {
      const found = lane && (await this.#insist(lane, () => this.#inspect(lane)));
      if (found === "restored") return output.line("the target has been restored before; there is nothing to do");
      if (lane !== undefined && this.#request.acceptMissing) return await this.#acceptMissing(lane, found);
      // An earlier run has ended with refused keys. With `--once`, just report that result again.
      // A supervisor reruns the command after each failure, and would otherwise copy the whole table every time.
      if (found?.entry.tally.hasEnded && this.#request.once) return this.#conclude(found.entry);
      const source = await this.#plan(found);
      const { moment } = source.plan;
      if (lane === undefined || this.#request.dryRun) return output.line("dry run: nothing was written");
      if (found === undefined) await this.#prepareEmpty(lane, moment);
      const journal = await this.#takeJournal(lane, moment, found);
      this.#chooseStart(journal, lane.target.nowMs());
      await this.#copy(lane, source, journal);
      await this.#checkRoom(lane);
      if (journal.tally.missing === undefined) await this.#finish(lane, journal);
      else {
        journal.tally = { ...journal.tally, hasEnded: true };
        await this.#insist(lane, () => journal.save(lane));
      }
      this.#conclude({ moment, tally: journal.tally });
    } catch (thrown) {
      this.#stop.abort(thrown);
      if (!this.#request.dryRun) await this.#giveUp(signal.reason);
      throw signal.reason;
    }
  }

  close(): void {
    this.#stop.abort(ENDED);
    this.#target?.close(ENDED);
    this.#source.close();
  }

  #insist<Result>(lane: Lane, work: () => Promise<Result>): Promise<Result> {
    return new Patience(this.#request.patience, this.#deps).insist(() => lane.attempt(work));
  }

  /**
   * The options that select the moment and the expiry mode, as the text that the journal stores.
   * A relative `--time` is not resolved, so that repeating the same command matches the journal and resumes the restore.
   */
  get #choice(): string {
    const { table, backup, clock, expiries = "keep" } = this.#request;
    const time = this.#source.time && formatTypedTime(this.#source.time);
    return [
      `--table ${table}`,
      ...(time === undefined ? [] : [`--time ${time.includes(" ") ? `"${time}"` : time}`]),
      ...(clock === undefined ? [] : [`--clock ${clock}`]),
      ...(backup === "" ? [] : [`--backup ${backup}`]),
      ...(expiries === "keep" ? [] : [`--expiries ${expiries}`]),
    ].join(" ");
  }

  /**
   * Checks that the target suits this restore, without changing it. Returns the journal to resume, "restored" if there is nothing
   * to do, or undefined if there is no journal.
   */
  async #inspect(lane: Lane): Promise<FoundJournal | "restored" | undefined> {
    const state = await readGate(lane);
    if (state === "restored" && this.#request.once) return state;
    if (state === "restoring") await closeGate(lane);
    const found = await readJournal(lane);
    if (this.#request.acceptMissing) return found;
    if (found === undefined) {
      if (!(await hasOtherKeys(lane, false))) return undefined;
      // Read the journal again, because the keys may come from another restore that has just begun.
      throw (await readJournal(lane)) ? interrupted("the target has changed") : notEmptyError(lane.target);
    }
    const { request, moment } = found.entry;
    if (request === this.#choice && moment.folder.startsWith(this.#request.clusterId)) return found;
    const other = `${request} --cluster-id ${moment.folder.split("/")[0]}`;
    const remedy = "resume it with those options, or discard it (docs/operations/restore-problems.md#start-over)";
    throw new OperatingError("OtherRestore", `the target holds an unfinished restore of ${other}; ${remedy}`);
  }

  async #plan(found: FoundJournal | undefined): Promise<OpenSource> {
    const { output } = this.#deps;
    const source = await this.#source.open(found?.entry.moment, this.#target);
    const { plan } = source;
    const baseBytes = plan.slots.reduce((sum, { base }) => sum + base.sizeBytes, 0);
    const logBytes = plan.slots.reduce((sum, slot) => sum + slot.logBytes, 0);
    const slots = countOf(plan.slots.length, "slot");
    const scratch = `up to ${formatBytes(estimateScratchBytes(plan.slots))} of scratch space`;
    output.line(`size: ${formatBytes(baseBytes)} of base copies, ${formatBytes(logBytes)} of log, ${scratch}`);
    output.line(describeMissingUsers(plan.moment.table));
    const { doneSlots } = found?.entry.tally ?? NOTHING_DONE;
    if (found !== undefined) output.line(`resuming an unfinished restore, which has done ${doneSlots} of ${slots}`);
    const totals = { totalSlots: plan.slots.length, totalBytes: baseBytes + logBytes };
    Object.assign(this.#status, { timeMs: plan.moment.timeMs, ...totals });
    return source;
  }

  /** Runs before the first write. A table that `spec.restore` has closed learns its source's `leaders`, and may be placed again. */
  async #prepareEmpty(lane: Lane, { table }: Moment): Promise<void> {
    const { isGated } = lane.target;
    if (isGated && table.leaders !== "Together") return;
    // The managers close or replace only a table whose count is 0. An approximate table that was emptied must correct it first.
    await this.#awaitCounts(() => this.#insist(lane, () => countKeys(lane)));
    if (!isGated) return;
    await this.#insist(lane, () => report(lane, "REPORT", { ...this.#status.toReport(), leaders: "Together" }));
    // Reconnect and look up the leaders again.
    lane.target.noteFailure();
  }

  async #takeJournal(lane: Lane, moment: FixedMoment, found: FoundJournal | undefined): Promise<Journal> {
    const { folder, timeMs, logKey, backup, isCheckpoint } = moment;
    const journal = new Journal(
      { request: found?.entry.request ?? this.#choice, moment: { folder, timeMs, logKey, backup, isCheckpoint } },
      found,
      this.#deps,
    );
    this.#journal = journal;
    if (!(await this.#insist(lane, () => closeGate(lane)))) {
      this.#deps.output.line("the target cannot be closed for clients: keep them away until the restore has ended");
    }
    await journal.outwaitOwner();
    await this.#insist(lane, () => journal.save(lane));
    if (found === undefined && (await this.#insist(lane, () => hasOtherKeys(lane, true))))
      throw notEmptyError(lane.target);
    return journal;
  }

  /**
   * Makes a resumed restore start over at the first slot in two cases:
   * - The target refused keys in the last run.
   * - With `--expiries shift`, the TTLs already written have been counting down for longer than MAX_SHIFT_LOSS_MS.
   */
  #chooseStart(journal: Journal, nowMs: number): void {
    const { hasEnded, shiftedFromMs = Number.POSITIVE_INFINITY } = journal.tally;
    const lostMs = nowMs - shiftedFromMs;
    if (!hasEnded && lostMs <= MAX_SHIFT_LOSS_MS) return;
    const problem = hasEnded
      ? "the target has refused keys in the last run"
      : `the expiries in the finished slots have been running for ${Math.round(lostMs / 1000)} s`;
    this.#deps.output.line(`${problem}; writing all slots again`);
    journal.tally = NOTHING_DONE;
  }

  async #acceptMissing(lane: Lane, found: FoundJournal | undefined): Promise<void> {
    const { output } = this.#deps;
    const missing = found?.entry.tally.hasEnded && found.entry.tally.missing;
    if (found === undefined || !missing || found.entry.request.split(" ")[1] !== this.#request.table) {
      const problem = `the target holds no restore of table ${this.#request.table} that has ended with missing keys`;
      const remedy = found === undefined ? "" : `; it holds one of ${found.entry.request}`;
      throw new OperatingError("NothingToAccept", `${problem}${remedy}`);
    }
    const journal = await this.#takeJournal(lane, found.entry.moment, found);
    this.#hasBegunSlots = true;
    this.#showResult(found.entry);
    await this.#finish(lane, journal);
    output.line(`opened the table without ${formatContents(missing)}`);
  }

  /** Makes the restored keys durable, and then counts those that the target has lost. It can lose no more after that. */
  async #syncAndCountLost(lane: Lane, journal: Journal): Promise<number> {
    await new Patience(this.#request.patience, this.#deps).insist(async () => await this.#sync?.());
    const read = async (): Promise<TableCounts> => {
      const counts = await countKeys(lane);
      if (counts.all === 0) throw interrupted("the target cannot count its keys");
      return counts;
    };
    const counts = await this.#awaitCounts(() => this.#insist(lane, read));
    return await this.#insist(lane, () => countLostKeys(lane, journal.tally, counts));
  }

  /** Returns the target's counts once they are exact. @throws OperatingError `GaveUp` if that takes too long. */
  async #awaitCounts(read: () => Promise<TableCounts>): Promise<TableCounts> {
    const report = (text: string) => this.#deps.output.line(text);
    const counts = await awaitExactCounts("the target", read, { ...this.#deps, leastMs: COUNT_WAIT_MS, report });
    if (counts.isExact) return counts;
    const remedy =
      "check that its disks have room and that this user may run PIKA KEYSPACE, and run this command again";
    throw new OperatingError(
      "GaveUp",
      `the target's key counts are still approximate, so they cannot be checked; ${remedy}`,
    );
  }

  async #copy(lane: Lane, source: OpenSource, journal: Journal): Promise<void> {
    const { clock, output } = this.#deps;
    const { target } = lane;
    const [journalLane, reportLane] = [target.openLane(), target.openLane()];
    const status = this.#status;
    const fail = (error: unknown) => this.#stop.abort(error);
    const save = () => this.#insist(journalLane, () => journal.save(journalLane)).catch(fail);
    // Send progress reports without `lane.attempt`, which would look up the leaders again after each failure.
    // That would be pointless when a report fails only because the manager is down.
    const send = () => report(reportLane, "REPORT", status.toReport()).catch(() => reportLane.disconnect());
    const saving = every(clock, TICK_MS, save);
    const hideProgress = status.progress.show(output);
    const sending = every(clock, TICK_MS, () => target.isGated && send());
    const onSlots = () => {
      this.#hasBegunSlots = true;
    };
    try {
      for (let isRepeated = false; ; isRepeated = true) {
        await copySlots({ ...this.#request, ...source, journal, target, status, onSlots, fail }, this.#deps);
        const lostCount = await this.#syncAndCountLost(lane, journal);
        if (lostCount === 0) break;
        const problem = `the target has lost ${formatKeys(lostCount)} that it had acknowledged`;
        journal.tally = NOTHING_DONE;
        if (isRepeated) throw new OperatingError("KeysLost", `${problem}; check its nodes, and run this command again`);
        output.line(`${problem}; writing all slots again`);
      }
    } catch (error) {
      fail(error);
      throw error;
    } finally {
      sending.cancel();
      reportLane.disconnect();
      hideProgress();
      await saving.stop();
    }
  }

  /**
   * Delays opening the table while it is over its quota, because it would at once evict restored keys.
   * Eviction is off during a restore, so the last writes can leave the table in that state.
   */
  async #checkRoom(lane: Lane): Promise<void> {
    const risk = await this.#insist(lane, async () => {
      const room = parseRoom(String(await lane.call(lane.target.entry, ["INFO", "memory"])));
      const risk = describeEvictionRisk(room);
      if (room && risk && room.usedBytes > room.maxBytes) throw interrupted(describeFull(room));
      return risk;
    });
    if (risk !== undefined) this.#deps.output.line(risk);
  }

  /**
   * Removes the journal durably and then opens the table, so that clients never see the journal.
   * If the table cannot be opened, the journal is written again.
   */
  async #finish(lane: Lane, journal: Journal): Promise<void> {
    const { target } = lane;
    const end = { ...this.#status.toReport(), secondsLeft: 0 };
    let isRetry = false;
    this.#deps.signal.throwIfAborted();
    this.#isFinishing = true;
    await new Patience(this.#request.patience, this.#deps).insist(async () => {
      if (isRetry && (await tryBriefly(target, (other) => this.#hasOpened(other, target.isGated)))) {
        if (!target.isGated) await this.#sync?.();
        return;
      }
      isRetry = true;
      await lane.attempt(async () => {
        await journal.remove(lane);
        try {
          await this.#sync?.();
          if (await readJournal(lane)) throw interrupted("the target has lost the removal of the journal");
          if (target.isGated) await report(lane, "END", end);
        } catch (error) {
          await journal.save(lane).catch(() => {});
          throw error;
        }
      });
    });
    const warning = describeLateOpening(journal.tally.earliestShiftMs, target.nowMs());
    if (warning !== undefined) this.#deps.output.line(warning);
  }

  /** Whether an earlier attempt has opened the table, although its reply was lost. */
  async #hasOpened(lane: Lane, isGated: boolean): Promise<boolean> {
    const isOpen = isGated ? (await readGate(lane)) === "restored" : (await readJournal(lane)) === undefined;
    if (isOpen) await lane.call(lane.target.leaderOf(JOURNAL_KEY), ["DEL", JOURNAL_KEY]);
    return isOpen;
  }

  /** Prints the result, and records it in the status. */
  #showResult({ moment, tally }: Ending): void {
    const { output } = this.#deps;
    const { doneSlots, missing } = tally;
    const keyCount = tally.keyCount - (missing?.keyCount ?? 0);
    const libraryCount = tally.libraryCount - (missing?.libraryCount ?? 0);
    Object.assign(this.#status, { timeMs: moment.timeMs, keyCount, doneSlots, totalSlots: doneSlots });
    const expired = describeExpired(tally);
    if (expired !== undefined) output.line(expired);
    const only = missing === undefined ? "" : "only ";
    output.line(`restored ${only}${formatContents({ keyCount, libraryCount })} as of ${formatTime(moment.timeMs)}`);
    for (const line of missing === undefined ? [] : listMissing(missing)) output.line(line);
  }

  /**
   * Prints the restore's result.
   * @throws OperatingError `KeyRefused` if the target has refused any key or function library.
   */
  #conclude(result: Ending): void {
    this.#showResult(result);
    if (result.tally.missing !== undefined) throw incompleteError(result.tally.missing);
  }

  /**
   * Releases the journal and reports the failure. If no key was restored yet, the target is reset to its earlier state, so that
   * the user can choose another moment.
   */
  async #giveUp(error: unknown): Promise<void> {
    const target = this.#target;
    const journal = this.#journal?.isClaimed ? this.#journal : undefined;
    if (
      target === undefined ||
      ["RestoreRunning", "NothingToAccept"].includes(codeOf(error) ?? "") ||
      !(target.isGated || journal)
    )
      return;
    let isUndone = codeOf(error) === "TargetNotEmpty";
    await tryBriefly(target, async (lane) => {
      if (target.isGated && !((await readGate(lane)) === "restoring" && (await closeGate(lane)))) return;
      if (journal !== undefined) {
        isUndone ||= !this.#hasBegunSlots && !(await hasOtherKeys(lane, true).catch(() => true));
        await (isUndone ? journal.remove(lane) : journal.release(lane));
      }
      if (!target.isGated) return;
      const reason = error instanceof OperatingError ? error.code : "Stopped";
      const problem = { reason, message: messageOf(error).slice(0, MAX_PROBLEM_LENGTH) };
      await report(lane, "REPORT", { ...this.#status.toReport(), problem }).catch(() => {});
      if (journal !== undefined && isUndone) await abortGate(lane);
    });
    if (journal !== undefined && !isUndone && codeOf(error) !== "KeyRefused")
      this.#deps.output.line("not finished: run the same command again to resume");
  }
}
