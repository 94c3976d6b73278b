/**
 * Describes what a command does to a key, with Redis's key spec flags (redis.io/docs/latest/develop/reference/key-specs).
 * - RO, RW, OW and RM say whether the value is read, changed, overwritten or removed.
 * - `access` means that the command needs ACL read permission.
 *   `update`, `insert` and `delete` mean that it needs write permission.
 */

import type { Argv } from "../../base/argv.ts";

type DataFlag = "access" | "update" | "insert" | "delete";
type KeyFlag = "RO" | "RW" | "OW" | "RM" | "not_key" | "variable_flags" | DataFlag;

export interface KeyAccess<ForWrite extends boolean = boolean> {
  /** The key's flags, as COMMAND INFO shows them. */
  readonly flags: readonly KeyFlag[];
  /** Whether the command returns or copies the key's value, and so needs the ACL read permission (`%R`). */
  readonly needsRead: boolean;
  /** Whether the command changes the key's value, and so needs the ACL write permission (`%W`). */
  readonly needsWrite: boolean;
  /** Whether this kind of access belongs to write commands. A write command's row must declare its keys with such an access. */
  readonly isForWrite: ForWrite;
  /** Returns the actual access for these arguments. Undefined if the access does not depend on them. */
  readonly narrow: ((argv: Argv) => KeyAccess) | undefined;
}

function define<const ForWrite extends boolean>(isForWrite: ForWrite, ...flags: KeyFlag[]): KeyAccess<ForWrite> {
  const needsWrite = flags.some((flag) => flag === "update" || flag === "insert" || flag === "delete");
  return { flags, needsRead: flags.includes("access"), needsWrite, isForWrite, narrow: undefined };
}

export const READ = define(false, "RO", "access");
/** Reads only a length, a type or whether something exists. Any ACL pattern that matches the key allows it. */
export const INSPECT = define(false, "RO");
/** The access of PFCOUNT, which in Redis caches its result in the value. */
export const READ_AND_CACHE = define(false, "RW", "access");
/** A shard channel, which is routed like a key. */
export const CHANNEL = define(false, "not_key");
/** The key access of XREADGROUP. The command changes the consumer group, but Redis's ACL requires only read permission for it. */
export const READ_IN_GROUP = define(true, "RO", "access");
export const CREATE = define(true, "OW", "insert");
export const OVERWRITE = define(true, "OW", "update");
export const REMOVE = define(true, "RM", "delete");
export const INSERT = define(true, "RW", "insert");
export const UPDATE = define(true, "RW", "update");
export const DELETE_FROM = define(true, "RW", "delete");
export const UPDATE_AND_DELETE = define(true, "RW", "update", "delete");
export const READ_AND_INSERT = define(true, "RW", "access", "insert");
export const READ_AND_UPDATE = define(true, "RW", "access", "update");
export const READ_AND_DELETE = define(true, "RW", "access", "delete");

/**
 * Returns the key access for a write command whose ACL requirements depend on its arguments, such as SET with or without GET.
 * @param narrow returns the access that one call needs.
 * @param shown the fixed access that COMMAND INFO reports.
 */
export function byArguments(narrow: (argv: Argv) => KeyAccess, shown = READ_AND_UPDATE): KeyAccess<true> {
  return { ...shown, flags: [...shown.flags, "variable_flags"], narrow };
}
