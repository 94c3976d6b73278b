/**
 * What a command does to a key, in the words of redis.io/docs/latest/develop/reference/key-specs. RO, RW, OW and RM say whether
 * a value is read, changed, overwritten or removed. `access`, `update`, `insert` and `delete` say what becomes of the user's data,
 * and decide which rights an ACL rule must give.
 */

import type { Argv } from "../../base/argv.ts";

type DataFlag = "access" | "update" | "insert" | "delete";
type KeyFlag = "RO" | "RW" | "OW" | "RM" | "not_key" | "variable_flags" | DataFlag;

export interface KeyAccess<ForWrite extends boolean = boolean> {
  /** The key's flags, as COMMAND INFO shows them. */
  readonly flags: readonly KeyFlag[];
  /** The user's data is returned or copied, which needs `%R`. */
  readonly needsRead: boolean;
  /** The user's data is changed, which needs `%W`. */
  readonly needsWrite: boolean;
  /** Whether this access is reserved for write commands. The row of every write must have such an access. */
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
/** XREADGROUP changes the group, but Redis asks only for the right to read. */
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

/** Returns a write access that depends on the command's arguments. @param shown the fixed access that COMMAND INFO reports. */
export function byArguments(narrow: (argv: Argv) => KeyAccess, shown = READ_AND_UPDATE): KeyAccess<true> {
  return { ...shown, flags: [...shown.flags, "variable_flags"], narrow };
}
