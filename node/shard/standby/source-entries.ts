/** Parses the source table's log entries from the byte stream that a standby receives, and rewrites them for the standby's log. */

import { crc32 } from "../../base/bytes/crc32.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  hasCommands,
  KIND_NOOP,
  readHeaderOf,
  trailerBytesOf,
} from "../../binlog/entry.ts";
import { MAX_BODY_BYTES } from "../../binlog/segment.ts";
import {
  CLUSTER_ID_BYTES,
  FLAG_SOURCED,
  SOURCE_TRAILER_BYTES,
  writeSourcePosition,
} from "../../binlog/source-trailer.ts";
import type { SourcePosition } from "../../meta/tables/standby.ts";
import { refusal } from "./refusal.ts";

const LENGTH_BYTES = 4;
const header = new EntryHeader();

export interface SourceEntry extends SourcePosition {
  /** The entry's body, followed by spare bytes for the trailer that `rewriteEntry` adds. The buffer is not shared. */
  readonly buf: Buffer;
  readonly sizeBytes: number;
}

/** Reads a stream of entries, each a u32 length and a body. It holds only the entry that is incomplete. */
export class EntryStream {
  readonly #length = Buffer.alloc(LENGTH_BYTES);
  #body: Buffer | undefined;
  /** The bytes received so far of the length prefix or, once `#body` is set, of the body. */
  #filledBytes = 0;
  #crc = 0;

  /** The full size of the incomplete entry, or 0. */
  get openBytes(): number {
    return this.#body === undefined ? 0 : this.#length.readUInt32BE(0);
  }

  /**
   * Yields the entries that end in `bytes`. If the caller stops iterating early, the stream cannot be used again.
   * @throws BadEntries
   */
  *take(bytes: Buffer): Generator<SourceEntry> {
    for (let at = 0; at < bytes.length;) {
      const buf = this.#body;
      const sizeBytes = buf === undefined ? LENGTH_BYTES : this.openBytes;
      const end = Math.min(bytes.length, at + sizeBytes - this.#filledBytes);
      this.#filledBytes += bytes.copy(buf ?? this.#length, this.#filledBytes, at, end);
      if (buf !== undefined) this.#crc = crc32(bytes, at, end, this.#crc);
      at = end;
      if (this.#filledBytes < sizeBytes) return;
      this.#filledBytes = 0;
      if (buf === undefined) this.#beginBody();
      else {
        this.#body = undefined;
        readHeaderOf(buf, header);
        yield { buf, sizeBytes, term: header.term, index: header.index, crc: this.#crc };
      }
    }
  }

  #beginBody(): void {
    const sizeBytes = this.#length.readUInt32BE(0);
    if (sizeBytes < ENTRY_HEADER_BYTES || sizeBytes + SOURCE_TRAILER_BYTES > MAX_BODY_BYTES) {
      throw refusal("BadEntries", `the staged stream has an entry of ${sizeBytes} bytes, which no log can hold`);
    }
    this.#body = Buffer.allocUnsafe(sizeBytes + SOURCE_TRAILER_BYTES);
    this.#crc = 0;
  }
}

/**
 * Rewrites a well-formed source entry in place, and returns its body.
 * A trailer with the source's position replaces any receipt, group link or earlier trailer.
 * An entry without commands becomes a no-op. The local term and index are set later, when the entry is appended.
 */
export function rewriteEntry(entry: SourceEntry, cluster: Buffer): Buffer {
  const { buf } = entry;
  const body = buf.subarray(0, entry.sizeBytes);
  const end = hasCommands(body) ? body.length - trailerBytesOf(body) : ENTRY_HEADER_BYTES;
  if (!hasCommands(body)) buf[0] = KIND_NOOP;
  buf[1] = FLAG_SOURCED;
  buf.set(cluster, end);
  writeSourcePosition(buf, end + CLUSTER_ID_BYTES, entry);
  return buf.subarray(0, end + SOURCE_TRAILER_BYTES);
}
