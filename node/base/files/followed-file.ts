/**
 * A value that is read from files again and again while the process runs, so that changing a secret restarts nothing.
 * If the files cannot be read or are wrong, the last good value stays in use, and each new fault is reported once.
 */

import { isDeepStrictEqual } from "node:util";
import { type Clock, every, type Timer } from "../clock.ts";
import { messageOf } from "../errors.ts";
import type { Service } from "../lifecycle.ts";

/** The polling interval. The kubelet already takes a minute to update a mounted Secret, and reading a small file is cheap. */
export const REREAD_MS = 2000;

export interface FollowedFileOptions<T> {
  /** Reads and checks the value; throws if there is no good one. */
  readonly read: () => T;
  readonly onChange: (value: T) => void;
  readonly onFault: (fault: string) => void;
  readonly rereadMs?: number;
}

export class FollowedFile<T> implements Service {
  readonly #options: FollowedFileOptions<T>;
  readonly #clock: Clock;
  #value: T;
  #fault = "";
  #timer: Timer | undefined;

  /** Reads the first value, and throws what `read` throws. */
  constructor(options: FollowedFileOptions<T>, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#value = options.read();
  }

  get value(): T {
    return this.#value;
  }

  async start(): Promise<void> {
    this.#timer = every(this.#clock, this.#options.rereadMs ?? REREAD_MS, () => this.#reread());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
  }

  #reread(): void {
    const { read, onChange, onFault } = this.#options;
    try {
      const value = read();
      this.#fault = "";
      if (isDeepStrictEqual(value, this.#value)) return;
      this.#value = value;
      onChange(value);
    } catch (error) {
      const fault = messageOf(error);
      if (fault !== this.#fault) onFault(fault);
      this.#fault = fault;
    }
  }
}
