/**
 * Keeps one table's windows accurate when archived objects disappear or are damaged.
 * It examines suspected damage, removes unrestorable moments from the windows, and requests new base copies. It deletes nothing.
 *
 * Invariants
 * 1. A moment is removed only after verify-table.ts has confirmed its loss.
 *    So a false alarm costs only some requests and at most one round of base copies.
 * 2. If the newest moment is lost, every slot starts over with a new base copy.
 *    Copies that are in progress at that time are discarded.
 */

import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import {
  ARCHIVE_DAMAGED,
  type BackupProblem,
  MAX_PROBLEM_LENGTH,
  type TableBackup,
} from "../../../node/meta/api/backup-api.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { Gate } from "../../../node/replication/gate.ts";
import { hasObject, SpotCheck, type Suspicion } from "../../archive/checks/spot-check.ts";
import { confirmMoment } from "../../archive/confirm-moment.ts";
import type { Chains } from "../../archive/core/chain.ts";
import { covers, formatSpans, intersect, type Spans, subtract, unite } from "../../archive/core/spans.ts";
import {
  listNamedBackupKeys,
  missingObject,
  orDamage,
  readNamedBackup,
  readTable,
  SMALL_READS,
} from "../../archive/documents.ts";
import { listLogs } from "../../archive/log-reader.ts";
import { findCoveringLog } from "../../archive/moments.ts";
import { logFolder, logKeyBefore, parseStamp, tableKey } from "../../archive/names.ts";
import type { NamedBackup } from "../../archive/objects.ts";
import { readAhead } from "../../archive/read-ahead.ts";
import { type ArchiveProblem, type TableVerdict, verifyTable } from "../../archive/verify-table.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";
import type { BaseCopier } from "../base-copier.ts";
import type { LogUploader, StoredLog } from "../log-uploader.ts";
import { Retrier } from "../retrier.ts";
import { problem, type TableContext } from "../table-context.ts";
import type { CheckRecord, TableDamage } from "./check-record.ts";

/**
 * Damage is reported as a failure for at least this long. A small table is repaired in seconds, so readers of the status could
 * otherwise miss the failure.
 */
const MIN_FAILING_MS = 60_000;
const POLL_MS = 200;
const MAX_DAMAGED_KEYS = 200;
const MAX_EXAMINED_KEYS = 1000;
const MAX_UNLISTED_KEYS = 10_000;

/** What the guards of all tables share. */
export interface GuardContext {
  readonly record: CheckRecord;
  /** Limits how many tables have their whole archived log verified at the same time. */
  readonly walks: Gate;
  /**
   * For each table, the time up to which the previous archiver process reported it as archived.
   * At startup, the table's guard checks that the archive really reaches that time, and removes the entry.
   */
  readonly reportedMs: Map<TableId, number>;
  readonly retentionMs: number;
}

interface GuardParts extends GuardContext {
  readonly uploader: LogUploader;
  readonly copier: BaseCopier;
}

/** The readable named backups of a cluster. */
export async function readBackupsOf(store: ObjectStore, clusterId: string, call: StoreCall): Promise<NamedBackup[]> {
  const keys = await listNamedBackupKeys(store, clusterId, call);
  const all = await Array.fromAsync(readAhead(keys, SMALL_READS, (key) => orDamage(readNamedBackup(store, key, call))));
  return all.flatMap((backup) => (backup instanceof OperatingError ? [] : (backup ?? [])));
}

export class TableGuard {
  /** True once the startup is complete: the end of the archived log was checked, and the earlier findings were loaded. */
  isStarted = false;
  isRunning = false;
  readonly #context: TableContext;
  readonly #parts: GuardParts;
  readonly #retrier: Retrier;
  /** The suspected damage that is queued for examination. `done` resolves once it has been examined. */
  #next: { readonly suspicions: Suspicion[]; readonly done: PromiseWithResolvers<void> } | undefined;
  #isExamining = false;
  /** Whether the running repair has already made every slot start over with a new base copy. */
  #hasRestarted = false;
  /**
   * The object keys of the suspected damage that was already examined.
   * New reports for them are ignored, because every later check would find the same damage again.
   */
  readonly #examined = new Set<string>();
  /** Set while the damage is reported as a failure of the backup. `sinceMs` is a monotonic time. */
  #failure: { readonly cause: ArchiveProblem; readonly sinceMs: number } | undefined;
  /** The result of `#checkReported`. */
  #earlier: TableBackup["earlier"];
  #round = 0;
  /** The keys of the objects that the last spot check found. */
  #witnesses: readonly string[] = [];
  /** The value of `#copiedMs` at the last spot check. If the two differ, there are new base copies, and another spot check is due. */
  #witnessedMs = 0;
  /**
   * These two fields serve to detect that the newest log objects were deleted.
   * `#listedKey` is the newest non-empty log object that was confirmed by listing the store.
   * `#unlistedKeys` are the non-empty log objects uploaded since then.
   */
  #listedKey: string | undefined;
  #unlistedKeys: string[] = [];

  constructor(context: TableContext, parts: GuardParts) {
    this.#context = context;
    this.#parts = parts;
    this.#retrier = new Retrier(context, { table: context.table.name, during: "repair of the archive" });
  }

  get folder(): string {
    return this.#context.folder;
  }

  get newestKey(): string | undefined {
    return this.#parts.uploader.stored?.key;
  }

  get windows(): Spans {
    return this.#parts.uploader.stored?.header.windows ?? [];
  }

  get damage(): TableDamage | undefined {
    return this.#parts.record.content.damage[this.folder];
  }

  get report(): Pick<TableBackup, "damage" | "earlier"> {
    const { damage } = this;
    return {
      ...(damage && { damage: { foundMs: damage.foundMs, message: damage.message } }),
      ...(this.#earlier && { earlier: this.#earlier }),
    };
  }

  get problem(): BackupProblem | undefined {
    if (this.#retrier.problem !== undefined || this.#failure === undefined) return this.#retrier.problem;
    const { key, problem: text } = this.#failure.cause;
    const remedy =
      "the archiver repairs what it can; find out what deletes or changes objects, such as a lifecycle rule";
    return problem(ARCHIVE_DAMAGED, `the archive has lost objects (${key}: ${text}); ${remedy}`);
  }

  /** Examines suspicions until the signal aborts. Call it once the uploader has resumed. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    const { record, uploader } = this.#parts;
    this.isRunning = true;
    this.#listedKey = this.newestKey;
    // The windows may grow while the check is retried.
    const { windows } = this;
    try {
      await this.#retrier.run(signal, () => this.#checkReported(windows, signal));
      while (!record.isLoaded) await delay(clock, POLL_MS, signal);
      // Examine earlier damage again, because someone may have restored the objects.
      if (this.damage?.withdrawn.length || this.damage?.lostBackups.length) this.#enqueue([]);
      for (this.isStarted = true; ; await delay(clock, POLL_MS, signal)) {
        const isRepaired = uploader.stored?.window !== undefined && !this.#isBusy;
        if (isRepaired && clock.monotonicMs() - (this.#failure?.sinceMs ?? 0) >= MIN_FAILING_MS)
          this.#failure = undefined;
        await this.#examineNext(signal);
      }
    } finally {
      this.isRunning = false;
      this.#next?.done.resolve();
    }
  }

  /**
   * Queues suspected damage for examination, unless it is already known.
   * Resolves once the windows are corrected and the findings are saved, or when the table is no longer archived.
   */
  async examine(suspicions: readonly Suspicion[]): Promise<void> {
    const isNew = ({ key }: Suspicion) => !this.#examined.has(key) && !this.damage?.damagedKeys.includes(key);
    if (this.isRunning && suspicions.some(isNew)) await this.#enqueue(suspicions.filter(isNew));
  }

  /** Like `examine`, without waiting. True if there is nothing new to examine. */
  suspect(suspicions: readonly Suspicion[]): boolean {
    void this.examine(suspicions);
    return suspicions.length === 0 || this.#next === undefined;
  }

  /**
   * Returns the key of any object in `bases` or `logs` that is known to be corrupt.
   * A new named backup must not depend on such an object.
   * If damage is being examined, it first waits for the result, because that examination does not know about the new backup.
   */
  async findDamagedKey({ bases, logs }: Chains, signal: AbortSignal): Promise<string | undefined> {
    while (this.isRunning && (!this.isStarted || (this.#isBusy && this.#failure !== undefined)))
      await delay(this.#context.clock, POLL_MS, signal);
    return this.damage?.damagedKeys.find(
      (key) => bases.some(({ folder }) => key.startsWith(folder)) || logs.some((log) => log.key === key),
    );
  }

  /** Remembers the newly uploaded log object, so that `checkNewLogs` verifies that it still exists. Call this after each upload. */
  noteStored(): void {
    const { key, header } = this.#parts.uploader.stored as StoredLog;
    if (header.runs.length > 0 && this.#unlistedKeys.length < MAX_UNLISTED_KEYS) this.#unlistedKeys.push(key);
  }

  /**
   * Checks that a sample of the table's objects still exists, using a different slot each time.
   * Returns true if nothing is suspicious.
   */
  async checkSpots(signal: AbortSignal): Promise<boolean> {
    const { store, folder, log } = this.#context;
    const { stored } = this.#parts.uploader;
    if (this.#isBusy) return true;
    this.#witnessedMs = this.#copiedMs;
    const check = new SpotCheck(store, { folder, round: this.#round++, signal });
    await check.checkDescription();
    const isReplacing = (slot: number) =>
      this.#parts.copier.isReplacing(slot) || log.chains[slot]?.base.timeMs !== stored?.header.slots[slot]?.base.timeMs;
    if (stored !== undefined) await check.checkWindows(stored.header, isReplacing);
    this.#witnesses = [...check.seenKeys];
    return this.suspect(check.suspicions);
  }

  /** Checks that one previously seen object still exists. Returns true if nothing is suspicious. */
  async checkWitness(turn: number, signal: AbortSignal): Promise<boolean> {
    if (this.#isBusy || this.#witnessedMs !== this.#copiedMs) return await this.checkSpots(signal);
    const listedKey = this.#neededListedKey;
    const keys = [...this.#witnesses, ...(listedKey === undefined ? [] : [listedKey])];
    const key = keys[turn % keys.length];
    if (key === undefined || (await hasObject(this.#context.store, key, { signal }))) return true;
    if (key !== listedKey) return await this.checkSpots(signal);
    this.#listedKey = undefined;
    return this.suspect([{ key, problem: "it is missing", isCertain: true }]);
  }

  /**
   * Checks that the non-empty log objects stored since the last call still exist. Returns true if they do.
   * For an idle table, this makes no request.
   */
  async checkNewLogs(signal: AbortSignal): Promise<boolean> {
    const { store, folder } = this.#context;
    const unlisted = this.#unlistedKeys;
    const { length: count } = unlisted;
    const lastKey = unlisted.at(-1);
    if (lastKey === undefined || this.#isBusy) return true;
    const missing = new Set([this.#neededListedKey ?? [], this.#unlistedKeys].flat());
    const [firstKey = ""] = missing;
    const after = logKeyBefore(folder, parseStamp(firstKey)?.timeMs ?? 0);
    for await (const { key } of listLogs(store, folder, { after, signal })) {
      missing.delete(key);
      if (key >= lastKey) break;
    }
    // If the array was replaced, a check of the whole log began during the listing.
    // That check covers these keys, so discard the result.
    if (unlisted !== this.#unlistedKeys) return true;
    unlisted.splice(0, count);
    this.#listedKey = missing.has(lastKey) ? undefined : lastKey;
    return this.suspect([...missing].slice(0, 1).map((key) => ({ key, problem: "it is missing", isCertain: true })));
  }

  /**
   * Checks that the archive has the time that an earlier archiver reported to the manager.
   * Nothing else reveals that the newest objects, or all of them, were lost while no archiver ran.
   * @param windows the windows that the archiver found at its start.
   */
  async #checkReported(windows: Spans, signal: AbortSignal): Promise<void> {
    const { store, folder, table, clock } = this.#context;
    const { reportedMs, retentionMs } = this.#parts;
    const timeMs = reportedMs.get(table.id);
    if (!timeMs) return;
    const isFound =
      covers(windows, timeMs) || (await findCoveringLog(store, { folder, timeMs }, { signal })) !== undefined;
    const isShort = (windows.at(-1)?.untilMs ?? 0) < timeMs;
    if (isShort && !isFound) {
      const text = `the objects up to ${formatTime(timeMs)} that the last archiver stored are missing`;
      this.#noteFailure({ key: logFolder(folder), problem: text });
      this.suspect([{ key: logFolder(folder), problem: text, isCertain: true }]);
    }
    // Restored metadata can name a time that the retention has deleted since. Its absence then proves nothing.
    const hasExpired = !isShort && timeMs < clock.wallMs() - retentionMs;
    if (isFound || !hasExpired) this.#earlier = { untilMs: timeMs, isFound };
    reportedMs.delete(table.id);
  }

  get #isBusy(): boolean {
    return this.#isExamining || this.#next !== undefined;
  }

  /** The time since which every slot has had a new base copy. It changes when a round of copies is complete. */
  get #copiedMs(): number {
    const slots = this.#parts.uploader.stored?.header.slots ?? [];
    return slots.reduce((least, { base }) => Math.min(least, base.timeMs), slots[0]?.base.timeMs ?? 0);
  }

  /** `#listedKey`, or undefined if that object is old enough for retention to delete. */
  get #neededListedKey(): string | undefined {
    return (parseStamp(this.#listedKey ?? "")?.timeMs ?? 0) > this.#context.log.horizonMs ? this.#listedKey : undefined;
  }

  #enqueue(suspicions: readonly Suspicion[]): Promise<void> {
    this.#next ??= { suspicions: [], done: Promise.withResolvers() };
    this.#next.suspicions.push(...suspicions.slice(0, MAX_EXAMINED_KEYS - this.#next.suspicions.length));
    return this.#next.done.promise;
  }

  #noteFailure(cause: ArchiveProblem): void {
    this.#failure = { cause, sinceMs: this.#context.clock.monotonicMs() };
  }

  async #examineNext(signal: AbortSignal): Promise<void> {
    const next = this.#next;
    if (next === undefined) return;
    this.#next = undefined;
    this.#isExamining = true;
    this.#hasRestarted = false;
    try {
      const suspicions = next.suspicions.filter(({ key }) => !this.#examined.has(key));
      if (suspicions.length > 0 || next.suspicions.length === 0) await this.#repair(suspicions, signal);
    } finally {
      this.#isExamining = false;
      next.done.resolve();
    }
  }

  async #repair(suspicions: readonly Suspicion[], signal: AbortSignal): Promise<void> {
    const { folder, log } = this.#context;
    const certain = suspicions.filter(({ isCertain }) => isCertain);
    if (certain[0] !== undefined) this.#noteFailure(certain[0]);
    const present = await this.#retrier.run(signal, () => this.#repairPresent(suspicions, signal));
    if (present !== undefined) this.#noteFailure(certain[0] ?? present);
    const { verdict, backups, endMs } = await this.#retrier.run(signal, () => this.#walk(suspicions, signal));
    let lost = intersect(verdict.lost, log.windows);
    if (endMs !== undefined && covers(lost, endMs)) {
      lost = unite(lost, intersect(log.windows, [{ fromMs: endMs, untilMs: Number.MAX_SAFE_INTEGER }]));
      this.#restartChains();
    }
    log.reviseWindows({ lost, regained: intersect(verdict.restorable, this.damage?.withdrawn ?? []) });
    const lostNames = new Set(verdict.backups.flatMap(({ name, isRestorable }) => (isRestorable ? [] : name)));
    const lostBackups = backups.filter(({ name }) => lostNames.has(name));
    const newlyLost = lostBackups.filter(({ id }) => !this.damage?.lostBackups.includes(id));
    const expired = [{ fromMs: 0, untilMs: log.horizonMs - 1 }];
    const loss = { spans: subtract(lost, expired), backups: newlyLost.map(({ name }) => name) };
    const hasLoss = loss.spans.length + loss.backups.length > 0;
    const found = verdict.problems[0] ?? suspicions[0] ?? { key: folder, problem: "objects are missing" };
    const cause = certain[0] ?? present ?? (hasLoss ? found : undefined);
    if (cause !== undefined) this.#noteDamage(cause, loss);
    const hasOnlyLostDescription = !hasLoss && certain.every(({ key }) => key === tableKey(folder));
    if (!hasOnlyLostDescription && !this.#hasRestarted) this.#parts.copier.replaceCopies();
    const withdrawn = subtract(subtract(unite(this.damage?.withdrawn ?? [], lost), verdict.restorable), expired);
    this.#remember(suspicions, { verdict, withdrawn, lostBackups });
    await this.#storeLog(signal);
    if (this.damage !== undefined) await this.#retrier.run(signal, () => this.#parts.record.save(signal));
  }

  /**
   * Checks that table.json is intact and that the newest moment can be restored.
   * If not, starts the repair and returns the problem.
   * This runs first so that the repair need not wait for the check of the whole log, which takes minutes for a busy table.
   */
  async #repairPresent(suspicions: readonly Suspicion[], signal: AbortSignal): Promise<ArchiveProblem | undefined> {
    const { store, folder } = this.#context;
    const check = new SpotCheck(store, { folder, round: 0, signal });
    await check.checkDescription();
    const [description] = check.suspicions;
    if (description !== undefined) await this.#parts.uploader.describeAgain(signal);
    const { key: logKey, window } = await this.#storeLog(signal);
    if (window === undefined) {
      // The table has no restorable moment that could be checked yet.
      // The base copies made so far may be among the lost objects, so make every slot start over with a new copy.
      if (suspicions.length > 0) this.#restartChains();
      return description;
    }
    const damage = await orDamage(confirmMoment(store, { folder, timeMs: window.untilMs, logKey }, { signal }));
    if (!(damage instanceof OperatingError)) return description;
    this.#restartChains();
    return { key: folder, problem: `${formatTime(window.untilMs)} cannot be restored` };
  }

  /**
   * Verifies the table's whole log, to find which moments can be restored.
   * This includes moments that earlier damage removed from the windows.
   * In the result, `endMs` is the end of the current window.
   */
  async #walk(suspicions: readonly Suspicion[], signal: AbortSignal) {
    const { store, folder } = this.#context;
    return await this.#parts.walks.run(async () => {
      const { key, header, window } = await this.#storeLog(signal);
      this.#listedKey = key;
      this.#unlistedKeys = this.#unlistedKeys.filter((later) => later > key);
      const table = await readTable(store, folder, { signal });
      if (table === undefined) {
        await this.#parts.uploader.describeAgain(signal);
        throw missingObject(tableKey(folder));
      }
      const backups = await readBackupsOf(store, table.clusterId, { signal });
      const verdict = await verifyTable(store, {
        folder,
        table,
        backups,
        signal,
        onRead: () => {},
        windows: unite(header.windows, this.damage?.withdrawn ?? []),
        onlyBodiesOf: new Set([...suspicions.map(({ key }) => key), ...(this.damage?.damagedKeys ?? [])]),
      });
      return { verdict, backups, endMs: window?.untilMs };
    });
  }

  #noteDamage(cause: ArchiveProblem, loss: { readonly spans: Spans; readonly backups: readonly string[] }): void {
    const { clock, logger, table } = this.#context;
    const lost = [
      ...(loss.spans.length > 0
        ? [formatSpans(loss.spans.slice(0, 3)) + (loss.spans.length > 3 ? " and more" : "")]
        : []),
      ...(loss.backups.length > 0
        ? [`${loss.backups.length > 1 ? "backups" : "backup"} ${loss.backups.join(", ")}`]
        : []),
    ];
    const effect = lost.length > 0 ? `; no longer restorable: ${lost.join(", and ")}` : "";
    const message = `${cause.key}: ${cause.problem}${effect}`.slice(0, MAX_PROBLEM_LENGTH);
    const before = this.damage ?? { withdrawn: [], damagedKeys: [], lostBackups: [] };
    this.#parts.record.content.damage[this.folder] = { ...before, foundMs: Math.round(clock.wallMs()), message };
    this.#noteFailure(cause);
    logger.error({ table: table.name, reason: ARCHIVE_DAMAGED }, `the archive has lost objects: ${message}`);
  }

  #remember(
    suspicions: readonly Suspicion[],
    found: { readonly verdict: TableVerdict; readonly withdrawn: Spans; readonly lostBackups: readonly NamedBackup[] },
  ): void {
    const { damage, folder } = this;
    if (this.#examined.size > MAX_EXAMINED_KEYS) this.#examined.clear();
    // Keys in `#examined` are ignored from now on.
    // Leave out table.json, because the repair rewrites it and it could be lost again.
    for (const { key } of suspicions) if (key !== tableKey(folder)) this.#examined.add(key);
    if (damage === undefined) return;
    const read = new Set([
      ...damage.damagedKeys,
      ...suspicions.flatMap(({ key, isCertain }) => (isCertain ? key : [])),
    ]);
    const damagedKeys = found.verdict.problems.flatMap(({ key }) => (read.has(key) ? key : []));
    damage.damagedKeys = damagedKeys.slice(0, MAX_DAMAGED_KEYS);
    // If there are too many damaged keys to record, give up the lost moments permanently.
    // A later check rereads only the recorded objects, so it could wrongly declare those moments restorable again.
    damage.withdrawn = damagedKeys.length > MAX_DAMAGED_KEYS ? [] : [...found.withdrawn];
    // If the list of damaged keys is full, do not clear any backup's loss.
    // The object that caused the loss may be missing from the list, in which case it was not checked again.
    const unjudged = damagedKeys.length >= MAX_DAMAGED_KEYS ? damage.lostBackups : [];
    damage.lostBackups = [...new Set([...unjudged, ...found.lostBackups.map(({ id }) => id)])];
  }

  #restartChains(): void {
    const { log } = this.#context;
    for (const [slot, chain] of log.chains.entries()) if (chain !== undefined) log.restart(slot, chain.position);
    this.#hasRestarted = true;
  }

  /** Makes the uploader store a new log object now, and returns that object. */
  async #storeLog(signal: AbortSignal): Promise<StoredLog> {
    const { clock, log } = this.#context;
    const { uploader } = this.#parts;
    const { sealedMs } = log;
    for (;;) {
      const { stored } = uploader;
      if (stored !== undefined && (parseStamp(stored.key)?.timeMs ?? 0) > sealedMs) return stored;
      if (log.sealedMs === sealedMs) uploader.uploadNow();
      await delay(clock, POLL_MS, signal);
    }
  }
}
