/**
 * The main thread's liveness data, in shared memory, so that the HTTP thread can read them during a long turn.
 * Only the main thread writes. Times are monotonic ms, which have the same origin in all threads of a process.
 */

export const BEAT_MS = 100;
/** How long a long turn is still reported after its end, because it still explains the node's recent silence. */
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

  /** Returns `turnMs`, or the duration of a longer turn that ended within REMEMBERED_MS. */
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
