/**
 * Saves the writes that a replica has but the slot's other replicas lack.
 * This happens before the replica is truncated, replaced by a snapshot or dropped. The replica must not change while `save` runs.
 *
 * Invariants
 * 1. When `save` resolves, each write that may have been acknowledged is in a durable file. It is saved as its log entry.
 *    If the log no longer has that entry, a copy of the replica's keys is saved.
 * 2. The same lost writes are reported only once, even if the truncation or the snapshot is retried.
 */

import { OperatingError } from "../../base/errors.ts";
import type { SerialQueue } from "../../base/serial-queue.ts";
import { hasCommands } from "../../binlog/entry.ts";
import type { FileSystem } from "../../binlog/file-system.ts";
import type { TableId } from "../../meta/ids.ts";
import { MIN_TERM_LEAP } from "../../meta/topology/voters.ts";
import { readEntries } from "./load-entries.ts";
import { type LostWrites, writeLostWrites } from "./lost-writes.ts";
import type { ReplicaLog } from "./replica-log.ts";

/** The target size of a lost-writes file. Each file is built in memory. */
const FILE_BYTES = 4 * 1024 * 1024;

export interface LostTailDeps {
  readonly files: FileSystem;
  readonly lostWritesDirectory: string;
  /** All replicas write their files in turn, so that a thousand of them fill neither the memory nor the thread pool. */
  readonly lostWritesQueue: SerialQueue;
  readonly onLostWrites: (lost: {
    readonly table: TableId;
    readonly slot: number;
    /** The number of lost log entries. It is reported as 1 if it is unknown where the logs diverged. */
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
  /** The log entries that were saved as lost writes but are not truncated yet. A retry does not save them again. */
  #saved: { readonly from: number; readonly lastCrc: number; readonly hasKeys: boolean } | undefined;

  /** @param readKeys yields each live key of the replica with its value, encoded as a log entry (copies/key-entries.ts). */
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
   * Whether a client may have been told that the entry at `index` succeeded. Always true in an asynchronous table.
   * An election, or a failover within an in-sync set, discards only unacknowledged entries. There it is true in just two cases:
   * - The entry is known to be committed. That test alone is not enough, because a restart lowers the commit index.
   * - The term has jumped by at least MIN_TERM_LEAP. Then the table has changed its mode since, or a user has accepted data loss.
   */
  #mayBeAcknowledged(index: number, isUnknown: boolean): boolean {
    const log = this.#log;
    if (log.isConsistent ? index <= log.commitIndex && !isUnknown : !log.hasSetMembers) return true;
    return log.term - (log.termAt(index) ?? log.applied.term) >= MIN_TERM_LEAP;
  }

  async #saveEntries(
    { from, end }: { readonly from: number; readonly end: number },
    signal: AbortSignal | undefined,
  ): Promise<{ readonly path: string | undefined; readonly isWhole: boolean }> {
    const log = this.#log;
    let path: string | undefined;
    let isWhole = true;
    const pace = log.createPace("copy");
    for (let next = from; next < end;) {
      if (next > from) await pace.nextSlice();
      await this.#deps.lostWritesQueue.run(async () => {
        signal?.throwIfAborted();
        // Check the log's start in each round, because retention may delete old segments meanwhile.
        isWhole &&= next >= log.firstIndex;
        const firstIndex = Math.max(next, log.firstIndex);
        const read = await readEntries(log, firstIndex, FILE_BYTES);
        if (read === undefined && log.firstIndex > firstIndex) return;
        const bodies = read?.slice(0, Math.max(0, end - firstIndex)) ?? [];
        if (bodies.some(hasCommands)) path = await this.#write({ firstIndex, bodies });
        next = firstIndex + Math.max(1, bodies.length);
      });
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
        await this.#deps.lostWritesQueue.run(() => this.#write(file));
        file = { ...file, keysPart: file.keysPart + 1, bodies: [] };
        sizeBytes = 0;
      }
      file.bodies.push(body);
      sizeBytes += body.length;
    }
    return await this.#deps.lostWritesQueue.run(() => this.#write(file));
  }

  #write(file: Pick<LostWrites, "firstIndex" | "bodies" | "keysPart">): Promise<string> {
    const { table, slot, last } = this.#log;
    return writeLostWrites(this.#deps.files, this.#deps.lostWritesDirectory, { table, slot, term: last.term, ...file });
  }
}
