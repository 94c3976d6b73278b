/** Which slots the keys of a command lie in. */

import type { Argv } from "../../base/argv.ts";
import { MAX_USER_KEY_BYTES } from "../../engine/format/key-codec.ts";
import { type SlotLayout, slotOf, slotOfPrefix } from "../../meta/slot.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { DataCommand } from "./command.ts";
import type { KeySpec } from "./keys.ts";
import { findKeyPositions } from "./keys.ts";

/** Answers of `slotOfKeys` beside slots. */
export const NO_KEYS = -1;
export const SEVERAL_SLOTS = -2;
/** The arguments make no sense: the command gives its own error, on any slot. */
export const UNCLEAR_KEYS = -3;
/** A key is longer than a record's can be: refused before anything runs. */
export const LONG_KEY = -4;

/** Only of `slotOfCommand`: it has no keys, and goes over the whole table. */
export const ALL_SLOTS = -5;

const NO_PREFIXES: readonly Buffer[] = [];

/** The slot of all keys, or one of the answers above. */
export function slotOfKeys(keys: KeySpec, argv: Argv, layout: SlotLayout): number {
  if (keys.kind === "range" && keys.first === keys.last) return slotOfKey(argv, keys.first, layout);
  const slot = slotOfArguments(keys, argv, layout);
  if (slot < 0 || layout.slots === 1) return slot;
  for (const prefix of findKeyPrefixes(keys, argv)) {
    if (slotOfPrefix(layout, prefix) !== slot) return SEVERAL_SLOTS;
  }
  return slot;
}

/** The slot of argument `index`, or LONG_KEY. */
export function slotOfKey(argv: Argv, index: number, layout: SlotLayout): number {
  if (argv.lengthOf(index) > MAX_USER_KEY_BYTES) return LONG_KEY;
  return layout.slots === 1 ? 0 : slotOfArgument(argv, index, layout);
}

/** How the names begin of the keys that a command reads beside those in its arguments. */
export function findKeyPrefixes(keys: KeySpec, argv: Argv): readonly Buffer[] {
  return (keys.kind === "find" && keys.findPrefixes?.(argv)) || NO_PREFIXES;
}

/** The keys in the arguments, which share their memory. */
export function findKeys(keys: KeySpec, argv: Argv): Buffer[] {
  return findKeyPositions(keys, argv)?.map((index) => argv.view(index)) ?? [];
}

/** A table, as far as its transactions depend on it. */
export interface TableReach extends SlotLayout {
  /** Whether its replicas are to keep an ordered index of their keys. A replica may still be building it. */
  readonly hasOrderedKeys: boolean;
  /** Whether its slots lead together, so that one transaction may have keys of all of them. */
  readonly isTogether: boolean;
}

/** As `slotOfKeys`, and ALL_SLOTS for a command over the whole table. */
export function slotOfCommand({ keys, fanOut }: DataCommand, argv: Argv, layout: SlotLayout): number {
  const slot = slotOfKeys(keys, argv, layout);
  return slot === NO_KEYS && fanOut !== undefined ? ALL_SLOTS : slot;
}

/**
 * Whether one transaction may have the keys of `slot`, an answer of `slotOfCommand`, beside those that it has in the slot
 * `home`, or NO_KEYS while it has none. Otherwise its client gets CROSSSLOT.
 */
export function mayRunTogether(reach: TableReach, home: number, slot: number): boolean {
  if (reach.isTogether || reach.slots === 1) return true;
  if (slot === SEVERAL_SLOTS || slot === ALL_SLOTS) return false;
  return slot < 0 || home < 0 || slot === home;
}

/** The keys of the internal database lie in slot 0. Where keys are hashed, their hash tag sees to that. */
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
