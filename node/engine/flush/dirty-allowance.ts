/**
 * Backpressure for background work that changes records. Clients that saturate the disk keep the flusher behind for good,
 * so work that waited for it to catch up would never run. Such work may instead add ALLOWANCE_BYTES between two bounded waits.
 * The waits end at once if nothing can be flushed, as on a full disk, so the work must then stop by itself.
 */

/** The size of the flusher's smallest batch, so each wait flushes at least as much as the work has added. */
const ALLOWANCE_BYTES = 1024 * 1024;

export class DirtyAllowance {
  #spentBytes = 0;

  /** Counts dirty data that the work has added. */
  spend(sizeBytes: number): void {
    this.#spentBytes += sizeBytes;
  }

  /** Returns what the work must wait for before its next step, if anything. See `Flusher.relief`. */
  renew(flusher: { relief(): Promise<void> | undefined }): Promise<void> | undefined {
    if (this.#spentBytes < ALLOWANCE_BYTES) return undefined;
    this.#spentBytes = 0;
    return flusher.relief();
  }
}
