/**
 * Completes the last word of a command line from the tree of commands. The answer has the form that kubectl reads from its
 * plugins, and our own shell scripts read it too: a line `word<TAB>description` for each candidate, and then `:0` if the
 * shell should offer file names, or `:4` if not.
 */

import type { Argument, Command, Option } from "commander";
import { type CommandWalk, listOptions, walkCommands } from "./command-walk.ts";

/**
 * Lists the existing names of a kind, such as `table`, `node` or `namespace`.
 * The kind is the placeholder of the argument or option value.
 */
export type NameLookup = (kind: string, walk: CommandWalk) => Promise<readonly string[]>;

interface Candidates {
  readonly words: readonly (readonly [word: string, description?: string])[];
  readonly isFile?: boolean;
}

/** @param words the arguments after the program's name. The last is the one to complete, and may be empty. */
export async function completeLine(program: Command, words: readonly string[], lookUp?: NameLookup): Promise<string> {
  const last = words.at(-1) ?? "";
  const [, flag, typed = last] = /^(--[^=]+)=(.*)$/s.exec(last) ?? [];
  const walk = walkCommands(program, [...words.slice(0, -1), ...(flag === undefined ? [] : [flag])]);
  const found = await findCandidates(walk, typed, lookUp);
  const lines = found.words
    .filter(([word]) => word.startsWith(typed))
    .map(([word, description]) => (description ? `${word}\t${description}` : word));
  return [...lines, found.isFile ? ":0" : ":4"].join("\n");
}

async function findCandidates(walk: CommandWalk, typed: string, lookUp: NameLookup | undefined): Promise<Candidates> {
  const { command, pending, operands, isLiteral } = walk;
  const valuesOf = async (kind: string, { argChoices }: Option | Argument): Promise<Candidates> => {
    if (/^(file|dir|source)$/.test(kind)) return { words: [], isFile: true };
    // Ignore lookup errors, so that an unreachable cluster does not disturb the shell's prompt during completion.
    const names = argChoices ?? (await lookUp?.(kind, walk).catch(() => [])) ?? [];
    return { words: names.map((name) => [name]) };
  };
  if (pending) {
    const placeholder = /<([a-z]+)/.exec(pending.flags)?.[1] ?? "";
    return await valuesOf(placeholder === "name" ? pending.name() : placeholder, pending);
  }
  if (isLiteral) return { words: [] };
  if (typed.startsWith("-")) {
    const options = listOptions(command).filter(({ hidden }) => !hidden);
    const words = options.map(({ long = "", description }) => [long, description] as const);
    return { words: [...words, ["--help", "display help for command"]] };
  }
  if (command.commands.length > 0) return { words: command.commands.map((verb) => [verb.name(), verb.description()]) };
  // `finish` is not a subcommand but takes the place of a file name, so offer it only once the user has begun to type it.
  if (command.name() === "import" && operands.length === 0 && typed.length > 1 && "finish".startsWith(typed))
    return { words: [["finish", "end an import with --follow"]] };
  const last = command.registeredArguments.at(-1);
  const argument = command.registeredArguments[operands.length] ?? (last?.variadic ? last : undefined);
  return argument ? await valuesOf(argument.name().replace(/^(source|target)-/, ""), argument) : { words: [] };
}
