/**
 * A process tree with its own network, mount and PID namespaces, in which a whole test cluster runs. Needs root.
 * No route leads out of the tree, and the host's firewall rules and mounts stay untouched.
 * Killing the tree's PID 1 removes all its processes, mounts and interfaces. The tree also dies with the process that started it.
 */

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { waitFor } from "../../support/wait-for.ts";
import { Child } from "../control-plane/child.ts";
import { programPath } from "../tool-cache.ts";

/** The folders that the cluster's programs write to. Each gets a private tmpfs, so the host's own folders stay untouched. */
const PRIVATE_FOLDERS = ["/run", "/var/lib/kubelet", "/var/lib/cni", "/var/lib/containerd", "/var/log"];

export class SealedTree {
  #child: Child | undefined;
  #pid = 0;

  /** @param options.log the file that receives the output of the tree's PID 1. */
  async start(options: { readonly log: string }): Promise<void> {
    const flags = ["--net", "--mount", "--pid", "--fork", "--kill-child=SIGKILL", "--mount-proc"];
    const command = ["unshare", ...flags, "--propagation", "private", programPath("pause")];
    const child = new Child(command, options);
    this.#child = child;
    const first = await waitFor(() => child.innerPid ?? !child.isRunning, { what: "a sealed process tree" });
    if (typeof first !== "number") throw new Error(`unshare ended: ${child.lastWords}`);
    this.#pid = first;
    await waitFor(() => readFileSync(`/proc/${first}/comm`, "utf8").trim() === "pause");
    const tmpfs = PRIVATE_FOLDERS.map((folder) => `mkdir -p ${folder} && mount -t tmpfs tmpfs ${folder}`);
    await this.shell(["set -e", "mount --make-rshared /", ...tmpfs].join("\n"));
  }

  /** The host's pid for the tree's PID 1. */
  get pid(): number {
    return this.#pid;
  }

  /** Prefixes a command line so that it runs in the tree's namespaces. */
  enter(command: readonly string[]): string[] {
    const place = ["nsenter", "--target", `${this.#pid}`, "--net", "--mount", "--pid", "--"];
    return [...place, "setpriv", "--pdeathsig", "SIGKILL", ...command];
  }

  /** Runs a command in the tree, and returns its stdout. Rejects with its stderr if it fails. */
  run(command: readonly string[], input = ""): Promise<string> {
    const [program = "", ...args] = this.enter(command);
    return new Promise((resolve, reject) => {
      const child = execFile(program, args, { maxBuffer: 64 << 20 }, (error, stdout, stderr) => {
        if (error) reject(new Error(`${command.join(" ").slice(0, 300)}: ${stderr || error.message}`));
        else resolve(stdout);
      });
      child.stdin?.on("error", () => undefined);
      child.stdin?.end(input);
    });
  }

  shell(script: string): Promise<string> {
    return this.run(["sh", "-s"], script);
  }

  /** Kills the tree, and resolves when all its processes are gone. PID 1 of a namespace is always the last to go. */
  async stop(): Promise<void> {
    await this.#child?.end();
    if (this.#pid > 0) await waitFor(() => startTimeOf(this.#pid) === undefined, { what: "the end of the tree" });
  }
}

/** Kills a leftover tree by killing its PID 1. Does nothing if the start time shows that the pid has been reused. */
export async function endLeftTree(pid: number, startedAt: string): Promise<void> {
  if (startTimeOf(pid) !== startedAt) return;
  process.kill(pid, "SIGKILL");
  await waitFor(() => startTimeOf(pid) !== startedAt, { what: "the end of a left tree" });
}

/**
 * Returns a process's start time in clock ticks since boot, or undefined if there is no such process.
 * A pid and a start time together identify a process even if pids are reused.
 */
export function startTimeOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19];
  } catch {
    return undefined;
  }
}
