/** Lets one piece of work at a time replay a slot's log or replace its data. */

export class ReplayLock {
  /** Resolves when the work has ended, well or not. Undefined while there is none. */
  held: Promise<void> | undefined;

  /** Only the caller is told of the work's failure. */
  hold(work: Promise<void>): Promise<void> {
    const ended = work.finally(() => {
      this.held = undefined;
    });
    this.held = ended.catch(() => undefined);
    return ended;
  }
}
