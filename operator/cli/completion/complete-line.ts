/**
 * Completes the last word of a command line.
 * The output uses kubectl's plugin completion format, which our shell scripts also read.
 * Each candidate is a line `word<TAB>description`.
 * The last line is `:0` if the shell should offer file names, and `:4` otherwise.
 */

import type { Argument, Command, Option } from "commander";
import { type CommandWalk, listOptions, walkCommands } from "./command-walk.ts";

/** Lists the existing names to offer as completions. `kind` is the placeholder in the usage text, such as `table` for `<table>`. */
export type NameLookup = (kind: string, walk: CommandWalk) => Promise<readonly string[]>;

interface Candidates {
  readonly words: readonly (readonly [word: string, description?: string])[];
  readonly isFile?: boolean;
}

/**
 * Returns the completions for a partial command line.
 * @param words the arguments after `pika` or `kubectl pika`. The last is the one to complete, and may be empty.
 */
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

/** Returns the kind of an option's value, which is usually its placeholder, such as `node` for `--to <node>`. */
function kindOf(option: Option): string {
  // The options of processes have the placeholder `<text>` even if they take a path, as in `pika node --data-dir <text>`.
  if (/-(file|dir)$|^kubeconfig$/.test(option.name())) return "file";
  const placeholder = /<([a-z]+)/.exec(option.flags)?.[1] ?? "";
  return placeholder === "name" ? option.name() : placeholder;
}

async function findCandidates(walk: CommandWalk, typed: string, lookUp: NameLookup | undefined): Promise<Candidates> {
  const { command, pending, variadic, operands, isLiteral } = walk;
  const valuesOf = async (kind: string, { argChoices }: Option | Argument): Promise<Candidates> => {
    if (/^(file|dir|source)$/.test(kind)) return { words: [], isFile: true };
    // Ignore lookup errors, so that an unreachable cluster does not disturb the shell's prompt during completion.
    const names = argChoices ?? (await lookUp?.(kind, walk).catch(() => [])) ?? [];
    return { words: names.map((name) => [name]) };
  };
  if (pending) return await valuesOf(kindOf(pending), pending);
  if (isLiteral) return { words: [] };
  if (typed.startsWith("-")) {
    const options = listOptions(command).filter(({ hidden }) => !hidden);
    const words = options.map(({ long = "", description }) => [long, description] as const);
    return { words: [...words, ["--help", "display help for command"]] };
  }
  if (variadic) return await valuesOf(kindOf(variadic), variadic);
  if (command.commands.length > 0) return { words: command.commands.map((verb) => [verb.name(), verb.description()]) };
  // The first argument of `pika import` can be a file name or the word `finish`.
  // Offering the word turns off the shell's file completion, so offer it only once the user has typed at least `fi`.
  if (command.name() === "import" && operands.length === 0 && typed.length > 1 && "finish".startsWith(typed))
    return { words: [["finish", "end an import with --follow"]] };
  const last = command.registeredArguments.at(-1);
  const argument = command.registeredArguments[operands.length] ?? (last?.variadic ? last : undefined);
  return argument ? await valuesOf(argument.name().replace(/^(source|target)-/, ""), argument) : { words: [] };
}
