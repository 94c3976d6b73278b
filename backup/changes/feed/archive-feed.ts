/**
 * The feed of `pika import --follow --changes`. It reads a table's archive and reports the keys that have changed.
 *
 * Invariants
 * 1. The archive is that of the import's source. At startup, the feed checks that the source node belongs to the managers'
 *    cluster. It then requests a backup from those managers, and checks that the backup appears in this archive.
 * 2. If a failover of the source loses a write, its key is reported as reverted.
 *    ChangeReader supplies the key if the write was archived, and RecentReads supplies it otherwise.
 * 3. Only one task at a time uses the ChangeReader.
 */

import type { ChangeFeed, FeedListener } from "../../../migrate/import/follow/ports.ts";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import { comparePositions } from "../../../node/meta/api/backup-moment.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { readTable } from "../../archive/documents.ts";
import { tableFolder } from "../../archive/names.ts";
import type { ObjectStore } from "../../store/object-store.ts";
import { ChangeReader, isStoreFailure } from "../change-reader.ts";
import type { ChangeEvent } from "../core/change-events.ts";
import { CURSOR_FORMAT, type Cursor } from "../core/cursor.ts";
import { findLogEnd, type LogEnd, type LogEndDeps, type SourceTable } from "./log-end.ts";
import { RecentReads } from "./recent-reads.ts";

const POLL_MS = 1000;
/**
 * The minimum interval between two confirmations of the recent reads.
 * Each takes a temporary named backup, which proves that the values read are archived, so that RecentReads can forget their keys.
 */
const CONFIRM_MS = 10_000;
/** Error codes for which a retry cannot help, such as refusals by the managers. */
const FINAL_CODES: readonly unknown[] = ["Unfit", "SourceLost", "NotSupported", "ReadOnly"];

type OnWait = (cause: string) => void;

export interface SourceIdentity {
  /** The reply to CLUSTER MYID. */
  readonly nodeName: string;
  /** The user name with which the import logs in to the source: `<table>` or `<table>_<user>`. */
  readonly login: string;
}

export interface ArchiveFeedDeps {
  readonly clock: Clock;
  readonly openStore: () => Promise<ObjectStore>;
  readonly managers: LogEndDeps["managers"] & { topology(): Promise<Topology>; close(): void };
  readonly identifySource: () => Promise<SourceIdentity>;
  /** Called with the reason why the feed is waiting, once for each reason. */
  readonly onWait: OnWait;
}

interface Started {
  readonly table: SourceTable;
  readonly store: ObjectStore;
  readonly listener: FeedListener;
  reader: ChangeReader;
}

export class ArchiveFeed implements ChangeFeed {
  description = "the archive";
  isIntact = false;
  readonly #deps: ArchiveFeedDeps;
  readonly #stopping = new AbortController();
  readonly #reads = new RecentReads();
  #store: ObjectStore | undefined;
  #started: Started | undefined;
  /** The latest terms of all slots, according to the managers (`assigned`) and to the archive (`archived`). */
  #terms = { assigned: "", archived: "" };
  /** Whether a failover can lose writes that the import has read. False for a consistent table. Once true, it stays true. */
  #canLoseWrites = false;
  #isScanning = false;
  /** The current reason for waiting of each running `#trackWait` call. */
  readonly #causes = new Map<symbol, string>();
  readonly #polls = new SerialQueue();
  readonly #checks = new SerialQueue();
  #nextCheck: Promise<void> | undefined;

  constructor(deps: ArchiveFeedDeps) {
    this.#deps = deps;
  }

  get problem(): string | undefined {
    return this.#causes.values().next().value;
  }

  async start(listener: FeedListener): Promise<void> {
    this.#store ??= await this.#deps.openStore();
    const store = this.#store;
    const source = await this.#deps.identifySource();
    const topology = await this.#deps.managers.topology();
    const table = findSourceTable(topology, source);
    const end = await this.#findFirstEnd(table, store);
    this.#started = { table, store, listener, reader: this.#createReader({ table, store }, end) };
    this.#terms.archived = listArchivedTerms(this.#started.reader.cursor);
    this.#terms.assigned = this.#readAssignedTerms(topology, table);
    this.description = `the archive ${store.label}`;
    this.isIntact = true;
    for (const loop of [this.#pollForever(), this.#confirmForever()]) loop.catch((error) => this.#fail(error));
  }

  async barrier(): Promise<void> {
    const started = this.#started as Started;
    const confirm = this.#reads.beginConfirmation();
    if (this.#isScanning) this.noteScan(true);
    const before = started.reader.cursor;
    const end = await this.#insist((onWait) =>
      findLogEnd(started.table, this.#createLogEndDeps(started.store, onWait)),
    );
    await this.#insist(() => this.#poll({ end, before }));
    await this.confirmSource();
    confirm();
  }

  /**
   * Fetches the topology, to check that the source table is still archived and to detect changes of its leaders.
   * Concurrent callers share the next request.
   * They never share one that is already in flight, because its reply could be outdated.
   */
  confirmSource(): Promise<void> {
    this.#nextCheck ??= this.#checks.run(() => {
      this.#nextCheck = undefined;
      return this.#insist(() => this.#checkTopology());
    });
    return this.#nextCheck;
  }

  noteRead(key: Buffer): void {
    if (this.#canLoseWrites) this.#reads.noteKey(key);
  }

  noteScan(isRunning: boolean): void {
    this.#isScanning = isRunning;
    if (this.#canLoseWrites) this.#reads.noteUnnamed();
  }

  stop(): void {
    if (this.#stopping.signal.aborted) return;
    this.isIntact = false;
    this.#stopping.abort(new OperatingError("Stopped", "the feed was stopped"));
    this.#deps.managers.close();
    this.#store?.close();
  }

  /**
   * Finds the end of the archived log at startup, by taking a temporary named backup.
   * If that backup fails, as after a failover, it throws the retryable `Interrupted`.
   * A wrong URL or wrong credentials are not retried.
   */
  async #findFirstEnd(table: SourceTable, store: ObjectStore): Promise<LogEnd> {
    const { signal } = this.#stopping;
    if ((await readTable(store, table.folder, { signal })) === undefined) {
      const problem = `${store.label} is not the archive of table ${table.name} of cluster ${table.clusterId}`;
      throw new OperatingError("Unfit", `${problem}: give --changes the URL in the source cluster's spec.backup`);
    }
    const finding = this.#trackWait((onWait) => findLogEnd(table, this.#createLogEndDeps(store, onWait)));
    return await finding.catch((error: unknown) => {
      throw codeOf(error) === "BackupFailed" ? new OperatingError("Interrupted", messageOf(error)) : error;
    });
  }

  #createLogEndDeps(store: ObjectStore, onWait: OnWait): LogEndDeps {
    const { clock, managers } = this.#deps;
    return { clock, managers, store, signal: this.#stopping.signal, onWait };
  }

  #createReader({ table, store }: Pick<Started, "table" | "store">, { header, timeMs, run }: LogEnd): ChangeReader {
    const slots = header.slots.map(({ position: { term, index }, timeMs: completeMs }) => ({
      newest: { term, index },
      end: { term, index },
      newestMs: completeMs + 1,
      completeMs,
      archiver: run,
      hasBegun: true,
    }));
    const cursor: Cursor = {
      format: CURSOR_FORMAT,
      clusterId: table.clusterId as Cursor["clusterId"],
      table: table.name,
      folder: table.folder,
      sinceMs: 0,
      isSinceKept: true,
      floorMs: timeMs,
      archivers: { [run]: timeMs },
      slots,
    };
    return new ChangeReader(store, { cursor, hasArguments: false });
  }

  async #pollForever(): Promise<void> {
    for (;;) {
      await delay(this.#deps.clock, POLL_MS, this.#stopping.signal);
      await this.#insist(() => this.#poll());
    }
  }

  /**
   * Polls the topology for failovers of the source.
   * When RecentReads needs it, also confirms that the values read are archived, so that their keys can be forgotten.
   * That step is postponed during a full scan.
   */
  async #confirmForever(): Promise<void> {
    const { clock } = this.#deps;
    for (let dueMs = 0; ;) {
      await delay(clock, POLL_MS, this.#stopping.signal);
      await this.confirmSource();
      if (this.#isScanning || !this.#reads.needsConfirmation || clock.monotonicMs() < dueMs) continue;
      await this.barrier();
      dueMs = clock.monotonicMs() + CONFIRM_MS;
    }
  }

  /**
   * Reads the new log objects. If they do not reach `goal.end`, calls `onReset`, because changes may have been missed.
   * @param goal.end the log object of a backup that was just taken.
   * @param goal.before the reader's cursor from before that backup was requested.
   */
  #poll(goal?: { readonly end: LogEnd; readonly before: Cursor }): Promise<void> {
    return this.#polls.run(async () => {
      const started = this.#started as Started;
      await this.#readNew(started);
      if (goal !== undefined && !hasReached(started.reader.cursor, goal)) {
        started.reader = this.#createReader(started, goal.end);
        started.listener.onReset("the archive's log does not lead to the source's last writes");
      }
      this.#noteTerms("archived", listArchivedTerms(started.reader.cursor));
    });
  }

  async #readNew({ reader, listener }: Started): Promise<void> {
    // Call `onReset` at most once for each log object. One FLUSHALL would otherwise cause a call for every slot.
    let reason: string | undefined;
    for await (const events of reader.read({ signal: this.#stopping.signal })) {
      for (const event of events) {
        if (event.type !== "change") reason ??= explainReset(event);
        else if (event.isVoided) listener.onRevertedKeys(event.keys, event.database);
        else listener.onKeys(event.keys, event.database);
      }
      if (events.length > 0 || reason === undefined) continue;
      listener.onReset(reason);
      reason = undefined;
    }
  }

  async #checkTopology(): Promise<void> {
    const topology = await this.#deps.managers.topology();
    this.#noteTerms("assigned", this.#readAssignedTerms(topology, (this.#started as Started).table));
  }

  /**
   * Returns the terms of the source table's slots as one string, which changes with every change of leader.
   * @throws OperatingError `SourceLost` if the table was deleted or is no longer archived.
   */
  #readAssignedTerms({ clusterId, tables, assignments }: Topology, { name, folder }: SourceTable): string {
    const table = tables.values().find((one) => tableFolder(clusterId, one) === folder);
    if (table?.isArchived !== true) {
      const fate = table === undefined ? "was deleted" : "is no longer archived";
      throw new OperatingError("SourceLost", `the source's table ${name} ${fate}; the target is left as it is`);
    }
    // The table was changed from consistent to asynchronous, so a failover can now lose writes.
    // Reads were not tracked until now, and some may have come after the change. Record that their keys are unknown.
    if (table.consistency !== "Consistent" && !this.#canLoseWrites && this.isIntact) this.#reads.noteUnnamed();
    this.#canLoseWrites ||= table.consistency !== "Consistent";
    return (assignments.get(table.id) ?? []).map(({ term }) => term).join();
  }

  #noteTerms(kind: "assigned" | "archived", terms: string): void {
    const { listener } = this.#started as Started;
    if (this.#terms[kind] === terms) return;
    this.#terms[kind] = terms;
    const keys = this.#reads.listKeys();
    if (keys === undefined)
      listener.onReset("a leader of the source changed before the archive had all that was copied");
    else if (keys.length > 0) listener.onRevertedKeys(keys, undefined);
  }

  /** Runs `work`, and retries it during outages of the store or the managers. Any other error ends the feed. */
  #insist<Result>(work: (onWait: OnWait) => Promise<Result>): Promise<Result> {
    const { signal } = this.#stopping;
    return this.#trackWait(async (onWait) => {
      for (;;) {
        signal.throwIfAborted();
        try {
          return await work(onWait);
        } catch (error) {
          if (signal.aborted || !isStoreFailure(error) || FINAL_CODES.includes(codeOf(error))) {
            this.#fail(error);
            throw error;
          }
          onWait(messageOf(error));
        }
        await delay(this.#deps.clock, POLL_MS, signal);
      }
    });
  }

  /** Runs `work`. Until it ends, its latest reason for waiting is exposed as the feed's `problem`. */
  async #trackWait<Result>(work: (onWait: OnWait) => Promise<Result>): Promise<Result> {
    const call = Symbol();
    try {
      return await work((cause) => {
        if (!this.#causes.values().some((known) => known === cause)) this.#deps.onWait(cause);
        this.#causes.set(call, cause);
      });
    } finally {
      this.#causes.delete(call);
    }
  }

  #fail(error: unknown): void {
    if (this.#stopping.signal.aborted) return;
    const failure =
      error instanceof OperatingError ? error : new OperatingError("Failed", messageOf(error), { cause: error });
    this.#started?.listener.onFailure(failure);
    this.stop();
  }
}

/**
 * Finds the table that the import's login belongs to.
 * @throws OperatingError `Unfit` if the source is not a node of this cluster, or if the table is not archived.
 */
function findSourceTable({ clusterId, nodes, tables }: Topology, source: SourceIdentity): SourceTable {
  if (!nodes.keys().some((id) => source.nodeName.startsWith(id))) {
    const remedy = "name the source's cluster with --source-manager, or --source-data-dir and --source-cluster";
    throw new OperatingError("Unfit", `the source is not a node of cluster ${clusterId}: ${remedy}`);
  }
  const { login } = source;
  const find = (wanted: string) => tables.values().find(({ name }) => name === wanted);
  const table = find(login) ?? find(login.slice(0, Math.max(0, login.lastIndexOf("_"))));
  if (table?.isArchived !== true) {
    const remedy = "add it to spec.backup.tables, or leave out --changes";
    throw new OperatingError("Unfit", `the source's table ${table?.name ?? login} is not archived: ${remedy}`);
  }
  return { clusterId, name: table.name, folder: tableFolder(clusterId, table) };
}

function listArchivedTerms({ slots }: Cursor): string {
  return slots.map((slot) => slot?.newest.term).join();
}

/**
 * Whether the reader has seen each slot's log up to its position in `end`.
 * If that position is lower than in the older cursor `before`, a failover has undone entries.
 * The reader's position must then have changed too.
 */
function hasReached(cursor: Cursor, { end, before }: { readonly end: LogEnd; readonly before: Cursor }): boolean {
  return end.header.slots.every(({ position }, slot) => {
    const [now, earlier] = [cursor.slots[slot], before.slots[slot]];
    if (!now || !earlier || comparePositions(now.newest, position) < 0) return false;
    return comparePositions(position, earlier.end) >= 0 || comparePositions(now.end, earlier.end) !== 0;
  });
}

function explainReset(event: Exclude<ChangeEvent, { readonly type: "change" }>): string {
  if (event.type === "gap") return `the archive has a gap at ${formatTime(event.fromMs)}`;
  if (event.type === "damage") return `${event.object} in the archive is damaged`;
  return `${event.isVoided ? "a failover of the source undid" : "the source ran"} ${event.command.toUpperCase()}`;
}
