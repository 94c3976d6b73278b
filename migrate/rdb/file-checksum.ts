/** Computes a file's CRC-64 incrementally, in bounded steps, as a reader or a writer moves through the file. */

import { crc64 } from "../../node/base/bytes/crc64.ts";
import { nextTurn } from "../../node/base/clock.ts";
import type { ByteSource } from "./input-file.ts";

const STEP_BYTES = 1024 * 1024;

export class FileChecksum {
  /** The checksum of the bytes before `offset`. */
  value = 0n;
  offset = 0;
  readonly #file: Pick<ByteSource, "read">;
  readonly #buffer = Buffer.allocUnsafeSlow(STEP_BYTES);

  constructor(file: Pick<ByteSource, "read">) {
    this.#file = file;
  }

  /** Extends the checksum up to `toOffset`, and yields to the event loop between steps. Rejects with the signal's reason. */
  async advance(toOffset: number, signal: AbortSignal): Promise<void> {
    while (this.offset < toOffset) {
      const bytes = this.#buffer.subarray(0, Math.min(STEP_BYTES, toOffset - this.offset));
      this.#file.read(bytes, this.offset);
      this.value = crc64(bytes, 0, bytes.length, this.value);
      this.offset += bytes.length;
      await nextTurn();
      signal.throwIfAborted();
    }
  }
}
