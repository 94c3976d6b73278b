/**
 * The ACL categories of commands, as Redis has them. Most follow from a command's group and flags, and its row adds the rest.
 * Source: ACL CAT and COMMAND INFO of redis-server 7.0.15, with which a test compares them.
 */

import { CATEGORIES } from "../../meta/acl/categories.ts";
import type { CommandFlag, CommandGroup } from "./flags.ts";

export type Category = (typeof CATEGORIES)[number];

const OF_GROUP: Readonly<Record<CommandGroup, Category | undefined>> = {
  string: "string",
  generic: "keyspace",
  hash: "hash",
  list: "list",
  set: "set",
  "sorted-set": "sortedset",
  bitmap: "bitmap",
  hyperloglog: "hyperloglog",
  geo: "geo",
  stream: "stream",
  json: "json",
  bf: "bloom",
  connection: "connection",
  transactions: "transaction",
  scripting: "scripting",
  pubsub: undefined,
  server: undefined,
  cluster: undefined,
};

interface Classified {
  readonly group: CommandGroup;
  readonly flags: readonly CommandFlag[];
  /**
   * The extra ACL categories that the command's row lists.
   * If one of them is a data type, such as `list`, the command does not get its group's default category (`keyspace`).
   */
  readonly added: readonly Category[];
}

const DATA_TYPES: readonly Category[] = ["set", "sortedset", "list", "hash", "string"];

/** Returns a command's ACL categories, in the order of `CATEGORIES`. */
export function findCategories({ group, flags, added }: Classified): readonly Category[] {
  const isAdmin = flags.includes("admin") || added.includes("admin");
  const has: Partial<Record<Category, boolean>> = {
    // Commands such as EVAL get neither `read` nor `write`, because only the commands that the script calls determine that.
    read: flags.includes("readonly") && group !== "scripting",
    write: flags.includes("write") && !(group === "scripting" && flags.includes("movablekeys")),
    admin: isAdmin,
    dangerous: isAdmin,
    pubsub: flags.includes("pubsub"),
    blocking: flags.includes("blocking"),
    fast: flags.includes("fast"),
    slow: !flags.includes("fast"),
  };
  const ofGroup = added.some((category) => DATA_TYPES.includes(category)) ? undefined : OF_GROUP[group];
  return CATEGORIES.filter((category) => has[category] === true || ofGroup === category || added.includes(category));
}
