/**
 * Remembers the keys that the import recently wrote, so that it can copy them again if the target loses writes.
 * Each key is stored with its round: the number of the last TargetWatch check before the write was acknowledged.
 *
 * The records are packed into buffers, oldest first, because the initial copy adds tens of thousands a second.
 * A record has the round, the database and the key's length, each in 4 bytes, and then the key.
 */

export interface KeyName {
  readonly key: Buffer;
  readonly database: number;
}

interface Chunk {
  readonly bytes: Buffer;
  usedBytes: number;
  lastRound: number;
}

const CHUNK_BYTES = 64 * 1024;
const HEADER_BYTES = 12;
/**
 * This many bytes of the newest key names are kept even after the target's replicas have their writes.
 * `pika import finish` compares those keys as a sample. They are also copied again if a restart of the target rolls them back.
 */
const KEPT_BYTES = 1024 * 1024;

export class RecentNames {
  /** The number that `add` stores with each name. TargetWatch increments it whenever it checks the target for lost writes. */
  round = 0;
  readonly #maxBytes: number;
  readonly #chunks: Chunk[] = [];
  #sizeBytes = 0;
  /** The newest round for which names were dropped to free memory. Only the names of later rounds are complete. */
  #droppedRound = -1;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  add(key: Buffer, database: number): void {
    const sizeBytes = HEADER_BYTES + key.length;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.usedBytes + sizeBytes > chunk.bytes.length) {
      chunk = { bytes: Buffer.allocUnsafe(Math.max(CHUNK_BYTES, sizeBytes)), usedBytes: 0, lastRound: this.round };
      this.#sizeBytes += chunk.bytes.length;
      while (this.#sizeBytes > this.#maxBytes && this.#chunks.length > 0) this.#dropOldest();
      this.#chunks.push(chunk);
    }
    const { bytes, usedBytes } = chunk;
    bytes.writeUInt32LE(this.round, usedBytes);
    bytes.writeUInt32LE(database, usedBytes + 4);
    bytes.writeUInt32LE(key.length, usedBytes + 8);
    bytes.set(key, usedBytes + HEADER_BYTES);
    chunk.usedBytes += sizeBytes;
    chunk.lastRound = this.round;
  }

  /** Frees the memory of the names from before `round`. The newest names, about KEPT_BYTES of them, are always kept. */
  forgetBefore(round: number): void {
    while (this.#sizeBytes > KEPT_BYTES && this.#chunks.length > 1 && (this.#chunks[0] as Chunk).lastRound < round) {
      this.#dropOldest();
    }
  }

  /**
   * Returns the keys that were written in `round` or later, with duplicates.
   * Returns undefined if the list would be incomplete, because some of those names were dropped to free memory.
   */
  listSince(round: number): KeyName[] | undefined {
    if (round <= this.#droppedRound) return undefined;
    return this.#chunks.flatMap((chunk) => (chunk.lastRound < round ? [] : readChunk(chunk, round)));
  }

  /** Returns up to `maxCount` distinct names, newest first. */
  listNewest(maxCount: number): KeyName[] {
    const names = new Map<string, KeyName>();
    for (const chunk of this.#chunks.toReversed()) {
      for (const name of readChunk(chunk, 0).reverse()) {
        if (names.size === maxCount) return [...names.values()];
        names.set(idOf(name), name);
      }
    }
    return [...names.values()];
  }

  #dropOldest(): void {
    const { bytes, lastRound } = this.#chunks.shift() as Chunk;
    this.#sizeBytes -= bytes.length;
    this.#droppedRound = lastRound;
  }
}

/** Combines the database number and the key into one string, for use as a Map key. */
export function idOf({ key, database }: KeyName): string {
  return `${database} ${key.toString("latin1")}`;
}

export function nameOf(id: string): KeyName {
  const space = id.indexOf(" ");
  return { key: Buffer.from(id.slice(space + 1), "latin1"), database: Number(id.slice(0, space)) };
}

function readChunk({ bytes, usedBytes }: Chunk, firstRound: number): KeyName[] {
  const names: KeyName[] = [];
  for (let at = 0; at < usedBytes;) {
    const end = at + HEADER_BYTES + bytes.readUInt32LE(at + 8);
    if (bytes.readUInt32LE(at) >= firstRound) {
      names.push({ key: bytes.subarray(at + HEADER_BYTES, end), database: bytes.readUInt32LE(at + 4) });
    }
    at = end;
  }
  return names;
}
