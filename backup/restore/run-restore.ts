/**
 * `pika restore`: finds the moment, closes the target for clients, claims the journal, copies the slots and opens the target.
 * It refuses a target that has keys, unless they are those of the same restore, which it then resumes.
 */

import { every } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import { formatTypedTime, parseTime, resolveTime, type TypedTime } from "../../node/base/text/typed-time.ts";
import { MAX_PROBLEM_LENGTH } from "../../node/meta/api/backup-api.ts";
import type { RestoreRequest } from "../../operator/cli/backup/restore-verb.ts";
import { formatCount } from "../../operator/cli/output.ts";
import { type Address, readAddress } from "../../operator/redis/address.ts";
import { interrupted } from "../../operator/redis/link.ts";
import { type ImportDeps, Patience } from "../../operator/redis/patience.ts";
import { type Lane, RoutedServer } from "../../operator/redis/routed-server.ts";
import { formatTime } from "../archive/core/spans.ts";
import { describeLayout, describeRanges, readLayout } from "../archive/table-layout.ts";
import { openStore } from "../store/open-store.ts";
import { formatKeys } from "../writer/progress.ts";
import { describeEvictionRisk, describeFull, parseRoom } from "../writer/target-room.ts";
import { ArchiveReader, type RestorePlan } from "./archive-reader.ts";
import { copySlots } from "./copy-slots.ts";
import { describeExpired, MAX_SHIFT_LOSS_MS } from "./core/expiries.ts";
import { type FoundJournal, JOURNAL_KEY, Journal, NOTHING_DONE, readJournal } from "./journal.ts";
import { RestoreStatus } from "./restore-status.ts";
import { abortGate, closeGate, countKeys, type KeyCounts, notEmptyError, readGate, report } from "./target-table.ts";

const TICK_MS = 1000;
/** For telling the target why the restore has stopped. */
const FAREWELL_MS = 5000;
const ENDED = new OperatingError("Stopped", "the restore has ended");

/** @throws OperatingError, or the signal's reason. See exit-codes.ts. */
export async function runRestore(request: RestoreRequest, deps: ImportDeps): Promise<void> {
  deps.signal.throwIfAborted();
  const restore = new Restore(request, deps);
  try {
    await restore.run();
  } finally {
    restore.close();
  }
}

function readTarget(request: RestoreRequest): Address | undefined {
  if (request.targetUrl === undefined) return undefined;
  const address = readAddress("target", {
    url: request.targetUrl,
    passwordVariable: request.targetPassword,
    passwordFile: request.targetPasswordFile || undefined,
    caFile: request.targetCaFile || undefined,
    tlsServerName: request.targetTlsServerName || undefined,
    certFile: request.targetCertFile,
    keyFile: request.targetKeyFile,
  });
  if (address.database === undefined) return address;
  throw new OperatingError("InvalidOption", "a restore writes all databases: remove the number from the target's URL");
}

function readTime(text: string): TypedTime | undefined {
  if (text === "") return undefined;
  const time = parseTime(text);
  if (time.ok) return time.value;
  throw new OperatingError("InvalidOption", `--time ${JSON.stringify(text)} ${time.message}`);
}

/** Tries `work` once, on new connections that send no PKRESTORE BEGIN. Undefined if it fails. */
async function tryBriefly<Result>(
  known: RoutedServer,
  work: (lane: Lane) => Promise<Result>,
): Promise<Result | undefined> {
  const target = known.clone();
  const timer = target.clock.after(FAREWELL_MS, () => target.close(ENDED));
  const lane = target.openLane();
  const result = await lane.attempt(() => work(lane)).catch(() => undefined);
  timer.cancel();
  target.close(ENDED);
  return result;
}

class Restore {
  readonly #request: RestoreRequest;
  readonly #time: TypedTime | undefined;
  readonly #timeMs: number | undefined;
  readonly #target: RoutedServer | undefined;
  /** Its signal also aborts at the first failure of anything that runs in the background. */
  readonly #deps: ImportDeps;
  readonly #stop = new AbortController();
  readonly #status: RestoreStatus;
  #archive: ArchiveReader | undefined;
  #journal: Journal | undefined;
  #hasBegunSlots = false;
  #isFinishing = false;

  constructor(request: RestoreRequest, deps: ImportDeps) {
    const address = readTarget(request);
    const signal = AbortSignal.any([deps.signal, this.#stop.signal]);
    this.#request = request;
    this.#time = readTime(request.time);
    this.#timeMs = this.#time && resolveTime(this.#time, deps.clock.wallMs());
    this.#target = address && new RoutedServer(address, deps.clock);
    this.#deps = { ...deps, signal };
    this.#status = new RestoreStatus(deps.clock);
    // Between the journal's removal and the end there is no way to resume.
    signal.addEventListener("abort", () => this.#isFinishing || this.#target?.close(signal.reason));
  }

  async run(): Promise<void> {
    const { output, signal } = this.#deps;
    const lane = this.#target?.openLane();
    try {
      const found = lane && (await this.#insist(lane, () => this.#inspect(lane)));
      if (found === "restored") return output.line("the target has been restored before; there is nothing to do");
      const plan = await this.#plan(found);
      if (lane === undefined || this.#request.dryRun) return output.line("dry run: nothing was written");
      const journal = await this.#claim(lane, plan, found);
      await this.#copy(lane, plan, journal);
      await this.#checkRoom(lane);
      await this.#finish(lane, journal);
      this.#conclude(plan, journal);
    } catch (thrown) {
      this.#stop.abort(thrown);
      if (!this.#request.dryRun) await this.#giveUp(signal.reason);
      throw signal.reason;
    }
  }

  close(): void {
    this.#stop.abort(ENDED);
    this.#target?.close(ENDED);
    this.#archive?.close();
  }

  #insist<Result>(lane: Lane, work: () => Promise<Result>): Promise<Result> {
    return new Patience(this.#request.patience, this.#deps).insist(() => lane.attempt(work));
  }

  /** The options that choose the moment and the expiries, as text. A relative time stays relative, so the same command resumes. */
  get #choice(): string {
    const { table, backup, expiries = "keep" } = this.#request;
    const time = this.#time && formatTypedTime(this.#time);
    return [
      `--table ${table}`,
      ...(time === undefined ? [] : [`--time ${time.includes(" ") ? `"${time}"` : time}`]),
      ...(backup === "" ? [] : [`--backup ${backup}`]),
      ...(expiries === "keep" ? [] : [`--expiries ${expiries}`]),
    ].join(" ");
  }

  /** Changes nothing. */
  async #inspect(lane: Lane): Promise<FoundJournal | "restored" | undefined> {
    const state = await readGate(lane);
    if (state === "restored" && this.#request.once) return state;
    if (state === "restoring") await closeGate(lane);
    const found = await readJournal(lane);
    if (found === undefined) {
      if ((await countKeys(lane)).all === 0) return undefined;
      // Another restore may have begun just now.
      throw (await readJournal(lane)) ? interrupted("the target has changed") : notEmptyError(lane.target);
    }
    const { request, moment } = found.entry;
    if (request === this.#choice && moment.folder.startsWith(this.#request.clusterId)) return found;
    const other = `${request} --cluster-id ${moment.folder.split("/")[0]}`;
    const remedy = "resume it with those options, or discard it (docs/operations/restore-backup.md#start-over)";
    throw new OperatingError("OtherRestore", `the target holds an unfinished restore of ${other}; ${remedy}`);
  }

  async #plan(found: FoundJournal | undefined): Promise<RestorePlan> {
    const { clock, output } = this.#deps;
    const { table, backup, clusterId, patience } = this.#request;
    this.#archive = new ArchiveReader(await openStore(this.#request, { clock }), patience, this.#deps);
    const choice = { table, timeMs: this.#timeMs, backup: backup || undefined, clusterId: clusterId || undefined };
    output.status("finding the moment and its objects");
    const plan = await this.#archive.plan(choice, found?.entry.moment).finally(() => output.status(""));
    const { moment } = plan;
    const baseBytes = plan.slots.reduce((sum, { base }) => sum + base.sizeBytes, 0);
    const logBytes = plan.slots.reduce((sum, slot) => sum + slot.logBytes, 0);
    const largestBytes = Math.max(...plan.slots.map((slot) => slot.base.sizeBytes + slot.logBytes));
    const slots = formatCount(plan.slots.length, "slot");
    for (const note of moment.notes) output.line(note);
    const layout = describeLayout(readLayout(moment.table));
    const shape = layout === undefined ? slots : `${slots}, ${layout}`;
    output.line(`source: table ${moment.table.name} of cluster ${moment.table.clusterId}, ${shape}`);
    const splitKeys = this.#target?.ranges?.all.slice(1).map(({ firstKey }) => String(firstKey));
    if (splitKeys !== undefined) output.line(`target: ${describeRanges(splitKeys)}`);
    output.line(`moment: ${formatTime(moment.timeMs)}`);
    const scratch = `up to ${formatBytes(logBytes + 2 * largestBytes)} of scratch space`;
    output.line(`size: ${formatBytes(baseBytes)} of base copies, ${formatBytes(logBytes)} of log, ${scratch}`);
    const { doneSlots } = found?.entry.tally ?? NOTHING_DONE;
    if (found !== undefined) output.line(`resuming an unfinished restore, which has done ${doneSlots} of ${slots}`);
    const totals = { totalSlots: plan.slots.length, totalBytes: baseBytes + logBytes };
    Object.assign(this.#status, { timeMs: moment.timeMs, ...totals });
    return plan;
  }

  async #claim(lane: Lane, plan: RestorePlan, found: FoundJournal | undefined): Promise<Journal> {
    const { folder, timeMs, logKey, backup } = plan.moment;
    const journal = new Journal(
      { request: this.#choice, moment: { folder, timeMs, logKey, backup } },
      found,
      this.#deps,
    );
    this.#journal = journal;
    if (!(await this.#insist(lane, () => closeGate(lane)))) {
      this.#deps.output.line("the target cannot be closed for clients: keep them away until the restore has ended");
    }
    await journal.outwaitOwner();
    await this.#insist(lane, () => journal.save(lane));
    if (found === undefined && (await this.#countKeys(lane)).all > 0) throw notEmptyError(lane.target);
    const lostMs = lane.target.nowMs() - (journal.tally.shiftedFromMs ?? Number.POSITIVE_INFINITY);
    if (lostMs > MAX_SHIFT_LOSS_MS) {
      const problem = `the expiries in the finished slots have been running for ${Math.round(lostMs / 1000)} s`;
      this.#deps.output.line(`${problem}; writing all slots again`);
      journal.tally = NOTHING_DONE;
    }
    return journal;
  }

  /** Without the journal, which must be there. */
  #countKeys(lane: Lane): Promise<KeyCounts> {
    return this.#insist(lane, async () => {
      const { all, lasting } = await countKeys(lane);
      if (all === 0) throw interrupted("the target cannot count its keys");
      return { all: all - 1, lasting: lasting - 1 };
    });
  }

  async #copy(lane: Lane, plan: RestorePlan, journal: Journal): Promise<void> {
    const { clock, output } = this.#deps;
    const { target } = lane;
    const [journalLane, reportLane] = [target.openLane(), target.openLane()];
    const status = this.#status;
    const fail = (error: unknown) => this.#stop.abort(error);
    const save = () => this.#insist(journalLane, () => journal.save(journalLane)).catch(fail);
    // Outside an attempt, because a manager that is down is no reason to look for new leaders.
    const send = () => report(reportLane, "REPORT", status.toReport()).catch(() => reportLane.disconnect());
    const saving = every(clock, TICK_MS, save);
    const hideProgress = status.progress.show(output);
    const sending = every(clock, TICK_MS, () => target.isGated && send());
    const onSlots = () => {
      this.#hasBegunSlots = true;
    };
    const archive = this.#archive as ArchiveReader;
    try {
      for (let isRepeated = false; ; isRepeated = true) {
        await copySlots({ ...this.#request, archive, plan, journal, target, status, onSlots, fail }, this.#deps);
        const missingCount = journal.tally.lastingCount - (await this.#countKeys(lane)).lasting;
        if (missingCount <= 0) break;
        const problem = `the target has lost ${formatKeys(missingCount)} that it had acknowledged`;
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

  /** A table evicts nothing while it is restored. The last writes may have taken it over its quota, and it would evict once it opens. */
  async #checkRoom(lane: Lane): Promise<void> {
    const risk = await this.#insist(lane, async () => {
      const room = parseRoom(String(await lane.call(lane.target.entry, ["INFO", "memory"])));
      const risk = describeEvictionRisk(room);
      if (room && risk && room.usedBytes > room.maxBytes) throw interrupted(describeFull(room));
      return risk;
    });
    if (risk !== undefined) this.#deps.output.line(risk);
  }

  /** Clients must not see the journal, so it goes first. It is written again if the table cannot be opened. */
  async #finish(lane: Lane, journal: Journal): Promise<void> {
    const { target } = lane;
    const end = { ...this.#status.toReport(), secondsLeft: 0 };
    let isRetry = false;
    this.#deps.signal.throwIfAborted();
    this.#isFinishing = true;
    await new Patience(this.#request.patience, this.#deps).insist(async () => {
      if (isRetry && (await tryBriefly(target, (other) => this.#hasOpened(other, target.isGated)))) return;
      isRetry = true;
      await lane.attempt(async () => {
        await journal.remove(lane);
        if (!target.isGated) return;
        await report(lane, "END", end).catch(async (error: unknown) => {
          await journal.save(lane).catch(() => {});
          throw error;
        });
      });
    });
  }

  /** Whether the last step has taken effect although its reply was lost. */
  async #hasOpened(lane: Lane, isGated: boolean): Promise<boolean> {
    const isOpen = isGated ? (await readGate(lane)) === "restored" : (await readJournal(lane)) === undefined;
    if (isOpen) await lane.call(lane.target.leaderOf(JOURNAL_KEY), ["DEL", JOURNAL_KEY]);
    return isOpen;
  }

  #conclude({ moment }: RestorePlan, { tally }: Journal): void {
    const { output } = this.#deps;
    const { keyCount, libraryCount } = tally;
    const noun = libraryCount === 1 ? "library" : "libraries";
    const libraries = libraryCount === 0 ? "" : ` and ${libraryCount} function ${noun}`;
    const expired = describeExpired(tally);
    if (expired !== undefined) output.line(expired);
    output.line(`restored ${formatKeys(keyCount)}${libraries} as of ${formatTime(moment.timeMs)}`);
  }

  /** A target without any restored key is left as it was found, so that another moment can be chosen. */
  async #giveUp(error: unknown): Promise<void> {
    const target = this.#target;
    const journal = this.#journal?.isClaimed ? this.#journal : undefined;
    if (target === undefined || codeOf(error) === "RestoreRunning" || !(target.isGated || journal)) return;
    let isUndone = codeOf(error) === "TargetNotEmpty";
    await tryBriefly(target, async (lane) => {
      if (target.isGated && !((await readGate(lane)) === "restoring" && (await closeGate(lane)))) return;
      if (journal !== undefined) {
        isUndone ||= !this.#hasBegunSlots && (await countKeys(lane)).all === 1;
        await (isUndone ? journal.remove(lane) : journal.release(lane));
      }
      if (!target.isGated) return;
      const reason = error instanceof OperatingError ? error.code : "Stopped";
      const problem = { reason, message: messageOf(error).slice(0, MAX_PROBLEM_LENGTH) };
      await report(lane, "REPORT", { ...this.#status.toReport(), problem }).catch(() => {});
      if (journal !== undefined && isUndone) await abortGate(lane);
    });
    if (journal !== undefined && !isUndone)
      this.#deps.output.line("not finished: run the same command again to resume");
  }
}
