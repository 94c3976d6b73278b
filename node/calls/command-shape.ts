/** What a call needs to know of its command, worked out once: flags as booleans, and where the keys are. */

import type { Argv } from "../base/argv.ts";
import { present } from "../base/assert.ts";
import { dataCommands } from "../commands/registry.ts";
import type { DataCommand } from "../commands/table/command.ts";
import { findKeyPositions } from "../commands/table/key-positions.ts";
import { findKeyPrefixes, slotOfKey, slotOfKeys } from "../commands/table/key-slots.ts";

/** Redis does not call these fast because they may free a large value. Here that is done in the background. */
const QUICK_HERE: ReadonlySet<string> = new Set(["set", "setex", "psetex", "del"]);

export class CommandShape {
  readonly command: DataCommand;
  readonly isWrite: boolean;
  readonly isBlocking: boolean;
  /** It calls other commands, whose keys may be any. */
  readonly isProgram: boolean;
  /** Its work does not grow with the size of a collection. */
  readonly isQuick: boolean;
  /** It reads all keys of the table in steps, which a task does even where the table has one slot. */
  readonly isWalk: boolean;
  /** Position of the only key; 0 where there is none or more than one. */
  readonly #onlyKey: number;

  constructor(command: DataCommand) {
    const { flags, keys, name } = command;
    this.command = command;
    this.isWrite = flags.includes("write");
    this.isBlocking = flags.includes("blocking");
    this.isProgram = command.program !== undefined;
    this.isQuick = flags.includes("fast") || QUICK_HERE.has(name);
    this.isWalk = command.fanOut?.over === "leaders" && command.fanOut.join === "keyRange";
    this.#onlyKey = keys.kind === "range" && keys.first === keys.last ? keys.first : 0;
  }

  get hasOneKey(): boolean {
    return this.#onlyKey !== 0;
  }

  /** The slot of all keys in a table of `slotCount` slots, or another answer of commands/table/key-slots.ts. */
  slotOfKeys(argv: Argv, slotCount: number): number {
    const key = this.#onlyKey;
    return key === 0 ? slotOfKeys(this.command.keys, argv, slotCount) : slotOfKey(argv, key, slotCount);
  }

  /** Whether the command may wait for data with these arguments. XREAD does so only with BLOCK. */
  mayBlock(argv: Argv): boolean {
    return this.isBlocking && (this.command.reading?.asksToWait(argv) ?? true);
  }

  /** Positions of the keys; undefined where the arguments make no sense. */
  keyPositions(argv: Argv): readonly number[] | undefined {
    return findKeyPositions(this.command.keys, argv);
  }

  /** How the names begin of the keys that it reads beside those in its arguments. */
  keyPrefixes(argv: Argv): readonly Buffer[] {
    return findKeyPrefixes(this.command.keys, argv);
  }
}

/** The shape of a data command that the node calls for itself. */
export function shapeNamed(name: string): CommandShape {
  const command = dataCommands.find((one) => one.name === name);
  return new CommandShape(present(command, `the command ${name}`));
}
