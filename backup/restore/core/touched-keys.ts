/**
 * The keys that a slot's log may read or write. The replay leaves all other keys of the base copy unchanged, so they can bypass
 * the scratch database.
 * This is a bit set of key hashes. It can have false positives, but no false negatives.
 */

import { Argv } from "../../../node/base/argv.ts";
import { type HashKey, hash32 } from "../../../node/base/bytes/hash.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_COMMANDS,
  readCommand,
  readHeader,
  viewOf,
} from "../../../node/binlog/entry.ts";
import { CommandRegistry, loggedCommands } from "../../../node/commands/registry.ts";
import { findKeyPositions } from "../../../node/commands/table/keys.ts";

const MAX_BYTES = 16 * 1024 * 1024;
/** The bit set gets one byte for this many bytes of log, which is about 20 bits for each small SET. */
const LOG_BYTES_PER_BYTE = 32;

export const commandRegistry = new CommandRegistry<never>(loggedCommands);

/**
 * Returns the positions of a logged command's keys. Returns undefined if the command can touch keys that it does not name, as
 * FLUSHALL, SWAPDB and SORT with patterns do.
 */
export function findNamedKeys(argv: Argv): readonly number[] | undefined {
  const command = commandRegistry.resolve(argv);
  if (typeof command === "string") return undefined;
  const { keys } = command;
  const positions = findKeyPositions(keys, argv) ?? [];
  return positions.length === 0 || (keys.kind === "find" && keys.findPrefixes?.(argv).length) ? undefined : positions;
}

export class TouchedKeys {
  readonly #hashKey: HashKey;
  readonly #bits: Uint8Array;
  readonly #header = new EntryHeader();
  readonly #argv = new Argv();
  #isAll = false;

  constructor(hashKey: HashKey, logBytes: number) {
    this.#hashKey = hashKey;
    this.#bits = new Uint8Array(Math.min(MAX_BYTES, 1024 + Math.floor(logBytes / LOG_BYTES_PER_BYTE)));
  }

  noteEntry(buf: Buffer): void {
    const body = { buf, view: viewOf(buf) };
    readHeader(body.view, 0, this.#header);
    if (this.#header.kind !== KIND_COMMANDS) return;
    for (let left = this.#header.count, at = ENTRY_HEADER_BYTES; left > 0 && !this.#isAll; left--) {
      at = readCommand(body, { at, end: buf.length }, this.#argv);
      this.#isAll = at < 0 || !this.#noteKeys(this.#argv);
    }
  }

  /**
   * Whether the log may touch a key. The database is ignored, because MOVE and COPY cross databases.
   * @param hash the key's hash, as stored in its record's key.
   */
  has(hash: number): boolean {
    return this.#isAll || ((this.#bits[(hash >>> 3) % this.#bits.length] as number) & (1 << (hash & 7))) !== 0;
  }

  /** Adds the command's keys to the set. Returns false if the command can touch keys that it does not name, as FLUSHALL does. */
  #noteKeys(argv: Argv): boolean {
    const positions = findNamedKeys(argv);
    if (positions === undefined) return false;
    for (const position of positions) {
      const hash = hash32(this.#hashKey, argv.buf, argv.start(position), argv.end(position));
      const at = (hash >>> 3) % this.#bits.length;
      this.#bits[at] = (this.#bits[at] as number) | (1 << (hash & 7));
    }
    return true;
  }
}
