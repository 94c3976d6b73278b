/**
 * Runs a program of the test cluster as a child process, with its output in a log file.
 * The child dies with its parent even if the parent is killed, through `setpriv --pdeathsig`. Linux only.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { SystemClock, type Timer } from "../../../node/base/clock.ts";

const clock = new SystemClock();

/** Lets the heap of a Go program grow by 400 % between garbage collections. Test machines have more spare memory than CPU. */
const GOGC = "400";

export class Child {
  readonly name: string;
  readonly #log: string;
  readonly #process: ChildProcess;
  readonly #ended: Promise<void>;

  /** @param command the program and its arguments. */
  constructor(command: readonly string[], options: { readonly log: string; readonly name?: string }) {
    this.name = options.name ?? basename(command[0] ?? "");
    this.#log = options.log;
    const out = openSync(options.log, "a", 0o600);
    const args = ["--pdeathsig", "SIGKILL", ...command];
    this.#process = spawn("setpriv", args, { stdio: ["ignore", out, out], env: { GOGC, ...process.env } });
    closeSync(out);
    this.#ended = new Promise((resolve) => {
      this.#process.once("exit", () => resolve());
      this.#process.once("error", () => resolve());
    });
  }

  get isRunning(): boolean {
    return this.#process.pid !== undefined && this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /**
   * The pid of this process's first child, which is the program that `unshare` or `nsenter` runs.
   * Undefined until there is one.
   */
  get innerPid(): number | undefined {
    return this.#process.pid === undefined ? undefined : childrenOf(this.#process.pid)[0];
  }

  /**
   * The tail of the log.
   * If a Go program has crashed, this is the crash message instead, without the stacks of all goroutines.
   */
  get lastWords(): string {
    const log = readFileSync(this.#log, "utf8");
    const crash = this.isRunning
      ? undefined
      : [...log.matchAll(/^(fatal error: |panic: |SIG[A-Z]+: |F\d{4} )/gm)].at(-1);
    return crash === undefined ? log.slice(-2000) : log.slice(crash.index, crash.index + 700);
  }

  /** Sends the signal to the process and its direct children, because `nsenter` runs the real program as its child. */
  signal(signal: NodeJS.Signals): void {
    if (!this.isRunning) return;
    for (const pid of childrenOf(this.#process.pid as number)) signalIfThere(pid, signal);
    this.#process.kill(signal);
  }

  /**
   * Slows the process down by alternating between SIGSTOP for `pauseMs` and SIGCONT for `runMs`.
   * Returns a function that restores full speed.
   */
  slowDown(share: { readonly runMs: number; readonly pauseMs: number }): () => void {
    let timer: Timer | undefined;
    const pause = (): void => {
      this.signal("SIGSTOP");
      timer = clock.after(share.pauseMs, run);
    };
    const run = (): void => {
      this.signal("SIGCONT");
      timer = clock.after(share.runMs, pause);
    };
    pause();
    return () => {
      timer?.cancel();
      this.signal("SIGCONT");
    };
  }

  /** Sends the signal to the process, and resolves when it has exited. */
  async end(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    // A process that is paused by SIGSTOP would not handle SIGTERM.
    this.signal("SIGCONT");
    this.signal(signal);
    await this.#ended;
  }
}

/** Sends a signal, and ignores the error if the process has already exited. */
function signalIfThere(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

function childrenOf(pid: number): number[] {
  try {
    return readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean).map(Number);
  } catch {
    return [];
  }
}
