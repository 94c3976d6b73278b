/** Manages the disk space of a node's database: reserves room for compactions, and reclaims the space of deleted data. */

import { type Clock, every, type RepeatingTimer } from "../../base/clock.ts";
import type { Service } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/log.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";
import type { DataPlane } from "../../data-plane.ts";
import { droppedGenerationKey, type Generation, generationRange } from "../../engine/format/key-codec.ts";
import { blobCompactionBytes, type FileUse, sumBlobs } from "../../engine/rocksdb/blob-files.ts";
import { ignoreDamage } from "../../engine/store/store.ts";
import type { NodeStore } from "../node-store.ts";
import { keptFromCopiesBytes, stepBytes, watermarkBytes } from "./compaction-room.ts";
import { DiskReclaimer } from "./disk-reclaimer.ts";

/**
 * How often the database's files are measured. It matches the interval at which free space is measured.
 * The two figures must agree, because a running compaction gradually uses up the space that is reserved for it.
 */
const MEASURE_EVERY_MS = 1000;
/**
 * A database with many blob files is measured less often, because RocksDB holds a lock while it lists them.
 * The interval grows by MEASURE_EVERY_MS for every FILES_PER_SKIP files.
 */
const FILES_PER_SKIP = 512;

export interface DiskSpaceDeps {
  readonly directory: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly store: NodeStore;
}

export class DiskSpace implements Service {
  readonly reclaimer: DiskReclaimer;
  readonly #plane: DataPlane;
  readonly #deps: DiskSpaceDeps;
  #timer: RepeatingTimer | undefined;
  #use: FileUse | undefined;
  #skipCount = 0;

  constructor(plane: DataPlane, deps: DiskSpaceDeps) {
    this.#plane = plane;
    this.#deps = deps;
    this.reclaimer = new DiskReclaimer({
      ...deps,
      disk: () => plane.room.health.report,
      slotSizes: () => this.#slotSizes(),
      isDeleted: async (generation) => (await this.#isDeleted(generation).catch(ignoreDamage)) ?? false,
      deletedCount: () => plane.engine.garbage.deletedCount,
      flush: () => plane.save(),
    });
  }

  /** Whether the disk has room for the blob values that a compaction may copy. */
  get hasRoomForBlobs(): boolean {
    return this.#use === undefined || blobCompactionBytes(this.#use) <= this.#plane.room.availableBytes;
  }

  /** The live values in blob files, at the last measurement. */
  get blobBytes(): number {
    return sumBlobs(this.#use?.blobs ?? [], "liveBytes");
  }

  /** Handles the COMPACT command. Returns an error reply, or undefined if the compaction will run. */
  compact(): string | undefined {
    const { state, availableBytes } = this.#plane.room.health.report;
    if (state === "WriteFailed") return "ERR cannot compact, because the disk fails writes: check the volume";
    const liveBytes = [...this.#slotSizes().values()].reduce((sum, size) => sum + size, 0);
    const neededBytes = this.#use === undefined ? 0 : stepBytes(this.#use, liveBytes);
    if (availableBytes < neededBytes) {
      return `ERR a compaction needs ${formatBytes(neededBytes)} of free disk space, but ${formatBytes(availableBytes)} are left: enlarge the volume or delete data`;
    }
    this.reclaimer.request();
    return undefined;
  }

  async start(): Promise<void> {
    await this.#measure();
    this.#timer = every(this.#deps.clock, MEASURE_EVERY_MS, () => this.#measure());
    await this.reclaimer.start();
  }

  async stop(): Promise<void> {
    await this.#timer?.stop();
    await this.reclaimer.stop();
  }

  /**
   * Recomputes how much free space is reserved for compactions.
   * Without that reserve, a compaction could fill the disk, fail, and be retried endlessly.
   */
  async #measure(): Promise<void> {
    if (this.#skipCount-- > 0) return;
    // If the database is being reopened, keep the previous figures.
    const use = await this.#deps.store.fileUse().catch(() => undefined);
    if (use === undefined) return;
    this.#use = use;
    this.#skipCount = Math.floor(use.blobs.length / FILES_PER_SKIP);
    this.#plane.room.compactionBytes = watermarkBytes(use);
    this.#plane.room.blobCompactionBytes = keptFromCopiesBytes(use);
  }

  #slotSizes(): Map<Generation, number> {
    const { replicas, engine } = this.#plane;
    const spaces = [...replicas.all()].flatMap(({ table, slot }) => engine.slot(table, slot) ?? []);
    return new Map(spaces.map(({ flushed }) => [flushed.generation, flushed.sizeBytes]));
  }

  /**
   * Whether all keys of a generation have been deleted from the database.
   * While the generation's drop mark exists, the deletion is unfinished. Checking that first avoids a slow scan over tombstones.
   * A missing mark proves nothing, because the slot may have been closed and not dropped. So the key range is then read too.
   */
  async #isDeleted(generation: Generation): Promise<boolean> {
    const { store } = this.#deps;
    const [mark] = await store.getMany([droppedGenerationKey(generation)]);
    if (mark !== undefined) return false;
    const [slice] = await store.readRanges([
      { ...generationRange(generation), limit: 1, maxBytes: 1, isReverse: false },
    ]);
    return slice?.count === 0;
  }
}
