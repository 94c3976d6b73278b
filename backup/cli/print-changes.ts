/**
 * `pika changes`: prints a table's changes as JSON lines.
 * Invariant: the cursor file advances past a change only after stdout has accepted its line.
 */

import { backoffMs } from "../../node/base/backoff.ts";
import { type Clock, delay } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { escapeControls } from "../../node/base/text/escape-controls.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { resolveTime } from "../../node/base/text/typed-time.ts";
import { IDLE_SEAL_MS } from "../../node/meta/api/backup-api.ts";
import type { ChangesQuery } from "../../operator/cli/backup/changes-verb.ts";
import { readNewestLog } from "../archive/catalog.ts";
import { parseStamp } from "../archive/names.ts";
import { ChangeReader, createCursor, isStoreFailure } from "../changes/change-reader.ts";
import type { ChangeEvent } from "../changes/core/change-events.ts";
import { formatEvent } from "../changes/core/change-lines.ts";
import type { Cursor } from "../changes/core/cursor.ts";
import { readCursorFile, writeCursorFile } from "../changes/cursor-file.ts";
import { findNamesakes } from "../changes/select-table.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { openStore } from "../store/open-store.ts";

const WRITE_CHARACTERS = 64 * 1024;
const SAVE_MS = 1000;
/**
 * The pause between polls grows by SHORTEST_PAUSE_MS after each poll without a change.
 * For comparison, the archiver stores an object every 2 s.
 */
const SHORTEST_PAUSE_MS = 1000;
const LONGEST_PAUSE_MS = 4000;
/** How often an idle `--follow` checks whether the table was replaced by another of the same name. */
const TABLE_CHECK_MS = 60_000;
/** The archive counts as stale if it ends more than this long ago. In this time, even an idle table gets two log objects. */
const STALE_MS = 2 * IDLE_SEAL_MS;
const BACKOFF = { initialMs: 1000, maxMs: 30_000 };

export interface ChangesDeps {
  readonly clock: Clock;
  readonly random: () => number;
  readonly signal: AbortSignal;
  readonly stdio: {
    readonly stdout: { readonly fd?: number; write(text: string, done: (error?: Error | null) => void): unknown };
    readonly stderr: { write(text: string): unknown };
  };
}

/**
 * Prints the table's changes. Returns false if some may be missing, because the archive has a gap, is damaged, or is out of date.
 * With `--follow`, it runs until an error occurs or the signal aborts.
 */
export async function printChanges(query: ChangesQuery, deps: ChangesDeps): Promise<boolean> {
  const store = await openStore(query.location, deps);
  try {
    return await new ChangePrinter(store, query, deps).run();
  } finally {
    store.close();
  }
}

class ChangePrinter {
  readonly #store: ObjectStore;
  readonly #query: ChangesQuery;
  readonly #deps: ChangesDeps;
  #isComplete = true;
  #isStale = false;
  #saved: Cursor | undefined;
  /** The monotonic time at which the cursor was last saved. */
  #savedMs = 0;

  constructor(store: ObjectStore, query: ChangesQuery, deps: ChangesDeps) {
    this.#store = store;
    this.#query = query;
    this.#deps = deps;
  }

  async run(): Promise<boolean> {
    const { isFollowing, hasArguments } = this.#query;
    const { clock, signal } = this.#deps;
    const reader = new ChangeReader(this.#store, { cursor: await this.#open(), hasArguments });
    this.#save(reader.cursor);
    let checkedMs = Number.NEGATIVE_INFINITY;
    for (let pauseMs = 0, failureCount = 0; ;) {
      try {
        const startMs = clock.wallMs();
        const hasPrinted = await this.#printNew(reader);
        if (!isFollowing || (!hasPrinted && clock.monotonicMs() >= checkedMs + TABLE_CHECK_MS)) {
          await this.#checkTable(reader);
          checkedMs = clock.monotonicMs();
        }
        this.#checkEnd(reader.cursor, startMs);
        if (!isFollowing) return this.#isComplete && !this.#isStale;
        if (failureCount > 0) this.#warn("the archive can be read again");
        failureCount = 0;
        pauseMs = hasPrinted ? SHORTEST_PAUSE_MS : Math.min(LONGEST_PAUSE_MS, pauseMs + SHORTEST_PAUSE_MS);
      } catch (error) {
        if (!isFollowing || signal.aborted || !isStoreFailure(error)) throw error;
        if (failureCount === 0) this.#warn(`${messageOf(error)}; trying again`);
        pauseMs = backoffMs(BACKOFF, failureCount++, this.#deps.random());
      }
      await delay(clock, pauseMs, signal);
    }
  }

  async #open(): Promise<Cursor> {
    const { table, clusterId, cursorFile, since } = this.#query;
    const { clock, signal } = this.#deps;
    const saved = cursorFile === undefined ? undefined : readCursorFile(cursorFile);
    if (saved !== undefined) {
      if (saved.table === table && saved.clusterId === (clusterId ?? saved.clusterId)) return saved;
      const problem = `${cursorFile} belongs to table ${saved.table} of cluster ${saved.clusterId}`;
      throw new OperatingError("CursorFile", `${problem}: pass another --cursor-file`);
    }
    const [newest, former] = await findNamesakes(this.#store, { table, clusterId, signal });
    const sinceMs = since && resolveTime(since, clock.wallMs());
    const cursor = await createCursor(this.#store, newest, { sinceMs, signal });
    if (former === undefined || cursor.isSinceKept) return cursor;
    const formerKey = (await readNewestLog(this.#store, former.folder, { signal })).log?.key;
    const untilMs = parseStamp(formerKey ?? "")?.timeMs ?? 0;
    // An earlier table had the same name and was deleted. Its changes are not printed, so report that period as a gap.
    if (untilMs >= cursor.sinceMs)
      await this.#print([{ type: "gap", fromMs: cursor.sinceMs, untilMs, slots: [...cursor.slots.keys()] }]);
    return cursor;
  }

  /** Prints the events that are new in the archive, and saves the cursor. Returns whether it printed any. */
  async #printNew(reader: ChangeReader): Promise<boolean> {
    const { clock, signal } = this.#deps;
    let hasPrinted = false;
    try {
      for await (const events of reader.read({ signal })) {
        hasPrinted ||= events.length > 0;
        await this.#print(events);
        if (clock.monotonicMs() >= this.#savedMs + SAVE_MS) this.#save(reader.cursor);
        signal.throwIfAborted();
      }
    } finally {
      this.#save(reader.cursor);
    }
    return hasPrinted;
  }

  /** @throws OperatingError if the archive no longer has the cursor's table, or has a newer one of its name. */
  async #checkTable(reader: ChangeReader): Promise<void> {
    const { table, clusterId, cursorFile } = this.#query;
    const { folder } = reader.cursor;
    const tables = await findNamesakes(this.#store, { table, clusterId, signal: this.#deps.signal });
    if (tables[0].folder === folder) return;
    await this.#printNew(reader);
    const problem = tables.some((one) => one.folder === folder)
      ? `table ${table} was deleted and created again, and all archived changes of the former table have been printed`
      : `table ${table} in ${this.#store.label} is not the one that was being read, so changes may have been missed`;
    const remedy = cursorFile === undefined ? "run the command again" : `delete ${cursorFile}`;
    throw new OperatingError("TableReplaced", `${problem}; to read the new table, ${remedy}`);
  }

  /**
   * Prints a warning when the archive ends more than STALE_MS ago, and again when it has caught up.
   * Without this check, a stopped archiver would look like a table without writes.
   */
  #checkEnd({ table, slots }: Cursor, nowMs: number): void {
    const endMs = slots.reduce((least, slot) => Math.min(least, slot?.completeMs ?? 0), nowMs);
    const isStale = nowMs - endMs > STALE_MS;
    if (isStale === this.#isStale) return;
    this.#isStale = isStale;
    const extent = endMs === 0 ? "does not have all slots yet" : `is complete only up to ${formatTime(endMs)}`;
    const remedy = "check that spec.backup includes the table, and that pika status shows no problem";
    const status = isStale ? `${extent}, so later changes may be missing; ${remedy}` : "is up to date again";
    this.#warn(`the archive of table ${table} ${status}`);
  }

  async #print(events: readonly ChangeEvent[]): Promise<void> {
    let text = "";
    for (const event of events) {
      if (event.type === "gap" || event.type === "damage") this.#isComplete = false;
      for (const piece of formatEvent(event)) {
        text += piece;
        if (text.length < WRITE_CHARACTERS) continue;
        await this.#write(text);
        text = "";
      }
    }
    if (text !== "") await this.#write(text);
  }

  #write(text: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#deps.stdio.stdout.write(text, (error) => (error ? reject(error) : resolve()));
    });
  }

  #save(cursor: Cursor): void {
    const { cursorFile } = this.#query;
    if (cursorFile === undefined || cursor === this.#saved) return;
    writeCursorFile(cursorFile, cursor, this.#deps.stdio.stdout.fd);
    this.#saved = cursor;
    this.#savedMs = this.#deps.clock.monotonicMs();
  }

  #warn(text: string): void {
    this.#deps.stdio.stderr.write(`pika: ${escapeControls(text)}\n`);
  }
}
