/** OBJECT HELP. It needs no data, so it is a command of the session, unlike the other subcommands of OBJECT. */

import type { SessionCommand } from "../../commands/command.ts";
import { createRecord, NO_KEYS } from "../../commands/command-rows.ts";
import { replyHelp } from "./help-reply.ts";

const HELP = [
  ["ENCODING <key>", "Return the encoding that Redis would give the value of <key>."],
  ["FREQ <key>", "Return the access frequency of <key>; it is not tracked."],
  ["IDLETIME <key>", "Return the seconds since <key> was last used; they are not tracked."],
  ["REFCOUNT <key>", "Return the number of references to the value of <key>: always 1."],
] as const;

export const objectHelpCommand: SessionCommand = createRecord(
  ["object|help", 2, ["loading", "stale"], NO_KEYS, (_session, _argv, reply) => replyHelp(reply, "OBJECT", HELP)],
  { scope: "session", group: "generic", docs: "6.2.0 | O(1) | Describes the subcommands of OBJECT." },
);
