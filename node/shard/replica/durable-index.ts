/**
 * Tracks a slot's highest durable index. Each written turn adds a mark, which becomes durable when the log is synced up to its
 * place. If more than MAX_MARKS turns wait for a sync, the newest marks are merged.
 */

import { isBehind, type LogPlace } from "../../binlog/local-record.ts";

const MAX_MARKS = 64;

/** A place in the log, and the slot's last index before it. */
interface Mark {
  segment: number;
  offset: number;
  index: number;
}

export class DurableIndex {
  #index: number;
  #marks: Mark[] = [];

  /** @param index what is durable now. */
  constructor(index: number) {
    this.#index = index;
  }

  /** The log was written up to `place`, and with it the slot up to `index`. */
  written({ segment, offset }: LogPlace, index: number): void {
    if (this.#marks.length < MAX_MARKS) {
      this.#marks.push({ segment, offset, index });
      return;
    }
    // This is the usual case under load, for each slot in each turn, so it allocates nothing.
    const last = this.#marks[MAX_MARKS - 1] as Mark;
    last.segment = segment;
    last.offset = offset;
    last.index = index;
  }

  /** The slot's highest durable index, if the log is durable up to `durable`. */
  at(durable: LogPlace): number {
    let passed = 0;
    while (passed < this.#marks.length && !isBehind(this.#marks[passed] as Mark, durable)) passed++;
    if (passed > 0) {
      this.#index = (this.#marks[passed - 1] as Mark).index;
      this.#marks.splice(0, passed);
    }
    return this.#index;
  }

  /** The slot's log was cut or restarted: nothing after `index` counts. */
  reset(index: number): void {
    this.#index = Math.min(this.#index, index);
    this.#marks = this.#marks.filter((mark) => mark.index <= index);
  }
}
