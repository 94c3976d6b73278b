/** The keys whose last copy failed or was incomplete, with the reasons. Beyond MAX_BYTES, failures are only counted. */

import { type KeyName, memoryBytesOf } from "./key-name.ts";

const MAX_BYTES = 4 * 1024 * 1024;

export class KeyFailures {
  /**
   * The number of failed keys whose names were not stored, because MAX_BYTES was reached.
   * Only copying all keys again retries them.
   */
  unnamedCount = 0;
  readonly #reasons = new Map<KeyName, string>();
  /** The failed keys for which the target may still have an older value. */
  readonly stale = new Set<KeyName>();
  #sizeBytes = 0;

  get reasons(): ReadonlyMap<KeyName, string> {
    return this.#reasons;
  }

  /** Records the result of a key's copy. @param reason why the copy failed, or undefined if it succeeded. */
  note(name: KeyName, reason: string | undefined, isStale = false): void {
    const earlier = this.#reasons.size === 0 ? undefined : this.#reasons.get(name);
    if (earlier !== undefined) {
      this.#reasons.delete(name);
      this.stale.delete(name);
      this.#sizeBytes -= memoryBytesOf(name) + earlier.length;
    }
    if (reason === undefined) return;
    const sizeBytes = memoryBytesOf(name) + reason.length;
    if (this.#sizeBytes + sizeBytes > MAX_BYTES) this.unnamedCount++;
    else {
      this.#reasons.set(name, reason);
      if (isStale) this.stale.add(name);
      this.#sizeBytes += sizeBytes;
    }
  }
}
