/** JSON.DEBUG HELP. It needs no data, so it is a command of the session, unlike JSON.DEBUG MEMORY. */

import { answerHelp } from "./help-reply.ts";
import { ANY_TIME, defineSessionCommands } from "./session-rows.ts";

const help = answerHelp("JSON.DEBUG", [
  ["MEMORY <key> [path]", "Return the size in bytes of the JSON text at <path>."],
]);

export const jsonHelpCommands = defineSessionCommands("json", [
  {
    name: "json.debug|help",
    arity: 2,
    flags: ANY_TIME,
    execute: help,
    traits: ["inScripts"],
    docs: "8.0.0 | O(1) | Describes the subcommands of JSON.DEBUG.",
  },
]);
