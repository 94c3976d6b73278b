/** A FIFO semaphore for memory. A task starts once its bytes fit within the limit, together with those of the running tasks. */

export class ByteBudget {
  readonly #waiting: { readonly sizeBytes: number; readonly begin: () => void }[] = [];
  #freeBytes: number;

  constructor(limitBytes: number) {
    this.#freeBytes = limitBytes;
  }

  /**
   * Reserves `sizeBytes`, which must not exceed the limit, while `work` runs.
   * `work` must not call `within`, or tasks could deadlock.
   */
  async within<Result>(sizeBytes: number, work: () => Promise<Result>): Promise<Result> {
    if (this.#waiting.length === 0 && sizeBytes <= this.#freeBytes) this.#freeBytes -= sizeBytes;
    else await new Promise<void>((begin) => this.#waiting.push({ sizeBytes, begin }));
    try {
      return await work();
    } finally {
      this.#freeBytes += sizeBytes;
      for (let next = this.#waiting[0]; next && next.sizeBytes <= this.#freeBytes; next = this.#waiting[0]) {
        this.#waiting.shift();
        this.#freeBytes -= next.sizeBytes;
        next.begin();
      }
    }
  }
}
