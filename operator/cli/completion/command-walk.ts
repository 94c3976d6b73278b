/** Parses a possibly incomplete command line into its subcommand, options and operands, without running anything. */

import type { Command, Option } from "commander";

export interface CommandWalk {
  /** The innermost subcommand on the command line so far. */
  readonly command: Command;
  /** The command's path, such as `["backup", "list"]`. */
  readonly path: readonly string[];
  readonly operands: readonly string[];
  /** The value of each recognized option on the command line, by long name. An option without a value maps to "". */
  readonly values: ReadonlyMap<string, string>;
  /** The given options in command-line order, including repetitions. */
  readonly given: readonly (readonly [flag: string, value: string])[];
  /** The option that still needs its value, if the command line ends with such an option. */
  readonly pending: Option | undefined;
  /** The option that can take further values, if the command line ends with its values, as in `-f a.yaml`. */
  readonly variadic: Option | undefined;
  /** Whether the command line contains `--`. All words after it are operands. */
  readonly isLiteral: boolean;
}

/** The options of a command and of its parent commands. */
export function listOptions(command: Command): Option[] {
  return [...command.options, ...(command.parent ? listOptions(command.parent) : [])];
}

export function walkCommands(program: Command, words: readonly string[]): CommandWalk {
  let command = program;
  let pending: Option | undefined;
  let variadic: Option | undefined;
  let isLiteral = false;
  const path: string[] = [];
  const operands: string[] = [];
  const given: [string, string][] = [];
  for (const word of words) {
    const verb: Command | undefined = command.commands.find((one) => one.name() === word);
    if (pending) {
      given.push([pending.long ?? "", word]);
      variadic = pending.variadic ? pending : undefined;
      pending = undefined;
    } else if (!isLiteral && word === "--") isLiteral = true;
    else if (!isLiteral && /^-./.test(word)) {
      const [, flag, value] = /^(--[^=]+)=(.*)$/s.exec(word) ?? /^(-[^-])=?(.+)$/s.exec(word) ?? [word, word];
      const option = listOptions(command).find(({ long, short }) => long === flag || short === flag);
      variadic = undefined;
      if (option?.required && value === undefined) pending = option;
      else if (option) given.push([option.long ?? "", value ?? ""]);
    } else if (variadic && !isLiteral) given.push([variadic.long ?? "", word]);
    else if (verb && operands.length === 0) {
      command = verb;
      path.push(word);
    } else operands.push(word);
  }
  return { command, path, operands, values: new Map(given), given, pending, variadic, isLiteral };
}
