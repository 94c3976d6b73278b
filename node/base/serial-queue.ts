/** Runs asynchronous jobs one at a time, in the order of their arrival. Its owner limits how many may wait. */

const ignore = (): void => {};

export class SerialQueue {
  #last: Promise<void> = Promise.resolve();

  /** Starts `job` in a later microtask, when all earlier jobs have settled. A failure goes only to the job's own caller. */
  run<Result>(job: () => Result | Promise<Result>): Promise<Result> {
    const result = this.#last.then(job);
    this.#last = result.then(ignore, ignore);
    return result;
  }

  /** Resolves when the jobs that were queued so far have settled. Never rejects. */
  settled(): Promise<void> {
    return this.#last;
  }
}
