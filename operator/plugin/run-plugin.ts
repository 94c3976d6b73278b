/** Runs one command line of `kubectl pika`. */

import type { Command } from "commander";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { walkCommands } from "../cli/completion/command-walk.ts";
import { completeLine } from "../cli/completion/complete-line.ts";
import { COMPLETE } from "../cli/completion/completion-verb.ts";
import { Output, type Terminal } from "../cli/output.ts";
import { type CommandTarget, renderCommands } from "../diagnosis/commands.ts";
import { listScopeWords, readScope } from "./kube-scope.ts";
import { KubernetesFinder } from "./kubernetes-finder.ts";
import { explainMixedUse, isLocalUse } from "./local-use.ts";
import { createPluginProgram, PLUGIN_NAME, type PluginDeps } from "./plugin-program.ts";

export interface RunPluginDeps extends Omit<PluginDeps, "output"> {
  readonly terminal: Terminal;
  /** The plain `pika` command, which runs the command lines that do not target Kubernetes. */
  readonly pika: Command;
}

/** Runs a `kubectl pika` command. `words` are the arguments after `kubectl pika`. */
export async function runPlugin(words: readonly string[], deps: RunPluginDeps): Promise<void> {
  const { terminal, pika } = deps;
  const finder = new KubernetesFinder(deps);
  const reword = (text: string) => renderCommands(finder.namePods(text), target);
  const output = new Output({ ...terminal, write: (text) => terminal.write(reword(text)) });
  const plugin: Command = createPluginProgram(finder, { ...deps, output });
  const target = readTarget(plugin, words);
  if (words[0] === COMPLETE) return output.line(await completeLine(plugin, words.slice(1), finder.lookUp));
  const mixed = explainMixedUse(words, { pika, plugin });
  if (mixed !== undefined) plugin.error(`error: ${mixed}`);
  if (isLocalUse(words, { pika, plugin })) {
    await pika.parseAsync(words, { from: "user" });
    return;
  }
  for (const command of listCommands(plugin))
    command.configureOutput({ writeOut: (text) => terminal.write(reword(text)) });
  // Also clean up on "exit", because a closed output pipe ends the process without running the `finally` block.
  const close = () => finder.close();
  process.once("exit", close);
  try {
    await plugin.parseAsync(words, { from: "user" });
  } catch (error) {
    deps.signal.throwIfAborted();
    if (!(error instanceof OperatingError)) throw error;
    throw new OperatingError(codeOf(error) ?? "Failed", reword(messageOf(error)), { cause: error });
  } finally {
    process.off("exit", close);
    close();
  }
}

function listCommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap(listCommands)];
}

/** Extracts the flags that select the cluster and the user, so that commands suggested in remedies can repeat them. */
function readTarget(plugin: Command, words: readonly string[]): CommandTarget {
  const given = walkCommands(plugin, words);
  const named = given.command.registeredArguments[0]?.name() === "cluster" ? given.operands[0] : undefined;
  const cluster = given.values.get("--cluster") ?? named;
  const flags = [...listScopeWords(readScope(given)), ...(cluster === undefined ? [] : ["--cluster", cluster])];
  return { program: PLUGIN_NAME, flags };
}
