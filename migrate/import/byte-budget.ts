/** Lets work begin in its order as long as the memory that all of it may take stays within a limit. */

export class ByteBudget {
  readonly #waiting: { readonly sizeBytes: number; readonly begin: () => void }[] = [];
  #freeBytes: number;

  constructor(limitBytes: number) {
    this.#freeBytes = limitBytes;
  }

  /** @param sizeBytes at most the limit. `work` must not ask for more, or all could wait for each other. */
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
