/**
 * A slab allocator for cache entries, outside the JavaScript heap. Each chunk of memory is divided into items of one size class.
 * A ref identifies an item by its chunk number and its offset in units of 16 bytes.
 * It is an integer below 2^31, and 0 means none.
 *
 * Invariants
 * - The sign bit of an item's first 32-bit word is set while the item is allocated. The other bits then belong to the caller.
 * - In a free item, the first word links to the chunk's next free item.
 * - `usedBytes` counts whole chunks. A chunk belongs to one size class until it is released.
 * - `compact` empties the least filled chunk of the class with the most free room, so that memory can move between classes.
 * - An item larger than an eighth of a chunk gets a dedicated chunk of its own size.
 * - `compact` leaves a pinned chunk alone. All pins end together, at `unpinAll`.
 */

import { assert } from "../../base/assert.ts";

/** The address of an item in the slab, or 0 for none. It changes when `compact` moves the item. */
export type Ref = number;

const UNIT_BYTES = 16;
const UNIT_BITS = 14;
const UNIT_MASK = (1 << UNIT_BITS) - 1;
/** The largest chunk that a ref can address: its offset has 14 bits, and counts units of 16 bytes. */
const MAX_CHUNK_BYTES = UNIT_BYTES << UNIT_BITS;
const MAX_CHUNKS = 1 << (31 - UNIT_BITS);
/**
 * Once the slab has this many chunks, the cache evicts entries so that the slab does not run out of chunk numbers.
 * The remaining quarter of the numbers is enough for a few large commands while eviction catches up.
 */
const MANY_CHUNKS = (MAX_CHUNKS / 4) * 3;
/** Up to this size, the size classes are 16 bytes apart. Above it, each doubling has eight classes, so at most 1/8 is wasted. */
const FINE_BYTES = 256;
const FINE_CLASSES = FINE_BYTES / UNIT_BYTES;
const STEPS_PER_DOUBLING = 8;
const OWN_CHUNK = -1;
const NO_ITEM = 0x7fffffff;
/** The flag that marks a slab item as allocated. It is the sign bit of the item's first word. */
export const ALLOCATED = 0x80000000 | 0;
/** The most empty chunks that are kept for reuse by any size class. They do not count in `usedBytes`. */
const MAX_SPARE_CHUNKS = 4;
/** The counter `pinMark` wraps around at this mask, so that V8 can always store it as a small integer. */
const PIN_MASK = 0x3fffffff;

class SlabChunk {
  readonly id: number;
  readonly buf: Buffer;
  readonly words: Int32Array;
  readonly itemBytes: number;
  readonly itemCount: number;
  readonly sizeClass: number;
  /** How many of the chunk's items have ever been allocated. The later items are uninitialized. */
  startedCount = 0;
  liveCount = 0;
  freeHead = NO_ITEM;
  /** Whether the chunk is in the `withRoom` list of its size class. */
  isListed = false;
  /** The chunk is pinned while this value equals the slab's `pinMark`. */
  pinMark = -1;

  constructor(id: number, memory: Buffer, shape: { readonly itemBytes: number; readonly sizeClass: number }) {
    this.id = id;
    this.buf = memory;
    this.words = new Int32Array(memory.buffer, memory.byteOffset, memory.length >>> 2);
    this.itemBytes = shape.itemBytes;
    this.sizeClass = shape.sizeClass;
    this.itemCount = shape.sizeClass === OWN_CHUNK ? 1 : Math.floor(memory.length / shape.itemBytes);
  }

  /** The ref of item `index`. */
  refOf(index: number): Ref {
    return (this.id << UNIT_BITS) | ((index * this.itemBytes) / UNIT_BYTES);
  }
}

class SizeClass {
  readonly itemBytes: number;
  chunkCount = 0;
  liveCount = 0;
  /** The chunks that have free items. Allocation uses the last chunk. */
  readonly withRoom: SlabChunk[] = [];

  constructor(itemBytes: number) {
    this.itemBytes = itemBytes;
  }
}

export class Slab {
  readonly chunkBytes: number;
  /** The chunks, indexed by chunk number. Number 0 is never used. */
  readonly chunks: (SlabChunk | undefined)[] = [undefined];
  /** Bytes of all chunks in use, free items included. */
  usedBytes = 0;
  /** The bytes of the allocated items, each rounded up to its size class. */
  liveBytes = 0;
  /**
   * `pin` stamps a chunk with this value, which means that the running command may hold refs or Views into the chunk.
   * Changing the value unpins all chunks at once.
   */
  pinMark = 0;
  readonly #classes: SizeClass[] = [];
  readonly #largestItemBytes: number;
  readonly #vacantIds: number[] = [];
  readonly #spare: Buffer[] = [];

  /** @param chunkBytes a power of two, 4 KiB … 256 KiB. */
  constructor(chunkBytes: number) {
    assert(
      chunkBytes >= 4096 && chunkBytes <= MAX_CHUNK_BYTES && (chunkBytes & (chunkBytes - 1)) === 0,
      "a chunk is a power of two of 4 to 256 KiB",
    );
    this.chunkBytes = chunkBytes;
    this.#largestItemBytes = chunkBytes / 8;
    for (let itemBytes = UNIT_BYTES; itemBytes <= FINE_BYTES; itemBytes += UNIT_BYTES) {
      this.#classes.push(new SizeClass(itemBytes));
    }
    for (let base = FINE_BYTES; base < this.#largestItemBytes; base *= 2) {
      for (let step = 1; step <= STEPS_PER_DOUBLING; step++) {
        this.#classes.push(new SizeClass(base + (base / STEPS_PER_DOUBLING) * step));
      }
    }
  }

  chunkOf(ref: Ref): SlabChunk {
    return this.chunks[ref >>> UNIT_BITS] as SlabChunk;
  }

  /** Where the item's first word is in the chunk's `words`. */
  wordOf(ref: Ref): number {
    return (ref & UNIT_MASK) << 2;
  }

  pin(chunk: SlabChunk): void {
    chunk.pinMark = this.pinMark;
  }

  isPinned(chunk: SlabChunk): boolean {
    return chunk.pinMark === this.pinMark;
  }

  /**
   * Unpins all chunks by advancing `pinMark`.
   * When the mark wraps around, a few chunks look pinned for one command, which is harmless.
   */
  unpinAll(): void {
    this.pinMark = (this.pinMark + 1) & PIN_MASK;
  }

  /** Whether the item at `ref` can be reused for `sizeBytes`, which requires the same size class. */
  fits(ref: Ref, sizeBytes: number): boolean {
    const chunk = this.chunkOf(ref);
    return chunk.sizeClass !== OWN_CHUNK && this.#classOf(sizeBytes) === chunk.sizeClass;
  }

  /** Allocates an item of at least `sizeBytes`. Only the sign bit of its first word is defined. */
  allocate(sizeBytes: number): Ref {
    const sizeClass = this.#classOf(sizeBytes);
    if (sizeClass === OWN_CHUNK) return this.#allocateOwn(sizeBytes);
    const owner = this.#classes[sizeClass] as SizeClass;
    const { withRoom } = owner;
    const chunk = withRoom.length > 0 ? (withRoom[withRoom.length - 1] as SlabChunk) : this.#addChunk(owner, sizeClass);
    let index = chunk.freeHead;
    if (index === NO_ITEM) {
      index = chunk.startedCount++;
    } else {
      chunk.freeHead = chunk.words[(index * chunk.itemBytes) >>> 2] as number;
    }
    chunk.liveCount++;
    owner.liveCount++;
    this.liveBytes += chunk.itemBytes;
    if (chunk.liveCount === chunk.itemCount) {
      withRoom.pop();
      chunk.isListed = false;
    }
    chunk.words[(index * chunk.itemBytes) >>> 2] = ALLOCATED;
    return chunk.refOf(index);
  }

  free(ref: Ref): void {
    const chunk = this.chunkOf(ref);
    const at = this.wordOf(ref);
    this.liveBytes -= chunk.itemBytes;
    chunk.liveCount--;
    if (chunk.sizeClass === OWN_CHUNK) {
      this.#drop(chunk);
      return;
    }
    const owner = this.#classes[chunk.sizeClass] as SizeClass;
    owner.liveCount--;
    chunk.words[at] = chunk.freeHead;
    chunk.freeHead = (at << 2) / chunk.itemBytes;
    if (!chunk.isListed) {
      owner.withRoom.push(chunk);
      chunk.isListed = true;
    }
  }

  /**
   * Frees one chunk by moving its items to other chunks of the same size class. Calls `moved` after copying each item.
   * It picks the size class with the most free space, and that class's emptiest unpinned chunk.
   * The class must have a whole chunk's worth of free space. Returns false if no chunk can be freed.
   */
  compact(moved: (from: Ref, to: Ref) => void): boolean {
    const owner = this.#roomiestClass();
    if (owner === undefined) return false;
    let victim: SlabChunk | undefined;
    for (const chunk of owner.withRoom) {
      if (!this.isPinned(chunk) && (victim === undefined || chunk.liveCount < victim.liveCount)) victim = chunk;
    }
    if (victim === undefined) return false;
    owner.withRoom.splice(owner.withRoom.indexOf(victim), 1);
    const liveBytes = this.liveBytes;
    for (let index = 0; index < victim.startedCount; index++) {
      const from = (index * victim.itemBytes) >>> 2;
      const head = victim.words[from] as number;
      if (head >= 0) continue;
      const to = this.allocate(victim.itemBytes);
      const target = this.chunkOf(to);
      const at = this.wordOf(to);
      victim.buf.copy(target.buf, at << 2, from << 2, (from << 2) + victim.itemBytes);
      moved(victim.refOf(index), to);
    }
    owner.liveCount -= victim.liveCount;
    owner.chunkCount--;
    this.liveBytes = liveBytes;
    this.#drop(victim);
    if (this.#spare.length < MAX_SPARE_CHUNKS) this.#spare.push(victim.buf);
    return true;
  }

  #roomiestClass(): SizeClass | undefined {
    let best: SizeClass | undefined;
    let bestFreeBytes = 0;
    for (const owner of this.#classes) {
      if (owner.chunkCount === 0) continue;
      const perChunk = Math.floor(this.chunkBytes / owner.itemBytes);
      const freeCount = owner.chunkCount * perChunk - owner.liveCount;
      if (freeCount < perChunk || freeCount * owner.itemBytes <= bestFreeBytes) continue;
      if (owner.withRoom.every((chunk) => this.isPinned(chunk))) continue;
      best = owner;
      bestFreeBytes = freeCount * owner.itemBytes;
    }
    return best;
  }

  #classOf(sizeBytes: number): number {
    if (sizeBytes <= FINE_BYTES) return (sizeBytes - 1) >>> 4;
    if (sizeBytes > this.#largestItemBytes) return OWN_CHUNK;
    const doubling = 31 - Math.clz32(sizeBytes - 1);
    const stepBits = doubling - 3;
    const step = (sizeBytes - 1 - (1 << doubling)) >>> stepBits;
    return FINE_CLASSES + (doubling - 8) * STEPS_PER_DOUBLING + step;
  }

  #addChunk(owner: SizeClass, sizeClass: number): SlabChunk {
    const memory = this.#spare.pop() ?? Buffer.allocUnsafeSlow(this.chunkBytes);
    const chunk = new SlabChunk(this.#newId(), memory, { itemBytes: owner.itemBytes, sizeClass });
    this.chunks[chunk.id] = chunk;
    this.usedBytes += this.chunkBytes;
    owner.chunkCount++;
    owner.withRoom.push(chunk);
    chunk.isListed = true;
    return chunk;
  }

  #allocateOwn(sizeBytes: number): Ref {
    const itemBytes = Math.ceil(sizeBytes / UNIT_BYTES) * UNIT_BYTES;
    const chunk = new SlabChunk(this.#newId(), Buffer.allocUnsafeSlow(itemBytes), { itemBytes, sizeClass: OWN_CHUNK });
    this.chunks[chunk.id] = chunk;
    this.usedBytes += itemBytes;
    this.liveBytes += itemBytes;
    chunk.startedCount = 1;
    chunk.liveCount = 1;
    chunk.words[0] = ALLOCATED;
    return chunk.refOf(0);
  }

  #drop(chunk: SlabChunk): void {
    this.chunks[chunk.id] = undefined;
    this.#vacantIds.push(chunk.id);
    this.usedBytes -= chunk.buf.length;
  }

  /** Whether chunk numbers are running out. The cache must then evict as if it were short of memory. */
  get isCrowded(): boolean {
    return this.chunks.length - this.#vacantIds.length >= MANY_CHUNKS;
  }

  #newId(): number {
    const id = this.#vacantIds.pop() ?? this.chunks.length;
    assert(id < MAX_CHUNKS, "a slab has at most 2^17 chunks (32 GiB)");
    return id;
  }
}
