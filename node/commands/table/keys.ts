/**
 * Which arguments of a command are keys, and what it does to each. Routing, locks, ACL rules and COMMAND all read this. A command
 * may touch only its declared keys and keys with a prefix from `findPrefixes`.
 * Programs such as scripts touch keys only by calling other commands.
 */

import type { Argv } from "../../base/argv.ts";
import { assert, present } from "../../base/assert.ts";
import { readClampedInteger } from "../argument-reader.ts";
import type { KeyAccess } from "./key-access.ts";

/** Keys that are used in the same way: one key specification of COMMAND INFO. */
export interface KeyGroup {
  readonly access: KeyAccess;
  /**
   * The argument index of the first key, with two exceptions.
   * If `search` is "count", this is the index of `numkeys`.
   * If `search` is a keyword, clients look for that word from this index on.
   */
  readonly first: number;
  /** The position of the last key, relative to the first. A negative value counts from the end of the command. */
  readonly last: number;
  readonly step: number;
  /** How clients find the keys. `unknown` means that only the command's own parser can find them. */
  readonly search: "index" | "count" | "unknown" | { readonly keyword: string };
}

interface KeyFinder {
  /** Returns the positions of the keys, or undefined for invalid arguments. The command then gives its own error. */
  readonly find: (argv: Argv) => readonly number[] | undefined;
  /** Returns the prefixes of further keys that the command reads depending on the data, as with SORT's patterns. */
  readonly findPrefixes?: (argv: Argv) => readonly Buffer[];
}

/** Where the keys are: argument positions as in COMMAND INFO (last < 0 counts from the end), or a function. */
export type KeySpec<ForWrite extends boolean = boolean> = {
  /** The groups of keys, in the order of their positions. */
  readonly groups: readonly KeyGroup[];
  /** Whether this is the key spec of a write command. */
  readonly isForWrite: ForWrite;
} & (
  | { readonly kind: "none" }
  | { readonly kind: "range"; readonly first: number; readonly last: number; readonly step: number }
  | ({ readonly kind: "find" } & KeyFinder)
);

export interface KeyUse {
  readonly position: number;
  readonly access: KeyAccess;
}

export const NO_KEYS: KeySpec<false> = { kind: "none", groups: [], isForWrite: false };
/** The key spec of a write that names no key, such as FLUSHALL. As in Redis, key patterns do not restrict it. */
export const WHOLE_TABLE: KeySpec<true> = { kind: "none", groups: [], isForWrite: true };

interface Places {
  readonly first: number;
  /** The position of the last key. A negative value counts from the end. */
  readonly last: number;
  readonly step?: number;
}

export function keyRange<W extends boolean>(access: KeyAccess<W>, { first, last, step = 1 }: Places): KeySpec<W> {
  const group: KeyGroup = { access, first, last: last < 0 ? last : last - first, step, search: "index" };
  return { kind: "range", first, last, step, groups: [group], isForWrite: access.isForWrite };
}

export function oneKey<W extends boolean>(access: KeyAccess<W>, position = 1): KeySpec<W> {
  return keyRange(access, { first: position, last: position });
}

/** Returns a key spec in which all arguments from `first` on are keys. */
export function allKeys<W extends boolean>(access: KeyAccess<W>, first = 1): KeySpec<W> {
  return keyRange(access, { first, last: -1 });
}

/**
 * Returns the key spec for `numkeys key [key …]`, with `numkeys` at `countIndex`.
 * It finds no keys if `numkeys` is below 1 or exceeds the arguments.
 */
export function numberedKeys<W extends boolean>(access: KeyAccess<W>, countIndex: number, step = 1): KeySpec<W> {
  const find = (argv: Argv): readonly number[] | undefined => {
    const count = countIndex < argv.count ? readClampedInteger(argv, countIndex) : undefined;
    if (count === undefined || count < 1 || count * step > argv.count - countIndex - 1) return undefined;
    return Array.from({ length: count }, (_, i) => countIndex + 1 + i * step);
  };
  const group: KeyGroup = { access, first: countIndex, last: 0, step, search: "count" };
  return { kind: "find", find, groups: [group], isForWrite: access.isForWrite };
}

/** Joins the spec of one key with the spec of the keys after it, such as a destination and its sources. */
export function joinKeys(head: KeySpec<true>, rest: KeySpec): KeySpec<true>;
export function joinKeys(head: KeySpec, rest: KeySpec<true>): KeySpec<true>;
export function joinKeys(head: KeySpec, rest: KeySpec): KeySpec<true> {
  assert(head.kind === "range" && head.first === head.last && rest.kind !== "none", "one key is joined with others");
  const { first } = head;
  const groups = [...head.groups, ...rest.groups];
  if (rest.kind === "range") {
    assert(rest.first === first + 1 && rest.step === 1, "joined ranges of keys have no gap");
    return { kind: "range", first, last: rest.last, step: 1, groups, isForWrite: true };
  }
  const find = (argv: Argv): readonly number[] | undefined => {
    const others = rest.find(argv);
    return others && [first, ...others];
  };
  return { kind: "find", find, groups, isForWrite: true };
}

/** Describes one group of a command's keys to `searchedKeys`, as in `KeyGroup`. If `last` is omitted, the group is a single key. */
interface SearchedGroup<W extends boolean> extends Pick<KeyGroup, "first" | "search"> {
  readonly access: KeyAccess<W>;
  readonly last?: number;
}

/** Returns the spec for keys that only the command's own parser can find. The last group's access determines `isForWrite`. */
export function searchedKeys<W extends boolean>(
  finder: KeyFinder,
  groups: readonly [...SearchedGroup<boolean>[], SearchedGroup<W>],
): KeySpec<W> {
  const { isForWrite } = (groups.at(-1) as SearchedGroup<W>).access;
  return { kind: "find", ...finder, groups: groups.map((group) => ({ last: 0, step: 1, ...group })), isForWrite };
}

/** Returns the positions of a command's keys. Returns undefined for invalid arguments: too few, or an MSET key without a value. */
export function findKeyPositions(keys: KeySpec, argv: Argv): readonly number[] | undefined {
  if (keys.kind === "none") return [];
  if (keys.kind === "find") return keys.find(argv);
  const last = keys.last < 0 ? argv.count + keys.last : keys.last;
  const hasPartOfGroup = (last - keys.first + 1) % keys.step !== 0 && keys.last < 0;
  if (last >= argv.count || hasPartOfGroup) return undefined;
  const positions: number[] = [];
  for (let index = keys.first; index <= last; index += keys.step) positions.push(index);
  return positions;
}

/** Returns what the command does to the key at `position`. */
export function accessAt({ groups }: KeySpec, argv: Argv, position: number): KeyAccess {
  const { access } = present(groups.findLast(({ first }) => first <= position) ?? groups[0], "a group of keys");
  return access.narrow?.(argv) ?? access;
}

/** Returns each key's position and access. Returns undefined for invalid arguments, with which the command touches no key. */
export function keyUses({ keys }: { readonly keys: KeySpec }, argv: Argv): readonly KeyUse[] | undefined {
  return findKeyPositions(keys, argv)?.map((position) => ({ position, access: accessAt(keys, argv, position) }));
}
