/** What a call needs to know of its command, worked out once: flags as booleans, and where the keys are. */

import type { Argv } from "../base/argv.ts";
import { present } from "../base/assert.ts";
import type { DataCommand } from "../commands/command.ts";
import { findKeyPositions } from "../commands/key-positions.ts";
import { dataCommands } from "../commands/registry.ts";
import { MAX_USER_KEY_BYTES } from "../engine/key-codec.ts";
import { slotOf } from "../meta/slot.ts";
import { ERRORS } from "../resp/error-texts.ts";

/** Answers of `slotOfKeys` beside slots. */
export const NO_KEYS = -1;
export const SEVERAL_SLOTS = -2;
/** The arguments make no sense: the command gives its own error, on any slot. */
export const UNCLEAR_KEYS = -3;
/** A key is longer than a record's can be: refused before anything runs. */
export const LONG_KEY = -4;

/** Redis does not call these fast because they may free a large value. Here that is done in the background. */
const QUICK_HERE: ReadonlySet<string> = new Set(["set", "setex", "psetex", "del"]);

const PATTERN_LEAVES_SLOT =
  "CROSSSLOT BY and GET patterns of SORT may name keys of other slots: put the sorted key's hash tag before the '*', as in SORT {user}:ids BY {user}:rank:*, or use a table of one slot";
const NO_PREFIXES: readonly Buffer[] = [];

export class CommandShape {
  readonly command: DataCommand;
  readonly isWrite: boolean;
  readonly isBlocking: boolean;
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
    this.isQuick = flags.includes("fast") || QUICK_HERE.has(name);
    this.isWalk = command.fanOut?.over === "leaders" && command.fanOut.join === "keyRange";
    this.#onlyKey = keys.kind === "range" && keys.first === keys.last ? keys.first : 0;
  }

  /** The slot of all keys in a table of `slotCount` slots, or one of the answers above. */
  slotOfKeys(argv: Argv, slotCount: number): number {
    const key = this.#onlyKey;
    if (key === 0) return this.#slotOfMany(argv, slotCount);
    if (argv.lengthOf(key) > MAX_USER_KEY_BYTES) return LONG_KEY;
    return slotCount === 1 ? 0 : slotOf(argv.buf, argv.start(key), argv.end(key), slotCount);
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
    const { keys } = this.command;
    return (keys.kind === "find" && keys.findPrefixes?.(argv)) || NO_PREFIXES;
  }

  /** The error for a command that cannot run in one slot. */
  crossSlotText(argv: Argv, slotCount: number): string {
    const isByPattern = this.keyPrefixes(argv).length > 0 && this.#slotOfArguments(argv, slotCount) >= 0;
    return isByPattern ? PATTERN_LEAVES_SLOT : ERRORS.crossSlot;
  }

  #slotOfMany(argv: Argv, slotCount: number): number {
    const slot = this.#slotOfArguments(argv, slotCount);
    if (slot < 0 || slotCount === 1) return slot;
    for (const prefix of this.keyPrefixes(argv)) {
      if (!hasHashTag(prefix) || slotOf(prefix, 0, prefix.length, slotCount) !== slot) return SEVERAL_SLOTS;
    }
    return slot;
  }

  #slotOfArguments(argv: Argv, slotCount: number): number {
    const positions = this.keyPositions(argv);
    if (positions === undefined) return UNCLEAR_KEYS;
    let found = NO_KEYS;
    for (const index of positions) if (argv.lengthOf(index) > MAX_USER_KEY_BYTES) return LONG_KEY;
    for (const index of positions) {
      const slot = slotOf(argv.buf, argv.start(index), argv.end(index), slotCount);
      if (found === NO_KEYS) found = slot;
      else if (slot !== found) return SEVERAL_SLOTS;
    }
    return found;
  }
}

/** Whether a whole hash tag stands in the bytes. Then every key that begins with them has that tag. */
function hasHashTag(prefix: Buffer): boolean {
  const open = prefix.indexOf("{");
  return open >= 0 && prefix.indexOf("}", open) > open + 1;
}

/** The shape of a data command that the node calls for itself. */
export function shapeNamed(name: string): CommandShape {
  const command = dataCommands.find((one) => one.name === name);
  return new CommandShape(present(command, `the command ${name}`));
}
