/** Notifies the readers of value snapshots (value-snapshot.ts) before the cache loses a page's content. */

import { readU32, readU48 } from "../../base/bytes/bytes.ts";
import { type Generation, treeRange } from "../format/key-codec.ts";
import type { StoreRange } from "../store/store.ts";
import type { PageNumber, TreeId } from "../transaction.ts";
import { ENTRY_HEADER_BYTES, FLAG_PAGE, WORD_FLAGS, WORD_GENERATION } from "./cache-entry.ts";
import type { Ref, Slab } from "./slab.ts";

export interface PageReader {
  readonly generation: Generation;
  readonly trees: readonly TreeId[];
  /** Asks the reader to preserve a page's content. Called before the page changes, or is dropped without being flushed. */
  keepPage(tree: TreeId, page: PageNumber): void;
  /** Called when a flush has stored a dirty page. From then on, the cache may evict the page. */
  noteFlushed(tree: TreeId, page: PageNumber): void;
  /** Asks the reader to preserve all its pages. Called before the collector deletes the reader's trees from the database. */
  keepAll(): void;
}

export class PageReaders {
  readonly #slab: Slab;
  #readers: readonly PageReader[] = [];

  constructor(slab: Slab) {
    this.#slab = slab;
  }

  get count(): number {
    return this.#readers.length;
  }

  add(reader: PageReader): void {
    this.#readers = [...this.#readers, reader];
  }

  delete(reader: PageReader): void {
    this.#readers = this.#readers.filter((other) => other !== reader);
  }

  beforeChange(generation: Generation, tree: TreeId, page: PageNumber): void {
    if (this.count === 0) return;
    for (const reader of this.#readers) if (isReading(reader, generation, tree)) reader.keepPage(tree, page);
  }

  /**
   * Notifies the readers whose trees lie in a key range that is about to be deleted.
   * The range belongs to a dropped tree or generation.
   */
  beforeCollect({ gte, lt }: StoreRange): void {
    for (const reader of this.#readers) {
      const firstKeys = reader.trees.map((tree) => treeRange(reader.generation, tree).gte);
      if (firstKeys.some((key) => key.compare(gte) >= 0 && key.compare(lt) < 0)) reader.keepAll();
    }
  }

  /**
   * Notifies the readers of the page at `ref` before that page stops being dirty. Does nothing for a record.
   * `isStored` is true if a flush has stored the page, and false if the page is being dropped.
   */
  beforeClean(ref: Ref, isStored: boolean): void {
    if (this.count === 0) return;
    const { buf, words } = this.#slab.chunkOf(ref);
    const at = this.#slab.wordOf(ref);
    if (((words[at + WORD_FLAGS] as number) & FLAG_PAGE) === 0) return;
    const tree = readU48(buf, (at << 2) + ENTRY_HEADER_BYTES);
    const page = readU32(buf, (at << 2) + ENTRY_HEADER_BYTES + 6);
    for (const reader of this.#readers) {
      if (!isReading(reader, words[at + WORD_GENERATION] as number, tree)) continue;
      if (isStored) reader.noteFlushed(tree, page);
      else reader.keepPage(tree, page);
    }
  }
}

/** Whether `reader` reads this tree. Only the generation's low 32 bits are compared, because the cache stores no more. */
function isReading(reader: PageReader, generation: number, tree: TreeId): boolean {
  return (reader.generation | 0) === (generation | 0) && reader.trees.includes(tree);
}
