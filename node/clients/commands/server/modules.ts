/**
 * The commands MODULE and LOLWUT. MODULE LIST shows the table's configured `modules`, and loading a module is refused.
 * LOLWUT exists because some tools read the Redis version from it.
 * Source: redis.io/docs/latest/commands, group server.
 */

import type { Argv } from "../../../base/argv.ts";
import { ERRORS } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import { answerHelp } from "../help-reply.ts";
import { replyModules } from "../named-modules.ts";
import { versionOf } from "../redis-version.ts";
import type { Session } from "../session.ts";
import { ANY_TIME, defineSessionCommands, refuse } from "../session-rows.ts";

const NO_MODULES =
  'ERR MODULE command not allowed. If the enable-module-command option is set to "local", you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.';

/** LOLWUT [VERSION n …]. Replies only with the version line that Redis prints below its drawing. */
function lolwut(session: Session, argv: Argv, reply: ReplyWriter): void {
  const isAsked = argv.count > 2 && argv.text(1).toLowerCase() === "version";
  if (isAsked && !/^-?\d{1,18}$/.test(argv.text(2))) reply.error(ERRORS.notInteger);
  else reply.verbatim("txt", `Redis ver. ${versionOf(session.access.table)}\n`);
}

const moduleHelp = answerHelp("MODULE", [["LIST", "Lists the modules in the table's spec.modules."]]);

export const moduleCommands = defineSessionCommands("server", [
  {
    name: "module|list",
    arity: 2,
    flags: ANY_TIME,
    execute: (session, _argv, reply) => replyModules(reply, session.access.table.modules),
    categories: ["admin"],
    docs: "4.0.0 | O(1) | Lists the modules in the table's spec.modules.",
  },
  {
    name: "module|load",
    arity: -3,
    flags: ["admin"],
    execute: refuse(NO_MODULES),
    docs: "4.0.0 | O(1) | Refused: modules cannot be loaded or unloaded.",
  },
  {
    name: "module|loadex",
    arity: -3,
    flags: ["admin"],
    execute: refuse(NO_MODULES),
    docs: "7.0.0 | O(1) | Refused: modules cannot be loaded or unloaded.",
  },
  {
    name: "module|unload",
    arity: 3,
    flags: ["admin"],
    execute: refuse(NO_MODULES),
    docs: "4.0.0 | O(1) | Refused: modules cannot be loaded or unloaded.",
  },
  {
    name: "module|help",
    arity: 2,
    flags: ANY_TIME,
    execute: moduleHelp,
    traits: ["inScripts"],
    docs: "5.0.0 | O(1) | Lists the subcommands.",
  },
  {
    name: "lolwut",
    arity: -1,
    flags: ["readonly", "fast"],
    execute: lolwut,
    traits: ["inScriptsWithTable"],
    docs: "5.0.0 | O(1) | Answers the version of Redis that is spoken.",
  },
]);
