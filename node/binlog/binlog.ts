/**
 * The node's write-ahead log. It runs recovery, and then sets up the writer, the syncer and the reader around one shared index.
 * Everything runs on the main thread, except background fsyncs, the zeros ahead of the log, loads of old log and the deletion of segment files.
 */

import { Pace } from "../base/time/pace.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { FileSystem } from "./file-system.ts";
import { LargeBodies } from "./large-bodies.ts";
import type { LogPlace, SlotPositionRecord } from "./local-record.ts";
import { type LogIndex, type Segment, SlotLog } from "./log-index.ts";
import { LogLoader } from "./log-loader.ts";
import type { RaftStates } from "./raft-states.ts";
import { LogReader } from "./reader.ts";
import { GapMark } from "./receipts/gap-mark.ts";
import { ReceiptIndex } from "./receipts/receipt-index.ts";
import { type RecoveryOptions, recoverLog } from "./recovery.ts";
import type { LogIdentity } from "./segment.ts";
import { prepareLogDirectory, Staging } from "./staging.ts";
import { type FsyncPolicy, LogSyncer, type SyncerDeps } from "./syncer.ts";
import { LogTail } from "./tail.ts";
import { LogWriter } from "./writer.ts";

/**
 * The size at which the log starts a new segment file. Smaller segments would have to be created more often.
 * Larger ones would waste disk space, because a whole segment is kept while any one slot still needs it.
 */
const DEFAULT_SEGMENT_BYTES = 64 * 1024 * 1024;
/** The in-memory tail holds about ten milliseconds of full load, so followers that keep up never cause a file read. */
const DEFAULT_TAIL_BYTES = 4 * 1024 * 1024;

export interface BinlogOptions extends RecoveryOptions {
  readonly identity: LogIdentity;
  readonly fsync: FsyncPolicy;
  readonly segmentBytes?: number;
  readonly tailBytes?: number;
}

export interface BinlogDeps extends SyncerDeps {
  readonly memory: WorkingMemory;
  readonly files: FileSystem;
  /** The node's time account. If it is absent, the binlog creates its own. */
  readonly account?: TimeAccount;
  /** Is notified of a damaged record, before its reader gets the error. */
  readonly onDamage?: ((error: unknown) => void) | undefined;
  /** See StartSource. */
  readonly unstoredPositions: () => Iterable<SlotPositionRecord>;
}

export class Binlog {
  readonly identity: LogIdentity;
  readonly index: LogIndex;
  readonly raftStates: RaftStates;
  readonly receipts: ReceiptIndex;
  readonly syncer: LogSyncer;
  readonly writer: LogWriter;
  readonly reader: LogReader;
  /** The results of recovery, which the node logs at startup. */
  readonly recovered: { readonly entryCount: number; readonly cutBytes: number; readonly end: LogPlace };
  readonly #files: FileSystem;
  readonly #loader: LogLoader;
  readonly #staging: Staging;
  readonly #directory: string;
  #removals: Promise<void> = Promise.resolve();

  /**
   * Recovers the log in `options.directory`, and creates the directory if it is missing.
   * @throws OperatingError in the cases that recovery.ts lists.
   */
  constructor(options: BinlogOptions, deps: BinlogDeps) {
    const { files, account = new TimeAccount(deps.clock) } = deps;
    prepareLogDirectory(files, options.directory);
    this.receipts = new ReceiptIndex(deps.clock, new GapMark(options.directory, files));
    const recovered = recoverLog(options, files, this.receipts);
    const tail = new LogTail(options.tailBytes ?? DEFAULT_TAIL_BYTES);
    const largeBodies = new LargeBodies(files, new Pace(account, "replay"), deps.memory);
    this.#staging = new Staging(options.directory, files, deps.clock);
    this.#files = files;
    this.#directory = options.directory;
    this.identity = options.identity;
    this.index = recovered.index;
    this.raftStates = recovered.raftStates;
    this.recovered = { entryCount: recovered.entryCount, cutBytes: recovered.cutBytes, end: recovered.durable };
    this.syncer = new LogSyncer(options.fsync, recovered.durable, deps);
    this.#loader = new LogLoader({ ...deps, index: this.index, writtenBytes: () => this.writer.writtenBytes });
    this.reader = new LogReader({ files, tail, largeBodies, loader: this.#loader });
    this.reader.onDamage = deps.onDamage;
    this.writer = new LogWriter(
      {
        directory: options.directory,
        identity: options.identity,
        segmentBytes: options.segmentBytes ?? DEFAULT_SEGMENT_BYTES,
      },
      {
        files,
        index: this.index,
        tail,
        largeBodies,
        staging: this.#staging,
        syncer: this.syncer,
        raftStates: this.raftStates,
        receipts: this.receipts,
        unstoredPositions: deps.unstoredPositions,
      },
    );
  }

  /** Opens a new segment after the recovered ones. Call this before the first append. */
  start(): void {
    this.writer.start();
  }

  /** Returns the log of a slot, and creates it if there is none. */
  slot(table: SlotLog["table"], slot: number, replica: SlotLog["replica"]): SlotLog {
    const known = this.index.find(table, slot);
    if (known) return known;
    const log = new SlotLog(table, slot, replica);
    this.index.add(log);
    return log;
  }

  /** Removes the segments before `segment` from the index at once. Resolves to their count when their files are deleted. */
  async dropBefore(segment: Segment): Promise<number> {
    const dropped = this.index.dropBefore(segment);
    if (dropped.length === 0) return 0;
    // Delete the files one at a time, oldest first, so that a crash in between leaves no gap in the log.
    this.#removals = this.#removals.then(async () => {
      for (const { path } of dropped) await this.#files.removeInBackground(path);
      await this.#files.syncDirectoryInBackground(this.#directory);
    });
    await this.#removals;
    return dropped.length;
  }

  /** Bytes of all segments, without the zeros ahead of the log. */
  sizeBytes(): number {
    let total = 0;
    for (const segment of this.index.segments) total += segment.sizeBytes;
    return total;
  }

  /** Syncs and closes the log. */
  async stop(): Promise<void> {
    this.#loader.stop();
    await this.writer.stop();
    await Promise.all([this.#staging.stop(), this.syncer.stop()]);
    // A failed removal has already been reported to the caller of `dropBefore`.
    await this.#removals.catch(() => undefined);
  }
}
