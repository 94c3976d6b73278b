/**
 * The ACL categories of commands, as Redis 7.0 has them: most follow from a command's group and flags, the rest is listed.
 * Source: ACL CAT and COMMAND INFO of redis-server 7.0.15, with which a test compares them.
 */

import type { Command } from "../../commands/table/command.ts";

/** All of them, in the order of ACL CAT. */
export const CATEGORIES = [
  "keyspace",
  "read",
  "write",
  "set",
  "sortedset",
  "list",
  "hash",
  "string",
  "bitmap",
  "hyperloglog",
  "geo",
  "stream",
  "pubsub",
  "admin",
  "fast",
  "slow",
  "blocking",
  "dangerous",
  "connection",
  "transaction",
  "scripting",
] as const;

export type Category = (typeof CATEGORIES)[number];

const OF_GROUP: Readonly<Record<Command["group"], Category | undefined>> = {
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
  connection: "connection",
  transactions: "transaction",
  scripting: "scripting",
  pubsub: undefined,
  server: undefined,
  cluster: undefined,
};

/** They are of the group `generic`, but in the categories of the types that they sort. */
const SORTS = ["sort", "sort_ro"];

/** What does not follow from group and flags. Here some commands of Redis's administrators are open to a table's users. */
const LISTED: Readonly<Partial<Record<Category, readonly string[]>>> = {
  keyspace: ["dbsize", "flushdb", "flushall", "swapdb"],
  dangerous: [
    "flushdb",
    "flushall",
    "keys",
    "restore",
    "info",
    "swapdb",
    ...SORTS,
    "scanx",
    "pkscanrange",
    "pkrscanrange",
    ...["begin", "report", "end", "abort"].map((name) => `pkrestore|${name}`),
  ],
  list: SORTS,
  set: SORTS,
  sortedset: SORTS,
  connection: ["wait", "command", "readonly", "readwrite", "asking"],
  admin: [
    ...["list", "kill", "unblock", "pause", "unpause", "no-evict"].map((name) => `client|${name}`),
    ...["get", "len", "reset"].map((name) => `slowlog|${name}`),
    ...["latest", "history", "graph", "histogram", "reset", "doctor"].map((name) => `latency|${name}`),
    ...["list", "users", "getuser", "setuser", "deluser", "dryrun", "log", "load", "save"].map((name) => `acl|${name}`),
    ...["addslots", "addslotsrange", "bumpepoch", "delslots", "delslotsrange", "failover", "flushslots", "forget"].map(
      (name) => `cluster|${name}`,
    ),
    ...["meet", "replicate", "reset", "saveconfig", "set-config-epoch", "setslot", "replicas", "slaves"].map(
      (name) => `cluster|${name}`,
    ),
    "cluster|count-failure-reports",
    "config|get",
    "module|list",
    "monitor",
    "lastsave",
    "role",
  ],
};

/** In the order of `CATEGORIES`. */
export function categoriesOf({ name, group, flags }: Pick<Command, "name" | "group" | "flags">): readonly Category[] {
  const isListed = (category: Category) =>
    LISTED[category]?.some(
      (listed) => listed === name || (category === "connection" && name.startsWith(`${listed}|`)),
    ) ?? false;
  const isAdmin = flags.includes("admin") || isListed("admin");
  const has: Partial<Record<Category, boolean>> = {
    // What a script reads or writes is up to the commands that it calls.
    read: flags.includes("readonly") && group !== "scripting",
    write: flags.includes("write") && !(group === "scripting" && flags.includes("movablekeys")),
    admin: isAdmin,
    dangerous: isAdmin,
    pubsub: flags.includes("pubsub"),
    blocking: flags.includes("blocking"),
    fast: flags.includes("fast"),
    slow: !flags.includes("fast"),
  };
  const ofGroup = SORTS.includes(name) ? undefined : OF_GROUP[group];
  return CATEGORIES.filter((category) => has[category] === true || ofGroup === category || isListed(category));
}
