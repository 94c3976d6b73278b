/**
 * The archiver of one cluster: follows the topology, runs a TableArchiver for each archived table, reports to the manager,
 * and applies the retention. Once it has a topology, it keeps archiving while all managers are down.
 */

import { setMaxListeners } from "node:events";
import { type Clock, delay } from "../../node/base/clock.ts";
import type { Logger } from "../../node/base/log.ts";
import {
  BACKUP_REPORT_INTERVAL_MS,
  type BackupReport,
  type BackupReportReply,
  MAX_RELEASED_REPLICAS,
  type WantedBackup,
} from "../../node/meta/api/backup-api.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";
import { Gate } from "../../node/replication/gate.ts";
import { PruneMemory } from "../archive/core/prune-memory.ts";
import { tableFolder } from "../archive/names.ts";
import { prune } from "../archive/prune.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { createArchiverStore } from "./archiver-store.ts";
import { BucketNotices } from "./bucket-notices.ts";
import { ArchiveGuard } from "./checks/archive-guard.ts";
import { reportWithClock } from "./clock-problem.ts";
import { NamedBackups } from "./named-backups.ts";
import type { NodeLinks } from "./node-links.ts";
import { OrderlyStop } from "./orderly-stop.ts";
import { Retention } from "./retention.ts";
import { Retrier } from "./retrier.ts";
import { TableArchiver } from "./table-archiver.ts";
import { type ArchiverContext, archiveLevel } from "./table-context.ts";

/**
 * The next three limits bound the archiver's memory, whatever the size of the tables.
 * Only a single huge value or entry can exceed them.
 */
const BACKLOG_BYTES = 32 * 1024 * 1024;
const MAX_COPIES = 6;
const MAX_PART_UPLOADS = 4;
const PRUNE_MS = 3_600_000;
/**
 * The longest backoff of retention after errors that only a person can fix.
 * It is long because each attempt makes about a hundred requests.
 */
const PRUNE_RETRY_MS = { StoreAccessDenied: 600_000, ArchiveDamaged: 600_000, ArchiveTooNew: 600_000 };

export interface ArchiverOptions {
  /** The random id of this archiver process. See `Stamp`. */
  readonly run: string;
  readonly retentionMs: number;
  /** How often the whole archive is read and checked; 0 for never. */
  readonly verifyPeriodMs: number;
  /** The time allowed for storing a table's last entries, when the archiver stops or the table is no longer archived. */
  readonly finishMs: number;
  readonly nextCopyMs: ArchiverContext["nextCopyMs"];
}

export interface ArchiverDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: ObjectStore;
  readonly links: NodeLinks;
  readonly manager: {
    topology(): Promise<Topology>;
    reportBackup(report: BackupReport, signal?: AbortSignal): Promise<BackupReportReply>;
  };
  /** Receives each topology before it is used, and dials its nodes. */
  readonly onTopology: (topology: Topology) => void;
}

interface RunningTable {
  readonly archiver: TableArchiver;
  readonly stop: AbortController;
  readonly ended: Promise<void>;
}

export class Archiver {
  uploadedBytes = 0;
  readonly #options: ArchiverOptions;
  readonly #deps: ArchiverDeps;
  readonly #context: ArchiverContext;
  readonly #backups: NamedBackups;
  readonly #stop: OrderlyStop;
  readonly #guard: ArchiveGuard;
  readonly #reports: Retrier;
  readonly #pruning: Retrier;
  readonly #retention: Retention;
  readonly #pruneMemory = new PruneMemory();
  readonly #notices: BucketNotices;
  /** The table archivers, by folder. A stopping archiver stays here until it has ended, so that a table never has two. */
  readonly #tables = new Map<string, RunningTable>();
  readonly #failed = Promise.withResolvers<never>();
  #topology: Topology | undefined;
  /** The named backups that the manager requested in its last reply. */
  #wanted: readonly WantedBackup[] | undefined;
  #pruneCancel: AbortController | undefined;

  constructor(options: ArchiverOptions, deps: ArchiverDeps) {
    const { clock, logger, links } = deps;
    this.#options = options;
    this.#deps = deps;
    this.#context = {
      clock,
      logger,
      links,
      run: options.run,
      nextCopyMs: options.nextCopyMs,
      store: createArchiverStore(deps.store, (sizeBytes) => {
        this.uploadedBytes += sizeBytes;
      }),
      topology: () => this.#topology as Topology,
      backlog: { sizeBytes: 0, limitBytes: BACKLOG_BYTES },
      copies: new Gate(MAX_COPIES),
      partUploads: new Gate(MAX_PART_UPLOADS),
      spareParts: [],
    };
    this.#backups = new NamedBackups(this.#context);
    this.#stop = new OrderlyStop({ clock, links, tables: () => [...this.#tables.values()].map((one) => one.archiver) });
    links.onEnding = (ending) => this.#stop.readLast(ending).catch(this.#failed.reject);
    this.#retention = new Retention(options.retentionMs, deps);
    this.#guard = new ArchiveGuard(options, this.#context, {
      guards: () => this.#archived().map(({ guard }) => guard),
      backups: () => this.#backups.report,
      hasAllBackups: () => this.#wanted !== undefined,
    });
    this.#reports = new Retrier(deps, { during: "report to the manager" });
    this.#pruning = new Retrier(deps, { during: "retention" }, PRUNE_RETRY_MS);
    this.#notices = new BucketNotices(deps);
  }

  /** The reasons why the archiver is not ready. Empty once it has a topology. */
  get unready(): readonly string[] {
    return this.#topology === undefined ? [this.#reports.problem?.message ?? "waiting for a manager"] : [];
  }

  get backlogBytes(): number {
    return this.#context.backlog.sizeBytes;
  }

  get report(): BackupReport {
    const { check, backups, problem } = this.#guard.report;
    return {
      run: this.#options.run,
      url: this.#deps.store.label,
      tables: this.#archived().map((table) => reportWithClock(table, this.#deps.clock.wallMs())),
      problem: this.#pruning.problem ?? problem,
      backups,
      check,
      maxFeatureLevel: MAX_FEATURE_LEVEL,
      releasedReplicas: this.#archived()
        .flatMap((table) => table.listReleased())
        .slice(0, MAX_RELEASED_REPLICAS),
      uploadedBytes: this.uploadedBytes,
      ...(this.#pruneMemory.isLocked && { isRetentionLocked: true }),
    };
  }

  /** Archives until the signal aborts. Then waits for any nodes that are stopping too, and stores the last entries. */
  async run(signal: AbortSignal): Promise<void> {
    const ended = new AbortController();
    const running = ended.signal;
    setMaxListeners(0, running);
    try {
      await Promise.race([
        this.#stop.outlastNodes(signal, running),
        this.#followManager(running),
        this.#applyRetention(running),
        this.#guard.run(running),
        this.#failed.promise,
      ]);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      ended.abort();
      this.#backups.stop();
      for (const { stop } of this.#tables.values()) stop.abort();
      await Promise.all([...this.#tables.values()].map((table) => table.ended));
    }
  }

  #archived(): TableArchiver[] {
    return [...this.#tables.values()].filter(({ stop }) => !stop.signal.aborted).map(({ archiver }) => archiver);
  }

  async #followManager(signal: AbortSignal): Promise<void> {
    const { manager, clock, onTopology } = this.#deps;
    for (;;) {
      await this.#reports.run(signal, async () => {
        this.#wanted = undefined;
        const { epoch, wanted, wantedSoFar, reported } = await manager.reportBackup(this.report, signal);
        for (const { id, untilMs } of reported ?? []) this.#guard.shared.reportedMs.set(id, untilMs);
        this.#stop.noteManagerHeard();
        const topology = epoch === this.#topology?.epoch ? this.#topology : await manager.topology();
        signal.throwIfAborted();
        if (topology !== this.#topology) onTopology(topology);
        this.#topology = topology;
        this.#applyTopology(topology);
        const all = [...this.#tables.values()].map(({ archiver }) => archiver);
        this.#backups.apply(wanted ?? wantedSoFar ?? [], all);
        this.#wanted = wanted;
      });
      await delay(clock, BACKUP_REPORT_INTERVAL_MS, signal);
    }
  }

  #applyTopology(topology: Topology): void {
    const { clock, logger } = this.#deps;
    const tables = [...topology.tables.values()].filter(({ isArchived }) => isArchived);
    const byFolder = new Map(tables.map((table) => [tableFolder(topology.clusterId, table), table]));
    for (const [folder, { stop }] of this.#tables) {
      if (byFolder.has(folder) || stop.signal.aborted) continue;
      stop.abort();
      this.#pruneCancel?.abort();
    }
    for (const [folder, table] of byFolder) {
      if (this.#tables.has(folder)) continue;
      // Cancel a running retention pass, which would treat this table as no longer archived.
      this.#pruneCancel?.abort();
      logger.info({ table: table.name, folder }, "archiving a table");
      const archiver = new TableArchiver(table, this.#context, this.#guard.shared);
      const stop = new AbortController();
      const giveUp = new AbortController();
      stop.signal.addEventListener("abort", () => clock.after(this.#options.finishMs, () => giveUp.abort()));
      const ended = archiver
        .run({ stop: stop.signal, giveUp: giveUp.signal })
        .then(() => logger.info({ table: table.name, folder }, "stopped archiving a table"), this.#failed.reject)
        .finally(() => this.#tables.delete(folder));
      this.#tables.set(folder, { archiver, stop, ended });
    }
  }

  async #applyRetention(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    for (;;) {
      const isDone = await this.#pruning.run(signal, async () => {
        const cancel = new AbortController();
        this.#pruneCancel = cancel;
        try {
          return await this.#prune(AbortSignal.any([signal, cancel.signal]));
        } catch (error) {
          if (cancel.signal.aborted) return false;
          throw error;
        }
      });
      await delay(clock, isDone ? PRUNE_MS : BACKUP_REPORT_INTERVAL_MS / 3, signal);
    }
  }

  /** Runs retention once. Returns false without deleting if it is not yet known which objects must be kept. */
  async #prune(signal: AbortSignal): Promise<boolean> {
    const { logger } = this.#deps;
    const tables = this.#archived();
    const wanted = this.#wanted;
    if (wanted === undefined || this.#tables.size > tables.length || !tables.every(({ isResumed }) => isResumed)) {
      return false;
    }
    setMaxListeners(0, signal);
    const pendingMs = wanted.flatMap(({ moment }) => moment?.timeMs ?? []);
    const { nowMs, withdrawnMs, horizonMs } = await this.#retention.clip(tables, pendingMs, signal);
    const deleted = await prune(this.#context.store, {
      clusterId: this.#context.topology().clusterId,
      horizonMs,
      nowMs,
      signal,
      memory: this.#pruneMemory,
      withdrawal: { beforeMs: withdrawnMs, level: archiveLevel(this.#context) },
      heldNames: new Set(wanted.filter(({ isHeld }) => isHeld).map(({ name }) => name)),
      archivedFolders: new Set(tables.map(({ folder }) => folder)),
    });
    this.#notices.afterRetention(this.#pruneMemory);
    if (deleted.deletedObjects > 0) logger.info({ ...deleted }, "deleted objects that are older than the retention");
    return true;
  }
}
