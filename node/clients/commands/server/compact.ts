/** Pika's COMPACT. Its arguments are validated but ignored, because all tables, databases and types share the node's files. */

import type { Argv } from "../../../base/argv.ts";
import { DATABASE_COUNT } from "../../../meta/tables/databases.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { readNames } from "../argument-texts.ts";
import type { Session } from "../session.ts";
import { defineSessionCommands } from "../session-rows.ts";

const TYPES = ["all", "string", "hash", "list", "set", "zset", "stream"];
const DATABASES = Array.from({ length: DATABASE_COUNT }, (_, number) => `db${number}`);
const SYNTAX = `ERR syntax error: use COMPACT [db0,db1,...] [${TYPES.join("|")}]`;

function compact(session: Session, argv: Argv, reply: ReplyWriter): void {
  const words = readNames(argv, 1);
  const lists = TYPES.includes(words.at(-1) ?? "") ? words.slice(0, -1) : words;
  const isValid = lists.length <= 1 && lists.every((list) => list.split(",").every((name) => DATABASES.includes(name)));
  const error = isValid ? session.node.compact() : SYNTAX;
  if (error === undefined) reply.ok();
  else reply.error(error);
}

export const compactCommands = defineSessionCommands("server", [
  {
    name: "compact",
    arity: -1,
    flags: ["admin"],
    execute: compact,
    docs: "1.0.0 | O(1) | Pika's: compacts this node's database in the background, which frees the disk space of deleted data.",
  },
]);
