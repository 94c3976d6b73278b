/** The programs behind limited volumes and links: those of the system, and the two C programs of this folder. */

import { execFile, spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../processes/program.ts";

export type CommandLine = readonly [string, ...string[]];

/** A volume or a link must keep its pace while the processes that use it fill the cores. */
export const AT_HIGH_PRIORITY = ["nice", "-n", "-15"] as const;

const BUILT = join(ROOT, "node_modules/.cache/cloud");
const PROGRAMS = ["gcc", "ip", "nft", "nsenter", "setpriv", "losetup", "mkfs.ext4", "strace"];
const FILES = ["/dev/fuse", "/dev/net/tun", "/dev/loop-control", "/usr/include/fuse3"];
const execute = promisify(execFile);

/** @throws Error that names all that this machine lacks. */
export function requireCloudTools(): void {
  const lacks = [
    ...(process.getuid?.() === 0 ? [] : ["root"]),
    ...PROGRAMS.filter((name) => spawnSync("sh", ["-c", `command -v ${name}`]).status !== 0),
    ...FILES.filter((path) => !existsSync(path)),
  ];
  if (lacks.length === 0) return;
  throw new Error(`limited volumes and links need ${lacks.join(", ")}: run make test-tools as root on Linux`);
}

/** Returns the standard output. @throws Error with the standard error, unless the exit code is 0. */
export async function runTool([program, ...args]: CommandLine, input = ""): Promise<string> {
  const running = execute(program, args);
  // The exit code reports a program that ended before it read its input.
  running.child.stdin?.on("error", () => undefined).end(input);
  return (await running).stdout;
}

/** Runs commands of `ip` in a namespace. */
export async function configure(namespace: CommandLine, commands: readonly string[]): Promise<void> {
  await runTool([...namespace, "ip", "-batch", "-"], `${commands.join("\n")}\n`);
}

/** Compiles a program of this folder, once for each version of its source, and returns its path. */
export async function buildTool(name: "volume" | "wire"): Promise<string> {
  const source = join(import.meta.dirname, `${name}.c`);
  const program = join(BUILT, `${name}-${hash("sha256", readFileSync(source)).slice(0, 16)}`);
  if (existsSync(program)) return program;
  mkdirSync(BUILT, { recursive: true });
  const scratch = mkdtempSync(`${program}-`);
  const libraries = name === "volume" ? ["-I/usr/include/fuse3", "-lfuse3", "-lm"] : ["-lm"];
  try {
    await runTool(["gcc", "-O2", "-o", join(scratch, name), source, ...libraries]);
    renameSync(join(scratch, name), program);
  } finally {
    rmSync(scratch, { recursive: true });
  }
  return program;
}
