/**
 * Stores one table's log objects, in order and one at a time. A failed upload is retried until it succeeds, so an object is
 * stored only after all earlier ones.
 */

import { codeOf } from "../../node/base/errors.ts";
import { type BackupProblem, IDLE_SEAL_MS, type RestorableWindow } from "../../node/meta/api/backup-api.ts";
import { newestLogs, readLogHeader } from "../archive/log-reader.ts";
import { logKey, parseStamp } from "../archive/names.ts";
import { type LogHeader, type LogUpload, packLog } from "../archive/objects.ts";
import { Retrier } from "./retrier.ts";
import { archiveLevel, type TableContext } from "./table-context.ts";
import { TableDescriber } from "./table-describer.ts";

/** New entries are batched into one log object for SEAL_MS, or until they reach SEAL_BYTES. */
const SEAL_MS = 2000;
const SEAL_BYTES = 8 * 1024 * 1024;
/**
 * How many log headers are read at startup. If a failover happened while the archiver was down, the new leader may lack the
 * newest archived position. The older headers supply earlier positions to continue from.
 */
const RESUMED_HEADERS = 8;

export interface StoredLog {
  readonly key: string;
  readonly header: LogHeader;
  /** See `SealedLog.window`. Undefined for an object that an earlier archiver process stored. */
  readonly window: RestorableWindow | undefined;
}

export class LogUploader {
  /** The newest object in the store. */
  stored: StoredLog | undefined;
  readonly #context: TableContext;
  readonly #retrier: Retrier;
  readonly #describer: TableDescriber;
  /** The monotonic time at which the last log object was built. */
  #sealedMs = Number.NEGATIVE_INFINITY;
  #isWanted = false;
  /** The upload of the newest log object, which the next one records. Undefined if the store has not reported its time. */
  #lastUpload: LogUpload | undefined;

  constructor(context: TableContext) {
    this.#context = context;
    this.#retrier = new Retrier(context, { table: context.table.name });
    this.#describer = new TableDescriber(context);
  }

  get problem(): BackupProblem | undefined {
    return this.#retrier.problem;
  }

  /** Stores the table's description, and resumes the log from the objects of an earlier archiver. */
  async resume(signal: AbortSignal): Promise<void> {
    const { store, folder, log, clock } = this.#context;
    await this.#retrier.run(signal, async () => {
      // List before writing, to get a clear error if the bucket is missing.
      // Some servers would answer a write with "access denied".
      const logs = await newestLogs(store, folder, { count: RESUMED_HEADERS, nearMs: clock.wallMs(), signal });
      const found = await this.#readHeaders(
        logs.map(({ key }) => key),
        signal,
      );
      const { timeMs = 0, storedMs = 0 } = logs[0] ?? {};
      this.#lastUpload = storedMs > 0 ? { timeMs, storedMs: Math.floor(storedMs) } : undefined;
      log.resume(
        found.map(({ header }) => header),
        timeMs,
      );
      await this.#describer.describe(signal);
      this.stored = found[0];
    });
  }

  /** Reads table.json from the store again, and rewrites it if it is missing or damaged. */
  describeAgain(signal: AbortSignal): Promise<void> {
    this.#describer.forget();
    return this.#describer.describe(signal);
  }

  /** Makes the next log object due at once. */
  uploadNow(): void {
    this.#isWanted = true;
  }

  get isDue(): boolean {
    const { log, clock, backlog } = this.#context;
    const ageMs = clock.monotonicMs() - this.#sealedMs;
    if (this.#isWanted || log.pendingBytes >= SEAL_BYTES) return true;
    if (log.pendingBytes > 0) return ageMs >= SEAL_MS || 2 * backlog.sizeBytes >= backlog.limitBytes;
    if (ageMs < SEAL_MS) return false;
    const { window } = log;
    if (window === undefined) return false;
    const stored = this.stored?.window;
    if (stored?.fromMs !== window.fromMs) return true;
    // Stored entries are not restorable until the window reaches them, and the window ends with the slot that is furthest behind.
    // If such entries exist, store another log object just to extend the window.
    const hasLaterEntries = stored.untilMs < log.lastEntryMs;
    return window.untilMs > stored.untilMs && (hasLaterEntries || ageMs >= IDLE_SEAL_MS);
  }

  /** Packs all fetched entries into a log object, and uploads it. Retries until the upload succeeds. */
  async upload(signal: AbortSignal): Promise<void> {
    const { log, clock, store, folder, run, backlog } = this.#context;
    this.#isWanted = false;
    this.#sealedMs = clock.monotonicMs();
    const { timeMs, header, body, sizeBytes, window } = log.seal();
    try {
      const key = logKey(folder, { timeMs, run });
      const previousUpload = this.#lastUpload;
      this.#lastUpload = undefined;
      const onStored = (storedMs: number): void => {
        if (storedMs > 0) this.#lastUpload = { timeMs, storedMs: Math.floor(storedMs) };
      };
      const bytes = await packLog({ ...header, previousUpload }, Buffer.concat(body), archiveLevel(this.#context));
      await this.#retrier.run(signal, async () => {
        await this.#describer.describe(signal);
        await store.put(key, bytes, { signal, onStored });
      });
      this.stored = { key, header, window };
    } finally {
      backlog.sizeBytes -= sizeBytes;
    }
  }

  /**
   * Reads the headers of the given log objects, newest first.
   * If several archiver processes wrote them, only the objects of the process that wrote the newest readable one are returned.
   */
  async #readHeaders(keys: readonly string[], signal: AbortSignal): Promise<StoredLog[]> {
    const { store, logger, table } = this.#context;
    const found: StoredLog[] = [];
    for (const key of keys) {
      if (found[0] !== undefined && parseStamp(key)?.run !== parseStamp(found[0].key)?.run) continue;
      try {
        const header = await readLogHeader(store, key, { signal });
        if (header?.slots.length === table.slots) found.push({ key, header, window: undefined });
      } catch (error) {
        if (codeOf(error) !== "ArchiveDamaged") throw error;
        logger.warn({ table: table.name, error }, "skipping a damaged log object");
      }
    }
    return found;
  }
}
