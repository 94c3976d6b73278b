/**
 * Compares a sample of the used stubs with the database. A slot whose stub differs loses all its stubs.
 * The command does not wait for the comparison, so this limits the harm of a bug, and does not prevent it.
 */

import type { SlotSpace } from "../slot-space.ts";
import type { Stub } from "./slot-stubs.ts";
import type { Stubs } from "./stubs.ts";

/** On a congested disk, further comparisons are skipped. */
const MAX_PENDING = 4;

export interface StubCheckDeps {
  readonly stubs: Stubs;
  /** Reads a whole record on the thread pool, without caching it. */
  readonly fetch: (space: SlotSpace, databaseKey: Buffer) => Promise<Buffer | undefined>;
  readonly onMismatch?: ((space: SlotSpace) => void) | undefined;
}

export class StubCheck {
  mismatchCount = 0;
  /** One used stub in this many is compared. */
  checkEvery = 1000;
  readonly #deps: StubCheckDeps;
  #pendingCount = 0;

  constructor(deps: StubCheckDeps) {
    this.#deps = deps;
  }

  /** Whether the stub that was used last should be compared. */
  get isDue(): boolean {
    return this.#deps.stubs.useCount % this.checkEvery === 0 && this.#pendingCount < MAX_PENDING;
  }

  /** Compares the stub of a key that is not cached at this moment. */
  async compare(space: SlotSpace, databaseKey: Buffer, stub: Stub): Promise<void> {
    const { stubs, settleCount, frozen } = space;
    let stored: Buffer | undefined;
    this.#pendingCount++;
    try {
      stored = await this.#deps.fetch(space, databaseKey);
    } catch {
      // The store reports a failed read itself.
      return;
    } finally {
      this.#pendingCount--;
    }
    if (isStubOf(stub, stored)) return;
    // A difference proves nothing if a newer value may have reached the database. A flush that was already frozen has none.
    const isFlushed = space.settleCount !== settleCount || (space.frozen !== undefined && space.frozen !== frozen);
    if (isFlushed || space.isInDoubt || space.stubs !== stubs) return;
    this.mismatchCount++;
    this.#deps.stubs.distrust(space);
    this.#deps.onMismatch?.(space);
  }
}

/** Whether the stub describes the whole record `stored`. */
function isStubOf({ value, sizeBytes }: Stub, stored: Buffer | undefined): boolean {
  return stored?.length === sizeBytes && value.equals(stored.subarray(0, value.length));
}
