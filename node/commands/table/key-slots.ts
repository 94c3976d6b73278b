/** Finds the slot of a command's keys, and detects commands whose keys are in several slots. */

import type { Argv } from "../../base/argv.ts";
import { MAX_USER_KEY_BYTES } from "../../engine/format/key-codec.ts";
import { type SlotLayout, slotOf, slotOfPrefix } from "../../meta/slot.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { DataCommand } from "./command.ts";
import type { KeySpec } from "./keys.ts";
import { findKeyPositions } from "./keys.ts";

/** The negative constants here are special results of `slotOfKeys` and `slotOfCommand`. */
export const NO_KEYS = -1;
export const SEVERAL_SLOTS = -2;
/** The keys cannot be found because the arguments are invalid. The command can run on any slot, and gives its own error. */
export const UNCLEAR_KEYS = -3;
/** A key is longer than MAX_USER_KEY_BYTES. The command is refused before it runs. */
export const LONG_KEY = -4;

/** The command has no keys and covers the whole table. Only `slotOfCommand` returns this. */
export const ALL_SLOTS = -5;

const NO_PREFIXES: readonly Buffer[] = [];

/** Returns the slot that holds all keys of a command, or NO_KEYS, SEVERAL_SLOTS, UNCLEAR_KEYS or LONG_KEY. */
export function slotOfKeys(keys: KeySpec, argv: Argv, layout: SlotLayout): number {
  if (keys.kind === "range" && keys.first === keys.last) return slotOfKey(argv, keys.first, layout);
  const slot = slotOfArguments(keys, argv, layout);
  if (slot < 0 || layout.slots === 1) return slot;
  for (const prefix of findKeyPrefixes(keys, argv)) {
    if (slotOfPrefix(layout, prefix) !== slot) return SEVERAL_SLOTS;
  }
  return slot;
}

/** Returns the slot of argument `index`, or LONG_KEY. */
export function slotOfKey(argv: Argv, index: number, layout: SlotLayout): number {
  if (argv.lengthOf(index) > MAX_USER_KEY_BYTES) return LONG_KEY;
  return layout.slots === 1 ? 0 : slotOfArgument(argv, index, layout);
}

/** Returns the prefixes of keys that a command reads without naming them, as with SORT's BY and GET patterns. */
export function findKeyPrefixes(keys: KeySpec, argv: Argv): readonly Buffer[] {
  return (keys.kind === "find" && keys.findPrefixes?.(argv)) || NO_PREFIXES;
}

/** Returns the command's keys as views into its argument buffer. */
export function findKeys(keys: KeySpec, argv: Argv): Buffer[] {
  return findKeyPositions(keys, argv)?.map((index) => argv.view(index)) ?? [];
}

/** The properties of a table that determine which keys one transaction can use. */
export interface TableReach extends SlotLayout {
  /** Whether the table's replicas keep an ordered index of their keys. A replica may still be building it. */
  readonly hasOrderedKeys: boolean;
  /** Whether one node leads all slots of the table, so that a transaction may use keys of any slot. */
  readonly isTogether: boolean;
}

/** Like `slotOfKeys`, but returns ALL_SLOTS for a command over the whole table. */
export function slotOfCommand({ keys, fanOut }: DataCommand, argv: Argv, layout: SlotLayout): number {
  const slot = slotOfKeys(keys, argv, layout);
  return slot === NO_KEYS && fanOut !== undefined ? ALL_SLOTS : slot;
}

/**
 * Whether a transaction may add a command for `slot`. If not, the client gets CROSSSLOT.
 * @param home the slot of the transaction's keys so far, or NO_KEYS.
 * @param slot the command's result of `slotOfCommand`.
 */
export function mayRunTogether(reach: TableReach, home: number, slot: number): boolean {
  if (reach.isTogether || reach.slots === 1) return true;
  if (slot === SEVERAL_SLOTS || slot === ALL_SLOTS) return false;
  return slot < 0 || home < 0 || slot === home;
}

/**
 * Returns the slot of the key in argument `index`. Keys of the internal database must be in slot 0.
 * Only a Range table needs a special case for that. In other tables, these keys have a hash tag that maps to slot 0.
 */
function slotOfArgument(argv: Argv, index: number, layout: SlotLayout): number {
  if (layout.ranges !== undefined && argv.database === INTERNAL_DATABASE) return 0;
  return slotOf(argv.buf, argv.start(index), argv.end(index), layout);
}

function slotOfArguments(keys: KeySpec, argv: Argv, layout: SlotLayout): number {
  const positions = findKeyPositions(keys, argv);
  if (positions === undefined) return UNCLEAR_KEYS;
  let found = NO_KEYS;
  for (const index of positions) if (argv.lengthOf(index) > MAX_USER_KEY_BYTES) return LONG_KEY;
  for (const index of positions) {
    const slot = slotOfArgument(argv, index, layout);
    if (found === NO_KEYS) found = slot;
    else if (slot !== found) return SEVERAL_SLOTS;
  }
  return found;
}
