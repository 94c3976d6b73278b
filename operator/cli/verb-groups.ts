/** The headings under which `--help` and the CLI reference list the verbs. Every verb belongs to one of these groups. */

import { type Command, Help } from "commander";
import { assert } from "../../node/base/assert.ts";

/** The groups' headings, in display order. */
const GROUPS = {
  local: "Run a cluster on this machine",
  inspect: "Inspect a cluster",
  data: "Copy, back up and restore data",
  operate: "Operate a cluster",
  recover: "Recover from a failure",
  process: "Run one process of a cluster",
  other: "Other commands",
} as const;

export type VerbGroup = keyof typeof GROUPS;

const headingOf = (title: string): string => `${title}:`;

export function addVerb(program: Command, name: string, group: VerbGroup): Command {
  return program.command(name).helpGroup(headingOf(GROUPS[group]));
}

/** Makes `--help` list the verbs by group. Call it after the last verb is added. */
export function groupHelp(program: Command): void {
  const headings = Object.values(GROUPS).map(headingOf);
  for (const verb of program.commands) assert(headings.includes(verb.helpGroup()), "every verb is added with a group");
  program.configureHelp({
    ...program.configureHelp(),
    // Sort the groups, which Commander would otherwise print in the order in which their first verbs were added.
    groupItems: (...items) => {
      const groups = [...new Help().groupItems(...items)];
      return new Map(groups.sort(([one], [other]) => headings.indexOf(one) - headings.indexOf(other)));
    },
  });
  program.commandsGroup(headingOf(GROUPS.other)).helpCommand(true);
}
