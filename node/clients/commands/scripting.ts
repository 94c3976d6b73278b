/**
 * The SCRIPT command, and FUNCTION KILL and FUNCTION STATS. They apply to the connection's table on all nodes.
 * Commands that run scripts or change libraries are data commands, and are in commands/scripts.ts.
 */

import type { Argv } from "../../base/argv.ts";
import type { LaterReply } from "../../commands/table/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { answerHelp } from "./help-reply.ts";
import type { FunctionStatistics } from "./scripting-port.ts";
import type { Session } from "./session.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "./session-rows.ts";

const NO_DEBUGGER = "ERR the Lua debugger is not supported: debug the script on a Redis server";

function load(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const script = session.scripts.load(argv.text(2));
  if (typeof script === "string") return reply.error(script);
  const write: LaterReply = (later) => later.bulkText(script.sha);
  return script.sharing === undefined ? write(reply) : script.sharing.then(() => write);
}

async function exists(session: Session, argv: Argv): Promise<LaterReply> {
  const found = await session.scripts.exist(Array.from({ length: argv.count - 2 }, (_, i) => argv.text(i + 2)));
  return (reply) => {
    reply.array(found.length);
    for (const isThere of found) reply.integer(isThere ? 1 : 0);
  };
}

function flush(session: Session, argv: Argv, reply: ReplyWriter): ReturnType<Execute> {
  const isValid = argv.count === 2 || (argv.count === 3 && /^a?sync$/i.test(argv.text(2)));
  if (!isValid) return reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  return session.scripts.flush().then(() => (later) => later.ok());
}

function kill(kind: "eval" | "function"): Execute {
  return (session) => session.scripts.kill(kind).then((error) => (reply) => (error ? reply.error(error) : reply.ok()));
}

function debug(_session: Session, argv: Argv, reply: ReplyWriter): void {
  const mode = argv.text(2).toLowerCase();
  if (mode === "no") reply.ok();
  else reply.error(mode === "yes" || mode === "sync" ? NO_DEBUGGER : "ERR Use SCRIPT DEBUG YES/SYNC/NO");
}

async function stats(session: Session): Promise<LaterReply> {
  const found = await session.scripts.describeFunctions();
  return (reply) => (typeof found === "string" ? reply.error(found) : writeStatistics(found, reply));
}

function writeStatistics({ running, libraryCount, functionCount }: FunctionStatistics, reply: ReplyWriter): void {
  reply.map(2);
  reply.bulkText("running_script");
  if (running === undefined) reply.nil();
  else {
    reply.map(3);
    for (const text of ["name", running.name, "command"]) reply.bulkText(text);
    reply.array(running.command.length);
    for (const argument of running.command) reply.bulk(Buffer.from(argument, "latin1"));
    reply.bulkText("duration_ms");
    reply.integer(running.durationMs);
  }
  reply.bulkText("engines");
  reply.map(1);
  reply.bulkText("LUA");
  reply.map(2);
  reply.bulkText("libraries_count");
  reply.integer(libraryCount);
  reply.bulkText("functions_count");
  reply.integer(functionCount);
}

const scriptHelp = answerHelp("SCRIPT", [
  ["DEBUG NO", "Answer OK; there is no debugger."],
  ["EXISTS <sha1> [<sha1> ...]", "Report for each SHA-1 whether the script is cached."],
  ["FLUSH [ASYNC|SYNC]", "Empty the table's script cache on all nodes."],
  ["KILL", "Stop the table's running script, unless it has written."],
  ["LOAD <script>", "Cache a script on all nodes without running it, and return its SHA-1."],
]);

const functionHelp = answerHelp("FUNCTION", [
  ["LOAD [REPLACE] <code>", "Store a library and register its functions."],
  ["DELETE <library>", "Remove a library with its functions."],
  ["LIST [LIBRARYNAME <pattern>] [WITHCODE]", "Describe the table's libraries."],
  ["STATS", "Show the running function, and count libraries and functions."],
  ["KILL", "Stop the table's running function, unless it has written."],
  ["FLUSH [ASYNC|SYNC]", "Remove all libraries of the table."],
  ["DUMP", "Return all libraries as a payload for RESTORE."],
  ["RESTORE <payload> [FLUSH|APPEND|REPLACE]", "Store the libraries of a payload."],
]);

export const scriptingCommands = [
  ...defineSessionCommands("scripting", [
    {
      name: "script|flush",
      arity: -2,
      flags: ANY_TIME,
      execute: flush,
      traits: ["counted"],
      docs: "2.6.0 | O(1) | Makes all nodes forget the scripts of the table.",
    },
    {
      name: "script|load",
      arity: 3,
      flags: ["stale"],
      execute: load,
      traits: ["counted"],
      docs: "2.6.0 | O(N) for N bytes of code | Gives a script to all nodes, and returns its SHA-1.",
    },
    {
      name: "script|exists",
      arity: -3,
      flags: [],
      execute: exists,
      docs: "2.6.0 | O(N) for N scripts | Says which of the scripts any node has for the table.",
    },
    {
      name: "script|kill",
      arity: 2,
      flags: ["allowBusy"],
      execute: kill("eval"),
      docs: "2.6.0 | O(1) | Ends the running script of the table, unless it has written.",
    },
    {
      name: "script|debug",
      arity: 3,
      flags: [],
      execute: debug,
      docs: "3.2.0 | O(1) | Takes NO only: there is no debugger.",
    },
    {
      name: "script|help",
      arity: 2,
      flags: ANY_TIME,
      execute: scriptHelp,
      traits: ["inScripts"],
      docs: "5.0.0 | O(1) | Lists the subcommands.",
    },
    {
      name: "function|kill",
      arity: 2,
      flags: ["allowBusy"],
      execute: kill("function"),
      docs: "7.0.0 | O(1) | Ends the running function of the table, unless it has written.",
    },
    {
      name: "function|stats",
      arity: 2,
      flags: ["allowBusy"],
      execute: stats,
      traits: ["usesData"],
      docs: "7.0.0 | O(N) for N bytes of code | Shows the running function, and counts libraries and functions.",
    },
    {
      name: "function|help",
      arity: 2,
      flags: ANY_TIME,
      execute: functionHelp,
      traits: ["inScripts"],
      docs: "7.0.0 | O(1) | Lists the subcommands.",
    },
  ]),
];
