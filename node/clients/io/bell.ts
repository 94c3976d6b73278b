/**
 * A Bell lets one thread wake another. It is a counter in shared memory: the receiver waits for it to change, and a sender
 * increments it (`ring`). All channels of a thread share one Bell, so a single wake-up serves them all.
 * A thread that is already awake is not woken again.
 *
 * Invariant: after the listeners have been called, the event loop runs before they are called again.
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
    // Let the event loop run once before waiting on the counter. Data that arrives meanwhile is then picked up without the cost
    // of a wake-up.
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
