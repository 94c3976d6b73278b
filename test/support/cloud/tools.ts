/** Checks for, builds and runs the programs that limited volumes and links need: system tools, volume.c and wire.c. */

import { execFile, spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../processes/program.ts";

export type CommandLine = readonly [string, ...string[]];

/** The command prefix for volume.c and wire.c, which must keep their timing while the processes under test use all cores. */
export const AT_HIGH_PRIORITY = ["nice", "-n", "-15"] as const;

const BUILT = join(ROOT, "node_modules/.cache/cloud");
const PROGRAMS = ["gcc", "ip", "nft", "nsenter", "setpriv", "losetup", "mkfs.ext4", "strace"];
const FILES = ["/dev/fuse", "/dev/net/tun", "/dev/loop-control", "/usr/include/fuse3"];
const execute = promisify(execFile);

/** Returns why this machine cannot limit volumes and links, or "" if it can. */
export function findCloudLack(): string {
  const lacks = [
    ...(process.getuid?.() === 0 ? [] : ["root"]),
    ...PROGRAMS.filter((name) => spawnSync("sh", ["-c", `command -v ${name}`]).status !== 0),
    ...FILES.filter((path) => !existsSync(path)),
  ];
  if (lacks.length === 0) return "";
  return `limited volumes and links need ${lacks.join(", ")}: run make test-tools as root on Linux`;
}

/** @throws Error that lists everything this machine lacks for limited volumes and links. */
export function requireCloudTools(): void {
  const lack = findCloudLack();
  if (lack !== "") throw new Error(lack);
}

/** Runs a program and returns its stdout. @throws Error with its stderr if the exit code is not 0. */
export async function runTool([program, ...args]: CommandLine, input = ""): Promise<string> {
  const running = execute(program, args);
  // Ignore EPIPE on stdin. If the program failed before reading its input, its exit code reports that.
  running.child.stdin?.on("error", () => undefined).end(input);
  return (await running).stdout;
}

/** Runs `ip` commands in a network namespace. `namespace` is the command prefix that enters it. */
export async function configure(namespace: CommandLine, commands: readonly string[]): Promise<void> {
  await runTool([...namespace, "ip", "-batch", "-"], `${commands.join("\n")}\n`);
}

/** Compiles volume.c or wire.c, and returns the path of the binary. Binaries are cached by the hash of their source. */
export async function buildTool(name: "volume" | "wire"): Promise<string> {
  const source = join(import.meta.dirname, `${name}.c`);
  const program = join(BUILT, `${name}-${hash("sha256", readFileSync(source)).slice(0, 16)}`);
  if (existsSync(program)) return program;
  mkdirSync(BUILT, { recursive: true });
  const scratch = mkdtempSync(`${program}-`);
  const libraries = name === "volume" ? ["-I/usr/include/fuse3", "-lfuse3", "-lm"] : ["-lm"];
  try {
    await runTool(["gcc", "-std=c23", "-O2", "-o", join(scratch, name), source, ...libraries]);
    renameSync(join(scratch, name), program);
  } finally {
    rmSync(scratch, { recursive: true });
  }
  return program;
}
