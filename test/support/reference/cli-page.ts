/** Generates docs/reference/cli.md from the commander program: every command of `pika`, with its arguments and options. */

import type { Argument, Command, Option } from "commander";
import { archiverOptions } from "../../../backup/archiver/archiver-options.ts";
import { replicatorOptions } from "../../../backup/standby/replicator-options.ts";
import type { OptionTable } from "../../../node/base/options.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { ARCHIVE_HELP } from "../../../operator/cli/backup/archive-flags.ts";
import { createProgram, FIRST_STEP, type ProgramDeps } from "../../../operator/cli/program.ts";
import { etcdMemberOptions } from "../../../operator/etcd-member-options.ts";
import { managerOptions } from "../../../operator/manager-options.ts";
import { operatorOptions } from "../../../operator/operator-options.ts";
import { PROCESS_SUMMARIES } from "../../../operator/process-summaries.ts";
import { GENERATED_NOTE, prose, table } from "./markdown.ts";

const PROCESS_OPTIONS: Readonly<Record<keyof typeof PROCESS_SUMMARIES, OptionTable>> = {
  manager: managerOptions,
  node: nodeOptions,
  "etcd-member": etcdMemberOptions,
  operator: operatorOptions,
  "backup run": archiverOptions,
  replicate: replicatorOptions,
};

/** The commands whose options are listed in options.md instead, together with their ranges and environment variables. */
const IN_OPTIONS_PAGE = ["node", "manager", "backup run", "replicate"];

/** Options that several commands take. The page describes each group once. */
interface OptionGroup {
  readonly title: string;
  readonly about: string;
  readonly flags: readonly string[];
}

const SERVER_FLAGS = ["password-file", "ca-file", "tls-server-name", "cert-file", "key-file"];
const OPTION_GROUPS: readonly OptionGroup[] = [
  {
    title: "Connection options",
    about: `Commands that talk to the managers find a local cluster in \`--data-dir\`. For any other cluster, pass \`--manager\` and
\`--secret-file\`. On Kubernetes, use [\`kubectl pika\`](../operations/kubectl-plugin.md).
A command whose usage shows \`[cluster]\` takes that argument instead of \`--cluster\`.`,
    flags: ["cluster", "data-dir", "manager", "secret-file", "inner-tls-dir", "ca-file"],
  },
  {
    title: "Archive options",
    about: ARCHIVE_HELP.trim(),
    flags: ["url", "endpoint", "region", "addressing-style", "ca-file", "cluster-id", "data-dir", "cluster"],
  },
  { title: "Source options", about: "", flags: SERVER_FLAGS.map((flag) => `source-${flag}`) },
  { title: "Target options", about: "", flags: SERVER_FLAGS.map((flag) => `target-${flag}`) },
];

export function cliText(): string {
  const processes = Object.entries(PROCESS_OPTIONS).map(([name, options]) => ({
    name,
    summary: PROCESS_SUMMARIES[name as keyof typeof PROCESS_SUMMARIES],
    options,
  }));
  const program = createProgram({ version: "", processes } as unknown as ProgramDeps);
  const commands = listVerbs(program);
  const all = [...program.commands];
  const groups = program.createHelp().groupItems(all, all, (verb) => verb.helpGroup());
  const overview = [...groups].map(([heading, verbs]) => {
    const links = verbs
      .flatMap((verb) => (verb.commands.length > 0 ? listVerbs(verb) : [verb]))
      .map((command) => `[${nameOf(command)}](#${anchorOf(command)})`);
    return [heading.slice(0, -1), links.join(", ")];
  });
  return `# Command line
${GENERATED_NOTE} \`pika COMMAND --help\` prints the same.
Exit codes: 0 success, 1 failure (with one message on standard error), 2 wrong usage or a restore that cannot succeed,
3 a result that is incomplete or differs, or an unknown answer of [\`pika status --check\`](#pika-status).

${FIRST_STEP}

${table(["task", "commands"], overview)}
${commands.map(section).join("\n")}
${OPTION_GROUPS.map((group) => groupSection(group, commands)).join("\n")}`;
}

/** Returns the runnable commands below `group`, at any depth. Commands that only group subcommands are left out. */
export function listVerbs(group: Command): Command[] {
  return group.commands.flatMap((command) => (command.commands.length > 0 ? listVerbs(command) : [command]));
}

/** Returns the command's name without `pika`, such as `status` or `backup list`. */
export function nameOf(command: Command): string {
  return command.parent?.parent ? `${nameOf(command.parent)} ${command.name()}` : command.name();
}

function anchorOf(command: Command): string {
  return `pika-${nameOf(command).replaceAll(" ", "-")}`;
}

function takesGroup(command: Command, { flags }: OptionGroup): boolean {
  const names = [...command.options, ...command.registeredArguments].map((one) => one.name());
  return flags.every((flag) => names.includes(flag));
}

/**
 * Returns the section for a group of shared options.
 * The descriptions come from the first command that takes the whole group, and no other group that shares a flag with it.
 */
function groupSection(group: OptionGroup, commands: readonly Command[]): string {
  const { title, about, flags } = group;
  const overlapping = OPTION_GROUPS.filter(
    (other) => other !== group && other.flags.some((flag) => flags.includes(flag)),
  );
  const options = commands
    .filter((command) => !overlapping.some((other) => takesGroup(command, other)))
    .map((command) => command.options.filter((option) => flags.includes(option.name())))
    .find((found) => found.length === flags.length);
  if (options === undefined) throw new Error(`no command takes all ${title.toLowerCase()}`);
  return `## ${title}\n${about && `${about}\n\n`}${optionTable([], options)}`;
}

function section(command: Command): string {
  const name = nameOf(command);
  const summary = prose(command.description());
  const parts = [
    `## pika ${name}\n\`\`\`\npika ${name} ${command.usage()}\n\`\`\`\n${summary.charAt(0).toUpperCase()}${summary.slice(1)}.\n`,
  ];
  const groups = OPTION_GROUPS.filter((group) => takesGroup(command, group));
  const isOwn = (one: Option | Argument): boolean => !groups.some(({ flags }) => flags.includes(one.name()));
  const options = command.options.filter(isOwn);
  const operands = command.registeredArguments.filter((one) => isOwn(one) && one.description !== "");
  if (IN_OPTIONS_PAGE.includes(name)) parts.push(`See [its options](options.md#${anchorOf(command)}).\n`);
  else if (name === "etcd-member") parts.push("Only the operator runs this command. `--help` lists its options.\n");
  else if (operands.length + options.length > 0) parts.push(optionTable(operands, options));
  const links = groups
    .map(({ title }) => title.toLowerCase())
    .map((title) => `[${title}](#${title.replace(" ", "-")})`);
  if (links.length > 0) parts.push(`It takes the ${links.join(" and the ")}.\n`);
  const epilogue = groups.reduce((text, { about }) => text.replace(about, ""), epilogueOf(command)).trim();
  if (epilogue !== "") parts.push(`${prose(epilogue)}\n`);
  return parts.join("\n");
}

/** Returns the text that the command appends to its help with `addHelpText`. */
function epilogueOf(command: Command): string {
  let text = "";
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
  });
  command.outputHelp();
  return text.replace(command.helpInformation(), "").trim();
}

function optionTable(operands: readonly Argument[], options: readonly Option[]): string {
  const rows = [
    ...operands.map((one) => [`\`${one.name()}\``, one.required ? "required" : "", prose(one.description)]),
    ...options.map((one) => {
      const choices = one.argChoices ? ` (${one.argChoices.join(", ")})` : "";
      return [`\`${one.flags}\``, one.mandatory ? "required" : defaultOf(one), `${prose(one.description)}${choices}`];
    }),
  ];
  return table(["argument or option", "default", "description"], rows);
}

function defaultOf({ defaultValue }: Option): string {
  const shown = defaultValue === undefined || defaultValue === false ? "" : String(defaultValue);
  return shown === "" ? "" : `\`${shown}\``;
}
