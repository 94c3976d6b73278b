/**
 * What the data's thread shows the HTTP thread in shared memory, so that it can be read in the middle of a long turn.
 * Only the data's thread writes. Times are monotonic ms, which all threads of a process count from the same moment.
 */

export const BEAT_MS = 100;
/** A long turn explains a node's silence for a moment after its end, too. */
const REMEMBERED_MS = 1000;

const CELLS = {
  isReady: 0,
  isPeering: 1,
  beatMs: 2,
  longTurnMs: 3,
  longTurnEndMs: 4,
  isWritingLog: 5,
  isConverting: 6,
} as const;
type Cell = keyof typeof CELLS;
export type Flag = "isReady" | "isPeering" | "isWritingLog" | "isConverting";

export class VitalSigns {
  readonly memory: SharedArrayBuffer;
  readonly #cells: BigInt64Array;

  constructor(memory = new SharedArrayBuffer(Object.keys(CELLS).length * BigInt64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#cells = new BigInt64Array(memory);
  }

  set(flag: Flag, isSet: boolean): void {
    this.#write(flag, Number(isSet));
  }

  has(flag: Flag): boolean {
    return this.#read(flag) === 1;
  }

  /** To be called once before the first beat. */
  begin(nowMs: number): void {
    this.#write("beatMs", nowMs);
  }

  /** To be called every BEAT_MS. By as much as a beat is late, the thread was busy. */
  beat(nowMs: number): void {
    const turnMs = this.turnMs(nowMs);
    if (turnMs >= this.busyMs(nowMs)) {
      this.#write("longTurnMs", turnMs);
      this.#write("longTurnEndMs", nowMs);
    }
    this.#write("beatMs", nowMs);
  }

  /** How long the present turn has lasted at least. */
  turnMs(nowMs: number): number {
    return Math.max(0, Math.floor(nowMs) - this.#read("beatMs") - BEAT_MS);
  }

  /** The same, or the length of a longer turn that has just ended. */
  busyMs(nowMs: number): number {
    // The cells are read in the opposite order of their writing, so a turn that ends meanwhile is not missed.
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
