/**
 * The command that the main thread is executing, in shared memory, so that the HTTP thread can name it while the node is blocked.
 * It holds a table's id and command names, never arguments.
 *
 * Only the main thread writes. The stores are not atomic, because each command pays for two of them. A reader needs the value
 * only after it has stood still for hundreds of milliseconds.
 */

/** A code has 20 bits and a table's id 32, so both fit into one double. */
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

  /** `leave` must follow before the thread does anything else. */
  enter(table: number, code: number): void {
    this.#cells[CALL] = table * CODE_COUNT + code;
  }

  leave(): void {
    this.#cells[CALL] = 0;
  }

  /** Names a command inside the call. Returns the previous code, which the caller must restore in the same way. */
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
