/**
 * A link's queue of bulk messages. Each table has a FIFO queue of its own, and the tables take turns frame by frame (deficit
 * round robin). So a quiet table waits for one round, however much a busy table has queued, and however large its entries are.
 *
 * Invariants
 * 1. The messages of one table keep their order.
 * 2. Tables that have messages waiting get bytes in proportion to their weights.
 * 3. At most MAX_SPLIT_MESSAGES messages are partly written, and at most one of them is huge. The receiver holds their parts.
 */

import { assert } from "../base/assert.ts";
import { DEFAULT_WEIGHT } from "../meta/tables/table-priority.ts";
import type { FrameWriter } from "../wire/frame.ts";
import { type PiecedMessage, PieceQueue } from "./piece-queue.ts";

/** Half of what a receiver allows (wire/frame.ts). */
const MAX_SPLIT_MESSAGES = 32;
/** A message above this size is huge. */
const HUGE_BYTES = 4 * 1024 * 1024;

/** A table, and the weight of its priority. */
export interface BulkShare {
  readonly table: number;
  readonly weight: number;
}

/** The share of the bulk messages that belong to no table. */
export const NO_TABLE: BulkShare = { table: -1, weight: DEFAULT_WEIGHT };

interface Flow {
  readonly share: BulkShare;
  readonly queue: PieceQueue;
  /** The bytes that the table may still write in its turn. A frame may overdraw them, and later turns then repay that. */
  creditBytes: number;
  /** The kind of the table's partly written message. */
  split: "none" | "plain" | "huge";
}

export class BulkQueue {
  /** The queued bytes, including one frame header per message. */
  sizeBytes = 0;
  readonly #flows = new Map<number, Flow>();
  /** The tables in the order of their turns. A table with an empty queue stays until it has repaid its credit. */
  #turns: Flow[] = [];
  #splitCount = 0;
  #hasHugeSplit = false;

  sizeBytesOf(table: number): number {
    return this.#flows.get(table)?.queue.sizeBytes ?? 0;
  }

  push(share: BulkShare, message: PiecedMessage): void {
    let flow = this.#flows.get(share.table);
    if (flow === undefined) {
      flow = { share, queue: new PieceQueue(), creditBytes: 1, split: "none" };
      this.#flows.set(share.table, flow);
      this.#turns.push(flow);
    }
    const beforeBytes = flow.queue.sizeBytes;
    flow.queue.push(message);
    this.sizeBytes += flow.queue.sizeBytes - beforeBytes;
  }

  /** Whether a message may be written, which requires that all small messages before it have been written. */
  isReady(smallBytesWritten: number): boolean {
    return this.sizeBytes > 0 && this.#turns.some((flow) => this.#mayWrite(flow, smallBytesWritten));
  }

  /** Moves the next frames into `out`. Stops once `out` holds `partBytes`, or no message `isReady`. */
  takeFrames(out: FrameWriter, smallBytesWritten: number, partBytes: number): void {
    const turns = this.#turns;
    for (let idleCount = 0; out.length < partBytes && idleCount < turns.length;) {
      const flow = turns[0] as Flow;
      const mayWrite = this.#mayWrite(flow, smallBytesWritten);
      idleCount = mayWrite ? 0 : idleCount + 1;
      if (mayWrite && flow.creditBytes > 0) this.#takeFrame(flow, out, partBytes);
      else if (this.#endTurn(partBytes) === "left") idleCount = 0;
    }
    if (this.sizeBytes === 0) this.clear();
  }

  clear(): void {
    this.#flows.clear();
    this.#turns = [];
    this.sizeBytes = 0;
  }

  #mayWrite({ queue, split }: Flow, smallBytesWritten: number): boolean {
    if (split !== "none") return true;
    if (!queue.isReady(smallBytesWritten) || this.#splitCount >= MAX_SPLIT_MESSAGES) return false;
    return !this.#hasHugeSplit || queue.firstBytes <= HUGE_BYTES;
  }

  #takeFrame(flow: Flow, out: FrameWriter, partBytes: number): void {
    const { queue, split } = flow;
    const { sizeBytes, firstBytes } = queue;
    const isComplete = queue.takeFrame(out, partBytes);
    this.sizeBytes -= sizeBytes - queue.sizeBytes;
    flow.creditBytes -= sizeBytes - queue.sizeBytes;
    if (isComplete === (split === "none")) return;
    flow.split = isComplete ? "none" : firstBytes > HUGE_BYTES ? "huge" : "plain";
    this.#splitCount += isComplete ? -1 : 1;
    assert(this.#splitCount <= MAX_SPLIT_MESSAGES, "few messages are partly written");
    assert(flow.split !== "huge" || !this.#hasHugeSplit, "at most one huge message is partly written");
    if (split === "huge" || flow.split === "huge") this.#hasHugeSplit = !isComplete;
    // End the turn after a huge message, or the table's next one would shut out those of the other tables again.
    if (split === "huge") flow.creditBytes = Math.min(0, flow.creditBytes);
  }

  /** Moves the first table to the end, with the credit for its next turn. A table of normal priority gets one part. */
  #endTurn(partBytes: number): "left" | "stays" {
    const flow = this.#turns.shift() as Flow;
    if (flow.queue.sizeBytes === 0 && flow.creditBytes > 0) {
      this.#flows.delete(flow.share.table);
      return "left";
    }
    flow.creditBytes = Math.min(0, flow.creditBytes) + (partBytes * flow.share.weight) / DEFAULT_WEIGHT;
    this.#turns.push(flow);
    return "stays";
  }
}
