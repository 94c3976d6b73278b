/**
 * The main thread's liveness data, in shared memory, so that the HTTP thread can read them during a long turn.
 * Only the main thread writes. Times are monotonic ms, which have the same origin in all threads of a process.
 */

import type { BlockingCall } from "../base/files/disk-calls.ts";
import type { DiskRates } from "../meta/reports/disk-load.ts";

export const BEAT_MS = 100;
/**
 * After a stall of the main thread has ended, `busyMs` keeps reporting it for this long.
 * A probe that arrives just after the stall can then still see why the node was silent.
 */
const REMEMBERED_MS = 1000;

const CELLS = {
  isReady: 0,
  isPeering: 1,
  beatMs: 2,
  longTurnMs: 3,
  longTurnEndMs: 4,
  diskCall: 5,
  isConverting: 6,
  isIsolated: 7,
  diskCallSinceMs: 8,
  bestOperations: 9,
  bestBytes: 10,
  isStopping: 11,
} as const;
type Cell = keyof typeof CELLS;
export type Flag = "isReady" | "isPeering" | "isConverting" | "isIsolated" | "isStopping";

const NO_CALL = 0;
const LOG_WRITE = 1;
const OTHER_CALL = 2;

export class VitalSigns {
  readonly memory: SharedArrayBuffer;
  readonly #cells: BigInt64Array;
  /**
   * The same memory, for the cells about the disk. Every turn that writes sets some of them, so they avoid the cost of atomic stores.
   * Their values matter only once they have stayed the same for a long time.
   */
  readonly #plainCells: Float64Array;

  constructor(memory = new SharedArrayBuffer(Object.keys(CELLS).length * BigInt64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#cells = new BigInt64Array(memory);
    this.#plainCells = new Float64Array(memory);
  }

  set(flag: Flag, isSet: boolean): void {
    this.#write(flag, Number(isSet));
  }

  has(flag: Flag): boolean {
    return this.#read(flag) === 1;
  }

  /** The best minute that the node's disk or a peer's has had. */
  get bestDiskRates(): DiskRates {
    const cells = this.#plainCells;
    return {
      operationsPerSecond: cells[CELLS.bestOperations] as number,
      bytesPerSecond: cells[CELLS.bestBytes] as number,
    };
  }

  set bestDiskRates({ operationsPerSecond, bytesPerSecond }: DiskRates) {
    this.#plainCells[CELLS.bestOperations] = operationsPerSecond;
    this.#plainCells[CELLS.bestBytes] = bytesPerSecond;
  }

  /** Records that a call to the disk begins to block the thread. `undefined` records its end. */
  showDiskCall(call: BlockingCall | undefined, nowMs: number): void {
    this.#plainCells[CELLS.diskCallSinceMs] = nowMs;
    this.#plainCells[CELLS.diskCall] = call === undefined ? NO_CALL : call === "logWrite" ? LOG_WRITE : OTHER_CALL;
  }

  /** The liveness probe's fields about the disk call that blocks the thread, if there is one. */
  describeDiskCall(nowMs: number): { readonly diskWaitMs: number; readonly isWritingLog?: true } | undefined {
    const call = this.#plainCells[CELLS.diskCall];
    if (call === NO_CALL) return undefined;
    // No call is older than its turn. That bound also covers a start time that this thread sees too late.
    const waitMs = Math.min(this.turnMs(nowMs), nowMs - (this.#plainCells[CELLS.diskCallSinceMs] as number));
    return { diskWaitMs: Math.max(0, Math.floor(waitMs)), ...(call === LOG_WRITE && { isWritingLog: true }) };
  }

  /** To be called once before the first beat. */
  begin(nowMs: number): void {
    this.#write("beatMs", nowMs);
  }

  /** Call this every BEAT_MS. Any delay beyond that counts as time in which the main thread was blocked. */
  beat(nowMs: number): void {
    const turnMs = this.turnMs(nowMs);
    if (turnMs >= this.busyMs(nowMs)) {
      this.#write("longTurnMs", turnMs);
      this.#write("longTurnEndMs", nowMs);
    }
    this.#write("beatMs", nowMs);
  }

  /** Returns a lower bound on the duration of the current turn. */
  turnMs(nowMs: number): number {
    return Math.max(0, Math.floor(nowMs) - this.#read("beatMs") - BEAT_MS);
  }

  /** Returns how long the main thread has been blocked: in the current turn, or in a longer turn within the last REMEMBERED_MS. */
  busyMs(nowMs: number): number {
    // Read `beatMs` (in `turnMs`) before the last long turn, because the main thread writes them in the opposite order.
    // A long turn that ends during this call then shows in at least one of the two readings.
    const turnMs = this.turnMs(nowMs);
    return nowMs - this.#read("longTurnEndMs") < REMEMBERED_MS ? Math.max(turnMs, this.#read("longTurnMs")) : turnMs;
  }

  #read(cell: Cell): number {
    return Number(Atomics.load(this.#cells, CELLS[cell]));
  }

  #write(cell: Cell, value: number): void {
    Atomics.store(this.#cells, CELLS[cell], BigInt(Math.floor(value)));
  }
}
