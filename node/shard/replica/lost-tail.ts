/**
 * Saves a replica's lost writes, which the rest of its slot lacks, before the replica is truncated, replaced by a snapshot or
 * dropped.
 *
 * Invariants
 * 1. When `save` resolves, each write that may have been acknowledged is in a durable file. It is saved as its log entry.
 *    If the log no longer has that entry, a copy of the replica's keys is saved.
 * 2. A tail is reported once, however often a truncation or a snapshot is tried.
 * Nothing may change the replica while `save` runs.
 */

import { OperatingError } from "../../base/errors.ts";
import { KIND_COMMANDS } from "../../binlog/entry.ts";
import type { FileSystem } from "../../binlog/file-system.ts";
import type { TableId } from "../../meta/ids.ts";
import { MIN_TERM_LEAP } from "../../meta/topology/voters.ts";
import { type LostWrites, writeLostWrites } from "./lost-writes.ts";
import type { ReplicaLog } from "./replica-log.ts";

/** The target size of a lost-writes file. Each file is built in memory, and written and synced in one turn. */
const FILE_BYTES = 4 * 1024 * 1024;

export interface LostTailDeps {
  readonly files: FileSystem;
  readonly lostWritesDirectory: string;
  readonly onLostWrites: (lost: {
    readonly table: TableId;
    readonly slot: number;
    /** The number of log entries. It is 1 if the point of divergence is unknown. */
    readonly count: number;
    /** The last file that was written. */
    readonly path: string;
    /** Whether the replica's keys were saved too. */
    readonly hasKeys: boolean;
  }) => void;
}

export class LostTail {
  readonly #log: ReplicaLog;
  readonly #readKeys: () => AsyncIterable<Buffer>;
  readonly #deps: LostTailDeps;
  /** A tail that is saved and still in the log. */
  #saved: { readonly from: number; readonly lastCrc: number; readonly hasKeys: boolean } | undefined;

  /** @param readKeys see key-entries.ts. */
  constructor(log: ReplicaLog, readKeys: () => AsyncIterable<Buffer>, deps: LostTailDeps) {
    this.#log = log;
    this.#readKeys = readKeys;
    this.#deps = deps;
  }

  /**
   * Saves the entries from an index on. Returns the last file, or undefined if nothing needed saving.
   * @throws OperatingError NoRoomForLostWrites or ValueTooLarge, the errors of the disk, and the signal's reason.
   */
  async save(firstLost: number | "unknown", signal?: AbortSignal): Promise<string | undefined> {
    const log = this.#log;
    const { table, slot, last } = log;
    const saved = this.#saved?.lastCrc === last.crc ? this.#saved : undefined;
    const end = saved?.from ?? last.index + 1;
    const isUnknown = firstLost === "unknown";
    const from = isUnknown ? Math.min(log.applied.index, last.index) : firstLost;
    if (saved?.hasKeys || (from >= end && !isUnknown) || !this.#mayBeAcknowledged(from, isUnknown)) return undefined;
    const entries = await this.#saveEntries({ from: isUnknown ? from + 1 : from, end }, signal);
    const hasKeys = isUnknown || !entries.isWhole;
    const path = hasKeys ? await this.#saveKeys(signal) : entries.path;
    this.#saved = { from, lastCrc: last.crc, hasKeys };
    if (path !== undefined) this.#deps.onLostWrites({ table, slot, count: Math.max(1, end - from), path, hasKeys });
    return path;
  }

  /** Call this once the saved tail has been cut from the log. */
  forget(): void {
    this.#saved = undefined;
  }

  /**
   * Whether a client may have been told that the entry at `index` succeeded.
   * In a consistent table, an election discards only unacknowledged entries. That does not hold if an administrator has replaced
   * the majority, which shows as a leap of the term. The commit index alone is not enough, because a restart lowers it.
   */
  #mayBeAcknowledged(index: number, isUnknown: boolean): boolean {
    const log = this.#log;
    if (!log.isConsistent || (index <= log.commitIndex && !isUnknown)) return true;
    return log.term - (log.positionAt(index) ?? log.applied).term >= MIN_TERM_LEAP;
  }

  async #saveEntries(
    { from, end }: { readonly from: number; readonly end: number },
    signal: AbortSignal | undefined,
  ): Promise<{ readonly path: string | undefined; readonly isWhole: boolean }> {
    const log = this.#log;
    let path: string | undefined;
    let isWhole = true;
    const pace = log.createPace("copy");
    for (let next = from; next < end; ) {
      if (next > from) await pace.nextSlice();
      signal?.throwIfAborted();
      // Check the log's start in each round, because retention may delete old segments meanwhile.
      isWhole &&= next >= log.firstIndex;
      const firstIndex = Math.max(next, log.firstIndex);
      const bodies = log.entriesFrom(firstIndex, FILE_BYTES)?.slice(0, Math.max(0, end - firstIndex)) ?? [];
      if (bodies.some(([kind]) => kind === KIND_COMMANDS)) path = this.#write({ firstIndex, bodies });
      next = firstIndex + Math.max(1, bodies.length);
    }
    return { path, isWhole };
  }

  /**
   * Saves all of the replica's keys, and returns the last file's path.
   * An empty replica gets an empty file, because a lost write may have deleted its keys.
   */
  async #saveKeys(signal: AbortSignal | undefined): Promise<string> {
    const log = this.#log;
    await log.applyAll();
    const refusal = log.refuseCopy(log.sizeBytes);
    if (refusal !== undefined) {
      throw new OperatingError(
        "NoRoomForLostWrites",
        `the replica's keys must first be saved in lost-writes: ${refusal}`,
      );
    }
    let file = { firstIndex: log.applied.index, keysPart: 1, bodies: [] as Buffer[] };
    let sizeBytes = 0;
    for await (const body of this.#readKeys()) {
      signal?.throwIfAborted();
      if (sizeBytes >= FILE_BYTES) {
        this.#write(file);
        file = { ...file, keysPart: file.keysPart + 1, bodies: [] };
        sizeBytes = 0;
      }
      file.bodies.push(body);
      sizeBytes += body.length;
    }
    return this.#write(file);
  }

  #write(file: Pick<LostWrites, "firstIndex" | "bodies" | "keysPart">): string {
    const { table, slot, last } = this.#log;
    return writeLostWrites(this.#deps.files, this.#deps.lostWritesDirectory, { table, slot, term: last.term, ...file });
  }
}
