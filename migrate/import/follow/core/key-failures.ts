/** The keys whose last copy failed or lacks a part, with the reasons. Beyond its limit it only counts them. */

import { type KeyName, memoryBytesOf } from "./key-name.ts";

const MAX_BYTES = 4 * 1024 * 1024;

export class KeyFailures {
  /** Failures that found no room. Only a full pass can show that they are over. */
  unnamedCount = 0;
  readonly #reasons = new Map<KeyName, string>();
  /** The named keys of which the target may still have an older value. */
  readonly stale = new Set<KeyName>();
  #sizeBytes = 0;

  get reasons(): ReadonlyMap<KeyName, string> {
    return this.#reasons;
  }

  /** @param reason undefined after a copy that is complete. */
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
