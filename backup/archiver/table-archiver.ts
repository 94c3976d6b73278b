/** Archives one table. It runs the fetcher, uploader and copier concurrently, and notifies the replicas which log entries to keep. */

import { setMaxListeners } from "node:events";
import { delay } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { MAX_REPORTED_WINDOWS, type TableBackup } from "../../node/meta/api/backup-api.ts";
import { comparePositions, type SlotPosition } from "../../node/meta/api/backup-moment.ts";
import type { NodeId, ReplicaId, TableId } from "../../node/meta/ids.ts";
import type { TopologyTable } from "../../node/meta/topology/topology.ts";
import { MAX_ARCHIVE_SLOTS } from "../../node/wire/replication/archive.ts";
import type { MomentPlace } from "../archive/chains.ts";
import { confirmMoment } from "../archive/confirm-moment.ts";
import { orDamage } from "../archive/documents.ts";
import { parseStamp, tableFolder } from "../archive/names.ts";
import { BaseCopier } from "./base-copier.ts";
import { type GuardContext, TableGuard } from "./checks/table-guard.ts";
import { TableLog } from "./core/table-log.ts";
import { LogFetcher } from "./log-fetcher.ts";
import { LogFollower } from "./log-follower.ts";
import { LogUploader, type StoredLog } from "./log-uploader.ts";
import { type ArchiverContext, nodesOfSlot, type TableContext } from "./table-context.ts";

const ROUND_PAUSE_MS = 200;
const KEEP_MS = 5000;

export class TableArchiver {
  readonly guard: TableGuard;
  readonly #context: TableContext;
  readonly #uploader: LogUploader;
  readonly #copier: BaseCopier;
  /** Created once the table's state has been read from the archive. */
  #fetcher: LogFetcher | undefined;
  #follower: LogFollower | undefined;

  constructor(table: TopologyTable, context: ArchiverContext, guarding: GuardContext) {
    const folder = tableFolder(context.topology().clusterId, table);
    const wireTable = { table: table.id, hashSeed: Buffer.from(table.hashSeed, "hex") };
    this.#context = { ...context, table, wireTable, folder, log: new TableLog(table.slots) };
    this.#uploader = new LogUploader(this.#context);
    this.#copier = new BaseCopier(this.#context);
    this.guard = new TableGuard(this.#context, { ...guarding, uploader: this.#uploader, copier: this.#copier });
  }

  get id(): TableId {
    return this.#context.table.id;
  }

  get name(): string {
    return this.#context.table.name;
  }

  get folder(): string {
    return this.#context.folder;
  }

  /** Whether the table's state has been read from the archive. */
  get isResumed(): boolean {
    return this.#fetcher !== undefined;
  }

  get isStoreFailing(): boolean {
    return this.#uploader.problem !== undefined;
  }

  get stored(): StoredLog | undefined {
    return this.#uploader.stored;
  }

  get report(): TableBackup {
    const { id, name } = this.#context.table;
    const { windows = [], slots = [] } = this.stored?.header ?? {};
    const oldestMs = slots.reduce((least, { base }) => Math.min(least, base.timeMs), slots[0]?.base.timeMs ?? 0);
    return {
      id,
      name,
      windows: windows.slice(-MAX_REPORTED_WINDOWS),
      lastBaseCopyMs: oldestMs === 0 ? undefined : oldestMs,
      copy: this.#copier.progress,
      problem: this.#uploader.problem ?? this.#fetcher?.problem ?? this.#copier.problem ?? this.guard.problem,
      ...this.guard.report,
    };
  }

  /**
   * Lists the replicas that running moves may remove. A new replica's log begins at its snapshot, so the old replica may have the
   * only copy of earlier entries. It is released once another replica leads, and the store has the log up to where that one's begins.
   * Fetched entries do not count, because they are lost if this process dies.
   */
  listReleased(): ReplicaId[] {
    const { topology, table } = this.#context;
    return (topology().assignments.get(table.id) ?? []).flatMap(({ move, replicas }, slot) => {
      const source = move && this.#fetcher?.findSource(slot);
      if (move === undefined || source === undefined) return [];
      const isStaying = replicas.some(({ id, node }) => node === source.node && id !== move.from);
      const checkpoint = this.stored?.header.slots[slot];
      // Without a base copy, no stored log depends on the old replica.
      const isStored = !checkpoint?.sinceMs || checkpoint.position.index >= source.fromIndex;
      return isStaying && isStored ? move.from : [];
    });
  }

  /**
   * Archives until `stop` aborts. It then stores what has been written by that time, unless `giveUp` aborts first.
   * Rejects only for a programmer's error.
   */
  async run({ stop, giveUp }: { readonly stop: AbortSignal; readonly giveUp: AbortSignal }): Promise<void> {
    const { backlog, log } = this.#context;
    setMaxListeners(0, stop, giveUp);
    const unlessStopped = (error: unknown): void => {
      if (!stop.aborted) throw error;
    };
    try {
      await this.#uploader.resume(stop);
      const fetcher = new LogFetcher(this.#context);
      this.#fetcher = fetcher;
      this.#follower = new LogFollower(this.#context, fetcher);
      const fetching = this.#follower.run({ stop, giveUp }).catch(unlessStopped);
      const tasks = [
        fetching,
        this.#upload(fetching, giveUp),
        this.#copy(stop),
        this.#keep(stop),
        this.guard.run(stop),
      ];
      await Promise.all(tasks.map((task) => task.catch(unlessStopped)));
    } catch (error) {
      unlessStopped(error);
    } finally {
      backlog.sizeBytes -= log.pendingBytes;
    }
  }

  /**
   * Waits until each slot has a base copy and is fetched up to its entry in `positions`.
   * Then uploads a log object, and returns it.
   * It stops waiting for a position that a failover has undone.
   */
  async archiveUpTo(positions: readonly SlotPosition[], signal: AbortSignal): Promise<StoredLog> {
    const { clock, log } = this.#context;
    const askedMs = clock.monotonicMs();
    this.#fetcher?.pollAllNow();
    while (!this.#fetcher?.hasHeardAllSince(askedMs)) await delay(clock, ROUND_PAUSE_MS, signal);
    const counts = new Map(log.chains.map((chain) => [chain, chain?.caughtUpCount]));
    const isSettled = (position: SlotPosition, slot: number): boolean => {
      const chain = log.chains[slot];
      if (chain === undefined || chain.sinceMs === 0) return false;
      // Also stop waiting if the archiver has caught up with the leader without reaching the position.
      // A failover has then undone it.
      return comparePositions(chain.position, position) >= 0 || chain.caughtUpCount > (counts.get(chain) ?? 0);
    };
    while (!positions.every(isSettled)) await delay(clock, ROUND_PAUSE_MS, signal);
    const { sealedMs } = log;
    this.#uploader.uploadNow();
    for (; ; await delay(clock, ROUND_PAUSE_MS / 2, signal)) {
      const { stored } = this;
      if (stored !== undefined && (parseStamp(stored.key)?.timeMs ?? 0) > sealedMs) return stored;
    }
  }

  /**
   * Resolves if the store has every object that a restore of this moment needs.
   * @throws OperatingError ArchiveDamaged if one is missing, which also starts the repair, or an error of the store.
   */
  async confirm(moment: Omit<MomentPlace, "folder">, signal: AbortSignal): Promise<void> {
    const { store, folder } = this.#context;
    const damage = await orDamage(confirmMoment(store, { ...moment, folder }, { signal }));
    if (!(damage instanceof OperatingError)) return;
    this.guard.suspect([{ key: moment.logKey, problem: "objects that it needs are missing", isCertain: false }]);
    throw damage;
  }

  /** See `LogFollower.readLast`. Does nothing until `isResumed` is true. */
  async readLast(node: NodeId, isStoreFailing: () => boolean): Promise<void> {
    await this.#follower?.readLast(node, isStoreFailing);
  }

  /**
   * Removes the times before `horizonMs` from the table's windows.
   * Resolves once a log object with the shortened windows is stored.
   */
  async clip(horizonMs: number, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    log.horizonMs = Math.max(log.horizonMs, horizonMs);
    while (this.stored?.header.windows.some(({ fromMs }) => fromMs < horizonMs)) {
      this.#uploader.uploadNow();
      await delay(clock, ROUND_PAUSE_MS, signal);
    }
  }

  /** Uploads log objects when they are due. Once `fetching` has ended, uploads a final object and returns. */
  async #upload(fetching: Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    let isFetching = true;
    const noteEnd = (): void => {
      isFetching = false;
    };
    fetching.then(noteEnd, noteEnd);
    while (isFetching) {
      if (this.#uploader.isDue) await this.#uploader.upload(signal).then(() => this.guard.noteStored());
      else await delay(clock, ROUND_PAUSE_MS / 2, signal);
    }
    if (log.window !== undefined || log.pendingBytes > 0) await this.#uploader.upload(signal);
  }

  async #copy(signal: AbortSignal): Promise<void> {
    for (;;) {
      if (await this.#copier.round(signal)) this.#uploader.uploadNow();
      else await delay(this.#context.clock, ROUND_PAUSE_MS, signal);
    }
  }

  /**
   * Periodically sends the archived log positions to the replicas, which keep all later entries.
   * The positions sent are KEEP_MS old on purpose.
   * After a failover, the archiver may have to fetch again from a slightly earlier position.
   */
  async #keep(signal: AbortSignal): Promise<void> {
    const { clock, links, topology } = this.#context;
    for (let sent = ""; ;) {
      const { stored } = this;
      await delay(clock, KEEP_MS, signal);
      const state = `${stored?.key} ${topology().epoch} ${links.openedCount}`;
      if (stored !== undefined && state !== sent) this.#sendKeep(stored);
      sent = state;
    }
  }

  #sendKeep({ header }: StoredLog): void {
    const { links, wireTable } = this.#context;
    const byNode = new Map<NodeId, { slot: number; fromIndex: number }[]>();
    for (const [slot, { position }] of header.slots.entries()) {
      for (const node of nodesOfSlot(this.#context, slot)) {
        byNode.getOrInsertComputed(node, () => []).push({ slot, fromIndex: position.index + 1 });
      }
    }
    for (const [node, slots] of byNode) {
      while (slots.length > 0) links.keep(node, { ...wireTable, slots: slots.splice(0, MAX_ARCHIVE_SLOTS) });
    }
  }
}
