/**
 * The node's log as a whole: recovery, then one writer, one syncer, one reader over one index.
 * Everything here runs on the main thread; only background syncs and the removal of segments do not.
 */

import { Pace } from "../base/time/pace.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import type { FileSystem } from "./file-system.ts";
import { LargeBodies } from "./large-bodies.ts";
import type { LogPlace, SlotPositionRecord } from "./local-record.ts";
import { type LogIndex, type Segment, SlotLog } from "./log-index.ts";
import type { RaftStates } from "./raft-states.ts";
import { LogReader } from "./reader.ts";
import { type RecoveryOptions, recoverLog } from "./recovery.ts";
import type { LogIdentity } from "./segment.ts";
import { prepareLogDirectory, Staging } from "./staging.ts";
import { type FsyncPolicy, LogSyncer, type SyncerDeps } from "./syncer.ts";
import { LogTail } from "./tail.ts";
import { LogWriter } from "./writer.ts";

/** Large enough that a roll is rare, small enough that a slot rarely pins much. */
const DEFAULT_SEGMENT_BYTES = 64 * 1024 * 1024;
/** Some ten milliseconds of full load: followers that keep up never read a file. */
const DEFAULT_TAIL_BYTES = 4 * 1024 * 1024;

export interface BinlogOptions extends RecoveryOptions {
  readonly identity: LogIdentity;
  readonly fsync: FsyncPolicy;
  readonly segmentBytes?: number;
  readonly tailBytes?: number;
}

export interface BinlogDeps extends SyncerDeps {
  readonly files: FileSystem;
  /** The node's. Absent: one of its own. */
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
  readonly syncer: LogSyncer;
  readonly writer: LogWriter;
  readonly reader: LogReader;
  /** What recovery found, for the start's log line. */
  readonly recovered: { readonly entryCount: number; readonly cutBytes: number; readonly end: LogPlace };
  readonly #files: FileSystem;
  readonly #staging: Staging;
  readonly #directory: string;
  #removals: Promise<void> = Promise.resolve();

  /**
   * Recovers the log in `options.directory` (made where it is missing).
   * @throws OperatingError as recovery.ts says.
   */
  constructor(options: BinlogOptions, deps: BinlogDeps) {
    const { files, account = new TimeAccount(deps.clock) } = deps;
    prepareLogDirectory(files, options.directory);
    const recovered = recoverLog(options, files);
    const tail = new LogTail(options.tailBytes ?? DEFAULT_TAIL_BYTES);
    const largeBodies = new LargeBodies(files, new Pace(account, "replay"));
    this.#staging = new Staging(options.directory, files, deps.clock);
    this.#files = files;
    this.#directory = options.directory;
    this.identity = options.identity;
    this.index = recovered.index;
    this.raftStates = recovered.raftStates;
    this.recovered = { entryCount: recovered.entryCount, cutBytes: recovered.cutBytes, end: recovered.durable };
    this.syncer = new LogSyncer(options.fsync, recovered.durable, deps);
    this.reader = new LogReader(files, tail, largeBodies);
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
        unstoredPositions: deps.unstoredPositions,
      },
    );
  }

  /** Opens a new segment behind what was recovered. Nothing is appended before. */
  start(): void {
    this.writer.start();
  }

  /** The log of a slot, made where there is none. */
  slot(table: SlotLog["table"], slot: number, replica: SlotLog["replica"]): SlotLog {
    const known = this.index.find(table, slot);
    if (known) return known;
    const log = new SlotLog(table, slot, replica);
    this.index.add(log);
    return log;
  }

  /** Forgets the segments before `segment` at once, and answers their number when their files are gone. */
  async dropBefore(segment: Segment): Promise<number> {
    const dropped = this.index.dropBefore(segment);
    if (dropped.length === 0) return 0;
    // Files go one after the other, the oldest first, so that a crash in between leaves no gap in the log.
    this.#removals = this.#removals.then(async () => {
      for (const { path } of dropped) await this.#files.removeInBackground(path);
      await this.#files.syncDirectoryInBackground(this.#directory);
    });
    await this.#removals;
    return dropped.length;
  }

  /** Bytes of all segments. */
  sizeBytes(): number {
    let total = 0;
    for (const segment of this.index.segments) total += segment.sizeBytes;
    return total;
  }

  /** Syncs and closes the log. */
  async stop(): Promise<void> {
    this.#staging.stop();
    await this.syncer.stop();
    // A failure has gone to the caller of `dropBefore`.
    await this.#removals.catch(() => undefined);
  }
}
