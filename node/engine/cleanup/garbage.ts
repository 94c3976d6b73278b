/**
 * Deletes dropped generations and trees from the database in the background.
 * FLUSHDB and dropping a replica both drop a generation.
 * It also frees the cache entries of dropped generations.
 * Invariants
 * - The batch that drops a generation or tree writes a mark for it. The mark is deleted last, so the work resumes after a crash.
 * - A mark counts only if it was read while no flush was running, because a bulk job shows marks that it may still lose.
 * - Dropped data is never read again.
 * - The deletions of generations and of trees do not wait for each other.
 */

import { type BackgroundDeps, BackgroundRounds, keyBehind, SlotTurns } from "../background-rounds.ts";
import { PAGE_KEY_BYTES } from "../cache/cache-entry.ts";
import {
  droppedGenerationRange,
  droppedTreeRange,
  type Generation,
  generationRange,
  parseDroppedGenerationKey,
  parseDroppedTreeKey,
  slotKey,
  treeRange,
} from "../format/key-codec.ts";
import { encodeSlotRecord, type SlotRecord } from "../format/slot-record.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type StoreBatch, type StoreEntry, type StoreRange } from "../store/store.ts";

const POLL_MS = 500;
/** The most database keys that one batch deletes. The keys that mark a tree or generation as dropped count too. */
const TURN_KEYS = 1024;
/**
 * A deletion step ends once the values read reach this size. The last value may exceed it, because a collection's element can
 * have any size.
 */
const TURN_BYTES = 1024 * 1024;
/**
 * While a dropped generation is being deleted, the emptied key range is compacted each time it reaches this size.
 * One such compaction delays the other compactions for about a second.
 * The storage engine would never compact the range and free its files by itself, because the range is never written again.
 */
export const COMPACT_STEP_BYTES = 128 * 1024 * 1024;
/**
 * A deleted key range is compacted only if it held at least this many bytes.
 * A smaller range shares its SST files with live data, so rewriting those files is not worthwhile.
 */
export const COMPACT_FROM_BYTES = 8 * 1024 * 1024;
/** How many cache items one step of a sweep examines. */
const SWEEP_ITEMS = 2048;

export interface GarbageDeps extends BackgroundDeps {
  /** Runs `work` while no flush is running (`StoreLock.runStep`). */
  readonly runAlone: (work: () => Promise<void>) => Promise<void>;
}

export class GarbageCollector extends BackgroundRounds<GarbageDeps> {
  /** The number of database keys that the collector has deleted since startup. Its own deletion marks are not counted. */
  deletedCount = 0;
  readonly #turns: SlotTurns;
  #mayHaveGenerations = true;
  /** The marks of dropped generations that have been read and still await deletion. */
  #generations: readonly Buffer[] = [];
  /**
   * For each partly deleted tree or generation: the key at which its deletion resumes. The map is keyed by the deletion mark.
   * Starting over at the range's first key would make the storage engine scan the tombstones of all earlier steps.
   */
  readonly #reached = new Map<string, Buffer>();
  /**
   * The deletion marks of the dropped trees and generations in which a read has hit damage.
   * The collector skips them until the node restarts.
   */
  readonly #damaged = new Set<string>();
  /** The part of a generation that has been deleted but not compacted yet. */
  #uncompacted: { readonly generation: Generation; readonly gte: Buffer; sizeBytes: number } | undefined;
  /**
   * Generations that a snapshot transfer has replaced or abandoned. They are deleted first, because the slot's next transfer
   * waits for their deletion.
   */
  readonly #obsolete = new Map<Generation, SlotSpace>();
  #hasNewObsolete = false;
  #sweepHand: { chunk: number; item: number } | undefined;

  constructor(deps: GarbageDeps) {
    super(deps, "garbage", POLL_MS);
    this.#turns = new SlotTurns(deps, (space) => space.mayHaveDroppedTrees);
  }

  /** Schedules a search for the slot's dropped trees. Called when a slot is opened with existing data. */
  noteStored(space: SlotSpace): void {
    space.mayHaveDroppedTrees = true;
  }

  /** Makes the collector search the database for new marks of dropped generations. */
  noteMarked(): void {
    this.#mayHaveGenerations = true;
  }

  /**
   * Called when a generation was dropped.
   * Makes the collector free its cache entries, and look for its deletion mark in the database.
   * That mark may not be stored until the slot's next flush, which then calls `noteMarked`.
   */
  noteDropped(): void {
    this.noteMarked();
    this.#sweepHand = { chunk: 1, item: 0 };
  }

  /**
   * Makes the collector delete this generation first, because the slot's next snapshot transfer waits for the deletion.
   * The generation's deletion mark must already be stored. Does nothing for a small generation, which is not worth waiting for.
   */
  noteObsolete(space: SlotSpace, { generation, sizeBytes }: Pick<SlotRecord, "generation" | "sizeBytes">): void {
    if (sizeBytes < COMPACT_FROM_BYTES) return;
    this.#obsolete.set(generation, space);
    this.#hasNewObsolete = true;
  }

  /** Whether an obsolete generation of the slot has yet to be deleted and compacted. */
  hasObsolete(space: SlotSpace): boolean {
    return this.#obsolete.values().some((owner) => owner === space);
  }

  protected async turn(): Promise<boolean> {
    this.pace.chargeTo(undefined);
    await this.#sweep();
    const hadGenerations = await this.#deleteGenerations();
    const space = this.#turns.next();
    if (space !== undefined) await this.#turns.blame(space, this.#deleteTrees(space));
    const hadWork = hadGenerations || space !== undefined;
    // All deletions are finished. So any resume positions in `#reached` are left over from dropped slots, and can be forgotten.
    if (!hadWork) this.#reached.clear();
    return hadWork;
  }

  async #readMarks(): Promise<void> {
    this.#mayHaveGenerations = false;
    this.#hasNewObsolete = false;
    const read = () => this.read(droppedGenerationRange(), TURN_KEYS, TURN_BYTES);
    let marks = await read();
    if (marks.length > 0) {
      await this.deps.runAlone(async () => {
        marks = await read();
      });
    }
    if (marks.length === TURN_KEYS) this.#mayHaveGenerations = true;
    const rankOf = (mark: Buffer): number => (this.#obsolete.has(parseDroppedGenerationKey(mark)) ? 0 : 1);
    this.#generations = this.#intact(marks.map(({ key }) => key)).toSorted((a, b) => rankOf(a) - rankOf(b));
  }

  async #deleteGenerations(): Promise<boolean> {
    if (this.#hasNewObsolete || (this.#generations.length === 0 && this.#mayHaveGenerations)) await this.#readMarks();
    if (this.#generations.length === 0) {
      // No generation is left to delete, so clear `#obsolete`. It may still list a damaged generation, which is never deleted.
      // That generation would otherwise block its slot's snapshot transfers forever.
      if (!this.#hasNewObsolete) this.#obsolete.clear();
      return false;
    }
    const generation = parseDroppedGenerationKey(this.#generations[0] as Buffer);
    const range = generationRange(generation);
    const { doneCount, entries } = await this.#deleteMarked(this.#generations, (mark) =>
      generationRange(parseDroppedGenerationKey(mark)),
    );
    const done = this.#generations.slice(0, doneCount);
    this.#generations = this.#generations.slice(doneCount);
    if (this.#uncompacted?.generation !== generation) this.#uncompacted = { generation, gte: range.gte, sizeBytes: 0 };
    this.#uncompacted.sizeBytes += entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const { gte, sizeBytes } = this.#uncompacted;
    if (doneCount === 0 && sizeBytes < COMPACT_STEP_BYTES) return true;
    const lt = doneCount > 0 ? range.lt : (entries.at(-1)?.key ?? gte);
    this.#uncompacted = doneCount > 0 ? undefined : { generation, gte: lt, sizeBytes: 0 };
    if (sizeBytes >= COMPACT_FROM_BYTES) await this.deps.store.compact({ gte, lt });
    for (const mark of done) this.#obsolete.delete(parseDroppedGenerationKey(mark));
    return true;
  }

  async #deleteTrees(space: SlotSpace): Promise<void> {
    const { generation } = space;
    this.pace.chargeTo(space.table);
    space.mayHaveDroppedTrees = false;
    const read = async (limit: number) =>
      (await this.read(droppedTreeRange(generation, limit), limit, TURN_BYTES)).map(({ key }) => key);
    if (this.#intact(await read(this.#damaged.size + 1)).length === 0) return;
    // The batch updates the size in the slot record, so no flush may write that record meanwhile.
    await this.deps.runAlone(async () => {
      const found = await read(TURN_KEYS);
      const marks = this.#intact(found);
      if (marks.length === 0) return;
      let size: SizeChange | undefined;
      const { doneCount, entries } = await this.#deleteMarked(
        marks,
        (mark) => treeRange(generation, parseDroppedTreeKey(mark)),
        (batch, entries) => {
          size = new SizeChange(space, generation, entries);
          size.addTo(batch);
        },
      );
      size?.apply();
      if (space.generation === generation && space.deadBytes !== undefined) {
        for (const { key, value } of entries) {
          space.deadBytes.noteCollected(parseDroppedTreeKey(key), PAGE_KEY_BYTES + value.length);
        }
        for (const mark of marks.slice(0, doneCount))
          space.deadBytes.noteCollected(parseDroppedTreeKey(mark), Infinity);
      }
      const isLeft = doneCount < marks.length || found.length === TURN_KEYS;
      if (isLeft && space.generation === generation) space.mayHaveDroppedTrees = true;
    });
  }

  /**
   * Deletes up to TURN_KEYS keys of dropped trees or generations in one batch.
   * Each of `marks` stands for the key range `rangeOf(mark)`. The ranges are deleted in order, and a mark is deleted once its
   * range is empty.
   * `complete` can add to the batch before it is written. Returns the number of finished ranges, and the deleted entries.
   */
  async #deleteMarked(
    marks: readonly Buffer[],
    rangeOf: (mark: Buffer) => StoreRange,
    complete: (batch: StoreBatch, entries: readonly StoreEntry[]) => void = () => {},
  ): Promise<{ readonly doneCount: number; readonly entries: readonly StoreEntry[] }> {
    const { store } = this.deps;
    const entries: StoreEntry[] = [];
    const done: Buffer[] = [];
    let begun: Buffer | undefined;
    for (const mark of marks) {
      const limit = TURN_KEYS - entries.length - done.length;
      if (limit === 0 || this.isStopped) break;
      const { gte, lt } = rangeOf(mark);
      this.deps.cache.readers.beforeCollect({ gte, lt });
      const found = await this.read({ gte: this.#reached.get(nameOf(mark)) ?? gte, lt }, limit, TURN_BYTES).catch(
        (error: unknown) => {
          if (isStoreDamage(error)) this.#damaged.add(nameOf(mark));
          throw error;
        },
      );
      entries.push(...found);
      if (found.length === limit || found.reduce((sum, { value }) => sum + value.length, 0) >= TURN_BYTES) {
        begun = mark;
        break;
      }
      done.push(mark);
    }
    const batch = store.newBatch();
    for (const { key } of entries) batch.delete(key);
    for (const mark of done) batch.delete(mark);
    complete(batch, entries);
    // If deleting a range takes several batches, sync each of them.
    // Otherwise a power cut could lose an early batch but keep the last.
    // The last batch deletes the range's mark, so the lost deletions would never be repeated.
    const isPart = begun !== undefined || done.some((mark) => this.#reached.has(nameOf(mark)));
    await store.write(batch, { sync: isPart });
    this.deletedCount += entries.length;
    for (const mark of done) this.#reached.delete(nameOf(mark));
    const last = entries.at(-1);
    if (begun && last) this.#reached.set(nameOf(begun), keyBehind(last.key));
    return { doneCount: done.length, entries };
  }

  #intact(marks: readonly Buffer[]): readonly Buffer[] {
    return marks.filter((mark) => !this.#damaged.has(nameOf(mark)));
  }

  async #sweep(): Promise<void> {
    while (this.#sweepHand !== undefined && !this.isStopped) {
      if (this.deps.cache.sweep(this.#sweepHand, SWEEP_ITEMS)) this.#sweepHand = undefined;
      await this.pace.nextSlice();
    }
  }

  protected forgetProgress(): void {
    this.#mayHaveGenerations = true;
    this.#generations = this.#intact(this.#generations);
    for (const space of this.deps.spaces()) space.mayHaveDroppedTrees = true;
  }
}

/**
 * Subtracts deleted pages from a slot's size.
 * The new size is stored in the same batch as the deletions, so a crash keeps both or neither.
 */
class SizeChange {
  readonly #space: SlotSpace;
  readonly #generation: number;
  readonly #sizeBytes: number;
  /** The slot record with the reduced size. Undefined if the slot was dropped, or is stored with another generation by now. */
  readonly #flushed: SlotRecord | undefined;

  constructor(space: SlotSpace, generation: number, deleted: readonly StoreEntry[]) {
    this.#space = space;
    this.#generation = generation;
    this.#sizeBytes = deleted.reduce((sum, { value }) => sum + PAGE_KEY_BYTES + value.length, 0);
    const { flushed, isDropped } = space;
    const isSame = flushed.generation === generation && !isDropped;
    this.#flushed = isSame ? reduced(flushed, this.#sizeBytes) : undefined;
  }

  addTo(batch: StoreBatch): void {
    const { table, slot } = this.#space;
    if (this.#flushed !== undefined) batch.put(slotKey(table, slot), encodeSlotRecord(this.#flushed));
  }

  /**
   * Updates the sizes in memory after the batch is written.
   * If the slot was emptied meanwhile, its new generation's size stays unchanged.
   */
  apply(): void {
    const space = this.#space;
    const { frozen } = space;
    if (this.#flushed !== undefined) space.flushed = this.#flushed;
    if (space.generation === this.#generation) space.sizeBytes -= this.#sizeBytes;
    if (frozen?.record.generation === this.#generation) frozen.record = reduced(frozen.record, this.#sizeBytes);
  }
}

function reduced(record: SlotRecord, bySizeBytes: number): SlotRecord {
  return { ...record, sizeBytes: Math.max(0, record.sizeBytes - bySizeBytes) };
}

function nameOf(mark: Buffer): string {
  return mark.toString("latin1");
}
