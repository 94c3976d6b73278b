/**
 * Tracks a slot's highest durable index. After each turn, it records the slot's last index and the binlog's file position in a
 * `Mark`. That index is durable once the binlog is synced up to that position.
 * If more than MAX_MARKS turns wait for a sync, the newest marks are merged.
 */

import { isBehind, type LogPlace } from "../../binlog/local-record.ts";

const MAX_MARKS = 64;

/** Once the binlog is synced up to `segment` and `offset`, the slot's entries are durable up to `index`. */
interface Mark {
  segment: number;
  offset: number;
  index: number;
}

export class DurableIndex {
  #index: number;
  #marks: Mark[] = [];

  /** @param index the slot's highest log index that is already durable. */
  constructor(index: number) {
    this.#index = index;
  }

  /**
   * Records that the binlog is written, but perhaps not synced, up to the given place.
   * That covers the slot's entries up to `index`.
   */
  written({ segment, offset }: LogPlace, index: number): void {
    if (this.#marks.length < MAX_MARKS) {
      this.#marks.push({ segment, offset, index });
      return;
    }
    // The list is full, so overwrite its last mark in place.
    // Under load this runs for each slot in each turn, and must not allocate.
    const last = this.#marks[MAX_MARKS - 1] as Mark;
    last.segment = segment;
    last.offset = offset;
    last.index = index;
  }

  /** Returns the slot's highest durable index, given that the node's binlog is synced up to the file position `durable`. */
  at(durable: LogPlace): number {
    let passed = 0;
    while (passed < this.#marks.length && !isBehind(this.#marks[passed] as Mark, durable)) passed++;
    if (passed > 0) {
      this.#index = (this.#marks[passed - 1] as Mark).index;
      this.#marks.splice(0, passed);
    }
    return this.#index;
  }

  /** Stops treating entries after `index` as durable. Call it when the slot's log is truncated or restarted at `index`. */
  reset(index: number): void {
    this.#index = Math.min(this.#index, index);
    this.#marks = this.#marks.filter((mark) => mark.index <= index);
  }
}
