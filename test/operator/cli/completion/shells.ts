/** Asks real shells to complete command lines. bash and zsh run interactively, on a pseudo-terminal of util-linux's `script`. */

import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { waitFor } from "../../../support/wait-for.ts";

export type ShellName = "bash" | "zsh" | "fish";

export interface Shell {
  /** Returns the last word of the line after a press of Tab, without quotes and escapes. Returns the typed word if nothing matches. */
  complete(line: string): Promise<string>;
  stop(): Promise<void>;
}

interface ShellOptions {
  /** The commands that load the completion scripts. */
  readonly setup: string;
  /** The working directory and the home directory. */
  readonly home: string;
  /** The value of PATH. */
  readonly path: string;
}

const PROMPT = "ready>";
/** The command `show` prints its last argument as `<word:ARGUMENT>`. */
const DEFINE_SHOW = `show() { local last; for last; do :; done; printf '<%s:%s>\\n' word "$last"; }`;
const INTERACTIVE = {
  bash: { command: "bash --norc --noprofile -i", settings: "unset HISTFILE" },
  // By default zsh removes the slash after a completed directory when the next key is pressed.
  zsh: { command: "zsh -f -i", settings: "bindkey -e; unsetopt auto_remove_slash" },
};
const START_OF_LINE = "\x01";

/** Says which program is missing to test the shell, or returns "". This is the second argument of `canRun`. */
export function findLack(name: ShellName): string {
  const programs = name === "fish" ? [name] : [name, "script"];
  const missing = programs.find((program) => spawnSync(program, ["--version"]).status !== 0);
  return missing === undefined ? "" : `no suitable ${missing} on the PATH: run make test-tools on Linux`;
}

export async function startShell(name: ShellName, options: ShellOptions): Promise<Shell> {
  return name === "fish" ? createFish(options) : await startOnTerminal(INTERACTIVE[name], options);
}

function placeOf({ home, path }: ShellOptions) {
  return { cwd: home, env: { HOME: home, PATH: path, TERM: "dumb", INPUTRC: "/dev/null", LANG: "C.UTF-8" } };
}

function createFish(options: ShellOptions): Shell {
  const complete = async (line: string) => {
    const args = ["--no-config", "-c", `${options.setup}; complete -C $argv[1]`, line];
    const { stdout, stderr } = await promisify(execFile)("fish", args, placeOf(options));
    if (stderr !== "") throw new Error(stderr);
    return stdout.replaceAll(/\t.*/g, "").trim() || (line.split(" ").at(-1) ?? "");
  };
  return { complete, stop: async () => {} };
}

async function startOnTerminal(shell: { command: string; settings: string }, options: ShellOptions): Promise<Shell> {
  const child = spawn("script", ["--quiet", "--command", shell.command, "/dev/null"], placeOf(options));
  const closed = once(child, "close");
  let screen = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    screen += text;
  });
  /** Types the keys, and waits until `show` has printed a word and the next prompt has appeared. */
  const type = (keys: string) => {
    screen = "";
    child.stdin.write(keys);
    return waitFor(() => {
      const word = new RegExp(`<word:([^\\r\\n]*)>\\r\\n.*${PROMPT}`, "s").exec(screen)?.[1];
      if (word === undefined) throw new Error(`the terminal shows ${JSON.stringify(screen)}`);
      return word.replace(options.home, "~");
    });
  };
  const stop = async () => {
    child.stdin.end();
    await closed;
  };
  await type(`PS1='${PROMPT}'; ${shell.settings}; ${DEFINE_SHOW}; ${options.setup}; show loaded\n`);
  // After Tab, `show` is put in front of the line, so the shell parses the completed line without running it.
  return { complete: (line) => type(`${line}\t${START_OF_LINE}show \n`), stop };
}
