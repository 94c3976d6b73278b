/**
 * A counter in shared memory on which one thread sleeps until another has something for it. All channels of a thread share its
 * bell, so one wake-up reads them all, and a thread that is awake is not woken again.
 *
 * Invariant: the event loop runs between two rounds of the listeners.
 */

export class Bell {
  /** The counter in shared memory. Other threads wake this thread by calling `ring(counter)`. */
  readonly counter: Int32Array;
  readonly #listeners = new Set<() => void>();
  /** The counter's value before the listeners were last called. */
  #seenCount = 0;
  #isListening = false;

  constructor(counter: Int32Array = new Int32Array(new SharedArrayBuffer(4))) {
    this.counter = counter;
  }

  /** Calls `listener` soon, and after each ring. This does not keep the event loop alive. */
  listen(listener: () => void): void {
    this.#listeners.add(listener);
    if (this.#isListening) ring(this.counter);
    else this.#poll();
  }

  forget(listener: () => void): void {
    this.#listeners.delete(listener);
    // Ring to end the pending `waitAsync`, which would otherwise keep this object alive forever.
    ring(this.counter);
  }

  readonly #poll = (): void => {
    this.#isListening = this.#listeners.size > 0;
    if (!this.#isListening) return;
    this.#seenCount = Atomics.load(this.counter, 0);
    for (const listener of this.#listeners) listener();
    // Go to sleep only after the event loop has run. Data that arrives before then needs no wake-up.
    setImmediate(this.#wait);
  };

  readonly #wait = (): void => {
    const result = Atomics.waitAsync(this.counter, 0, this.#seenCount);
    if (result.async) void result.value.then(this.#poll);
    else this.#poll();
  };
}

export function ring(counter: Int32Array): void {
  Atomics.add(counter, 0, 1);
  Atomics.notify(counter, 0);
}
