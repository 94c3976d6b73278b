/** XGROUP HELP and XINFO HELP. They need no data, so they are commands of the session, unlike the other subcommands. */

import { answerHelp } from "./help-reply.ts";
import { ANY_TIME, defineSessionCommands } from "./session-rows.ts";

const groupHelp = answerHelp("XGROUP", [
  [
    "CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]",
    "Create a group that reads the entries after <id>. MKSTREAM creates a missing stream.",
  ],
  ["CREATECONSUMER <key> <group> <consumer>", "Add a consumer to the group."],
  ["DELCONSUMER <key> <group> <consumer>", "Remove a consumer with its pending entries."],
  ["DESTROY <key> <group>", "Remove the group with its consumers and pending entries."],
  ["SETID <key> <group> <id|$> [ENTRIESREAD <count>]", "Set the group's last delivered id."],
]);

const infoHelp = answerHelp("XINFO", [
  ["CONSUMERS <key> <group>", "List the consumers of the group."],
  ["GROUPS <key>", "List the groups of the stream."],
  ["STREAM <key> [FULL [COUNT <count>]]", "Describe the stream. FULL adds entries, groups and pending entries."],
]);

export const streamHelpCommands = defineSessionCommands("stream", [
  {
    name: "xgroup|help",
    arity: 2,
    flags: ANY_TIME,
    execute: groupHelp,
    traits: ["inScripts"],
    docs: "5.0.0 | O(1) | Lists the subcommands.",
  },
  {
    name: "xinfo|help",
    arity: 2,
    flags: ANY_TIME,
    execute: infoHelp,
    traits: ["inScripts"],
    docs: "5.0.0 | O(1) | Lists the subcommands.",
  },
]);
