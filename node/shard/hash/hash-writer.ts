/** Computes a SHA-256 over many small inputs. It buffers them, because a call into the crypto library costs more than hashing one. */

import { createHash } from "node:crypto";
import { copyRange, writeU64 } from "../../base/bytes/bytes.ts";

const BUFFER_BYTES = 64 * 1024;
/** A larger piece is hashed in steps of this size: about half a millisecond. */
export const STEP_BYTES = 256 * 1024;

/** Lets long work yield to the event loop. */
export interface Throttle {
  /**
   * Returns a promise to wait for if the time slice is used up, and otherwise undefined.
   * @throws the reason why the work was cancelled.
   */
  pause(): Promise<void> | undefined;
}

export class HashWriter {
  readonly throttle: Throttle;
  readonly #hash = createHash("sha256");
  readonly #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  #length = 0;

  constructor(throttle: Throttle) {
    this.throttle = throttle;
  }

  number(value: number): void {
    if (this.#length + 8 > BUFFER_BYTES) this.#flush();
    this.#length = writeU64(this.#buffer, this.#length, value);
  }

  raw(bytes: Buffer): void {
    if (this.#length + bytes.length > BUFFER_BYTES) this.#flush();
    if (bytes.length > BUFFER_BYTES) this.#hash.update(bytes);
    else this.#length = copyRange(bytes, 0, bytes.length, this.#buffer, this.#length);
  }

  /** Adds the length of `bytes` to the hash, followed by the bytes themselves. */
  field(bytes: Buffer): void {
    this.number(bytes.length);
    this.raw(bytes);
  }

  /** As `field`, for bytes of any size. The caller waits for the promise, if there is one. */
  longField(bytes: Buffer): Promise<void> | undefined {
    if (bytes.length > STEP_BYTES) return this.#inSteps(bytes);
    this.field(bytes);
    return undefined;
  }

  /** Returns the digest in hex. */
  finish(): string {
    this.#flush();
    return this.#hash.digest("hex");
  }

  async #inSteps(bytes: Buffer): Promise<void> {
    this.number(bytes.length);
    for (let at = 0; at < bytes.length; at += STEP_BYTES) {
      this.raw(bytes.subarray(at, at + STEP_BYTES));
      await this.throttle.pause();
    }
  }

  #flush(): void {
    this.#hash.update(this.#buffer.subarray(0, this.#length));
    this.#length = 0;
  }
}
