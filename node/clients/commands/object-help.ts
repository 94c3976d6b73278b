/** OBJECT HELP. It needs no data, so it is a command of the session, unlike the other subcommands of OBJECT. */

import { answerHelp } from "./help-reply.ts";
import { ANY_TIME, defineSessionCommands } from "./session-rows.ts";

const help = answerHelp("OBJECT", [
  ["ENCODING <key>", "Return the encoding that Redis would give the value of <key>."],
  ["FREQ <key>", "Return the estimated access frequency of <key>, with an LFU policy or directly after a SCAN."],
  ["IDLETIME <key>", "Return 0: the time since <key> was last used is not tracked."],
  ["REFCOUNT <key>", "Return the number of references to the value of <key>: always 1."],
]);

export const objectHelpCommands = defineSessionCommands("generic", [
  {
    name: "object|help",
    arity: 2,
    flags: ANY_TIME,
    execute: help,
    traits: ["inScripts"],
    docs: "6.2.0 | O(1) | Describes the subcommands of OBJECT.",
  },
]);
