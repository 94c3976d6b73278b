/**
 * Reads the data directory of a local node without hanging on it, because that directory may be on a stalled volume.
 * A thread would not do, since a process cannot exit while one of its threads waits for a disk. So a shell reads the directory
 * in a child of its own. The shell never touches the volume, and so can always be ended.
 * If the shell fails or is missing, as in the image, this process reads the directory itself.
 */

import { type ExecFileException, execFile, spawnSync } from "node:child_process";
import { existsSync, globSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { codeOf } from "../../../node/base/errors.ts";

export const ANSWER_MS = 3000;
const SHELL_OPTIONS = { encoding: "utf8", timeout: ANSWER_MS, maxBuffer: Number.POSITIVE_INFINITY } as const;

/**
 * Returns the relative paths that match the shell patterns, or undefined if the volume does not answer.
 * A missing or unreadable directory, such as another user's, counts as empty.
 */
export async function listNodeFiles(directory: string, patterns: readonly string[]): Promise<string[] | undefined> {
  const args = shellArgs(directory, `printf '%s\\n' ${patterns.join(" ")}`);
  const { error, stdout } = await new Promise<{ error: ExecFileException | null; stdout: string }>((settle) => {
    execFile("sh", args, SHELL_OPTIONS, (error, stdout) => settle({ error, stdout }));
  });
  if (error?.killed) return undefined;
  if (error) return globSync(patterns, { cwd: directory }).sort();
  // The shell prints a pattern itself if nothing matches it.
  return stdout.split("\n").filter((path) => path !== "" && !patterns.includes(path));
}

/**
 * Returns the text of the node's topology file, "" if there is none, or undefined if the volume does not answer.
 * @throws the error of node:fs if the file cannot be read.
 */
export function readNodeTopology(directory: string): string | undefined {
  const path = join(directory, "topology.json");
  const { stdout, status, error } = spawnSync("sh", shellArgs(directory, "exec cat topology.json"), {
    ...SHELL_OPTIONS,
    stdio: ["ignore", "pipe", "ignore"],
  });
  if (codeOf(error) === "ETIMEDOUT") return undefined;
  if (status === 0) return stdout;
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

function shellArgs(directory: string, command: string): string[] {
  return ["-c", `trap 'kill -KILL $!' TERM; (cd "$0" && ${command}) & wait $!`, resolve(directory)];
}
