/**
 * MODULE, for tools that ask which modules are there: none, and none can be loaded. LOLWUT, which some take for the version.
 * Source: redis.io/docs/latest/commands, group server.
 */

import type { Argv } from "../../base/argv.ts";
import type { SessionCommand } from "../../commands/command.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { REDIS_VERSION } from "./connection.ts";
import { replyHelp } from "./help-reply.ts";
import { define, refuse } from "./server-command.ts";
import type { Session } from "./session.ts";

const NO_MODULES = "ERR MODULE command not allowed: Redis modules cannot be loaded here";

/** LOLWUT [VERSION n …]: the last line of what Redis draws. */
function lolwut(_session: Session, argv: Argv, reply: ReplyWriter): void {
  const isAsked = argv.count > 2 && argv.text(1).toLowerCase() === "version";
  if (isAsked && !/^-?\d{1,18}$/.test(argv.text(2))) reply.error(ERRORS.notInteger);
  else reply.verbatim("txt", `Redis ver. ${REDIS_VERSION}\n`);
}

export const moduleCommands: readonly SessionCommand<Session>[] = [
  define({
    name: "module|list",
    arity: 2,
    since: "4.0.0",
    summary: "Always empty: there are no modules.",
    execute: (_session, _argv, reply) => reply.array(0),
  }),
  ...(
    [
      ["load", -3, "4.0.0"],
      ["loadex", -3, "7.0.0"],
      ["unload", 3, "4.0.0"],
    ] as const
  ).map(([name, arity, since]) =>
    define({
      name: `module|${name}`,
      arity,
      flags: ["admin"],
      since,
      summary: "Refused: there are no modules.",
      execute: refuse(NO_MODULES),
    }),
  ),
  define({
    name: "module|help",
    arity: 2,
    since: "5.0.0",
    summary: "Lists the subcommands.",
    execute: (_session, _argv, reply) => replyHelp(reply, "MODULE", [["LIST", "Always empty: there are no modules."]]),
  }),
  define({
    name: "lolwut",
    arity: -1,
    flags: ["readonly", "fast"],
    since: "5.0.0",
    summary: "Answers the version of Redis that is spoken.",
    execute: lolwut,
  }),
];
