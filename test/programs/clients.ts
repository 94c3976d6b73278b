/** Installs and runs the test programs of each Redis client library. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { installFolder, type Language, launcherOf, TOOLCHAINS } from "../apps/languages.ts";
import { cacheFolder } from "../support/conda.ts";

interface Launch {
  /**
   * The language of the programs. Its folder is built in the test cache. If absent, the programs run directly from this folder.
   */
  readonly language?: Language;
  /** The command line, to which the program's name is appended. */
  readonly command: readonly string[];
}

const launchOf = (language: Language, main: string): Launch => ({
  language,
  command: [...launcherOf(language), main],
});

const CLIENTS = {
  "redis-py": launchOf("python", "programs.py"),
  "go-redis": launchOf("go", "bin/programs"),
  jedis: launchOf("java", "Programs"),
  ioredis: { command: [process.execPath, "ioredis-programs.ts"] },
  "redis-cli": { command: ["bash", "redis-cli-programs.sh"] },
} satisfies Record<string, Launch>;

export type Client = keyof typeof CLIENTS;

/** The timeout of a program. It is generous, because it only serves to catch a hang. */
const DEADLINE_MS = 180_000;
const SHOWN_CHARACTERS = 1500;

export const folderOf = (language: Language) => join(cacheFolder(), "programs", language);

/** Builds the client's programs. Throws an error that names the missing tool or the command that failed. */
export function installClient(client: Client, say: (text: string) => void): void {
  const { language }: Launch = CLIENTS[client];
  if (language === undefined) return;
  installFolder(TOOLCHAINS[language], { source: join(import.meta.dirname, language), folder: folderOf(language) }, say);
}

/** Runs a program and returns its stdout. Throws with the tail of its output if it fails or prints nothing. */
export async function runProgram(
  { name, client }: { readonly name: string; readonly client: Client },
  variables: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<string> {
  const { language, command }: Launch = CLIENTS[client];
  const [program = "", ...args] = command;
  // `detached` gives the program its own process group, so that it can be killed together with its children.
  const child = spawn(program, [...args, name], {
    cwd: language === undefined ? import.meta.dirname : folderOf(language),
    env: { ...process.env, ...variables },
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
  });
  await once(child, "spawn");
  const deadline = AbortSignal.timeout(DEADLINE_MS);
  const end = AbortSignal.any([signal, deadline]);
  const kill = () => process.kill(-(child.pid as number), "SIGKILL");
  end.addEventListener("abort", kill);
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "exit")]);
  end.removeEventListener("abort", kill);
  if (child.exitCode === 0 && stdout !== "") return stdout;
  const what = deadline.aborted
    ? `hung for ${DEADLINE_MS / 1000} s`
    : `exited with ${child.exitCode ?? child.signalCode}`;
  throw new Error(`it ${what}\n${(stdout + stderr).slice(-SHOWN_CHARACTERS)}`);
}
