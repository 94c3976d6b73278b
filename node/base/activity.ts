/**
 * Records in shared memory which command the main thread is executing. While the main thread is blocked, the HTTP thread can thus
 * report the command that blocks it. Only the table's id and command names are recorded, never arguments.
 *
 * Only the main thread writes. It avoids atomic stores, because every command would pay for two of them.
 * Plain stores are enough, because the value matters only after it has stayed the same for hundreds of milliseconds.
 */

/** The number of distinct command codes. A 20-bit code and a 32-bit table id fit into one double, so a single store writes both. */
const CODE_COUNT = 2 ** 20;
const CALL = 0;
const INNER = 1;

/** The number by which a command's name is stored. It is never 0, which means no command. */
export function activityCodeOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return 1 + ((hash >>> 0) % (CODE_COUNT - 1));
}

export const EXEC_CODE = activityCodeOf("exec");
/** The activity code for a replica that is replaying a log entry. */
export const REPLAY_CODE = activityCodeOf("(replay)");

export interface CurrentActivity {
  readonly table: number;
  readonly callCode: number;
  /** The command that a script, an EXEC or a log entry is executing, or 0 between its commands. */
  readonly innerCode: number;
}

export class Activity {
  readonly memory: SharedArrayBuffer;
  readonly #cells: Float64Array;

  constructor(memory = new SharedArrayBuffer(2 * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#cells = new Float64Array(memory);
  }

  /** Records that the thread is starting the command `code` for `table`. Call `leave` before the thread does any other work. */
  enter(table: number, code: number): void {
    this.#cells[CALL] = table * CODE_COUNT + code;
  }

  leave(): void {
    this.#cells[CALL] = 0;
  }

  /**
   * Records the command that a script, an EXEC or a log entry is starting. Returns the previous code.
   * When the command ends, pass that code to `swapInner` to restore it.
   */
  swapInner(code: number): number {
    const previous = this.#cells[INNER] as number;
    this.#cells[INNER] = code;
    return previous;
  }

  /** Undefined while no command runs. */
  read(): CurrentActivity | undefined {
    const [call = 0, innerCode = 0] = this.#cells;
    return call === 0 ? undefined : { table: Math.floor(call / CODE_COUNT), callCode: call % CODE_COUNT, innerCode };
  }
}
