/**
 * Stops a follower's replay at a chosen index, so that its data can be read at exactly that index.
 * The follower keeps appending and acknowledging entries meanwhile. The pause ends early if the replica must apply its whole log.
 */

export class ReplayPause {
  /** No entry above this index is started. An entry that is being replayed in steps is finished. */
  limit = 0;
  isEnded = false;
  #change = Promise.withResolvers<void>();

  /** Resolves when the limit moves or the pause ends. */
  get changed(): Promise<void> {
    return this.#change.promise;
  }

  allowUpTo(index: number): void {
    if (this.isEnded) return;
    this.limit = index;
    this.#change.resolve();
    this.#change = Promise.withResolvers<void>();
  }

  end(): void {
    this.allowUpTo(Number.POSITIVE_INFINITY);
    this.isEnded = true;
  }
}
