/**
 * An application as a process. It finds its server in REDIS_URL, and talks to the runner in lines.
 * A Sentinel client takes only the login from that URL, and the ports of its Sentinels from SENTINEL_PORTS.
 * 1. It does the first half of its job, prints `half done`, and waits for a line on its input.
 * 2. It makes one write whose request contains `in-flight`. The runner kills the leader while that write is unanswered.
 * 3. It prints `write ok` or `write failed: ERROR`, and waits for another line, which says that the leader is dead.
 * 4. It checks that the write took effect once if it succeeded. If it failed, it must have had no effect, and is repeated.
 * 5. It does the second half, checks the results of both, and exits with 0.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { waitFor } from "../support/wait-for.ts";

/** Only ends what hangs. The applications give up sooner, and say what they waited for. */
const HALF_DEADLINE_MS = 120_000;
const KEPT_OUTPUT_LENGTH = 6000;

export class ApplicationProcess {
  readonly #child: ChildProcess;
  #output = "";
  #isHalfDone = false;
  #writeOutcome: string | undefined;
  #exit: number | string | undefined;

  constructor(command: readonly string[], folder: string, variables: Readonly<Record<string, string>>) {
    const [program = "", ...args] = command;
    // In a group of its own, it can be ended together with the workers that it starts.
    this.#child = spawn(program, args, { cwd: folder, env: { ...process.env, ...variables }, detached: true });
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream?.on("data", (chunk) => this.#hear(chunk));
    this.#child.stdin?.on("error", () => undefined);
    this.#child.once("error", (error) => {
      this.#exit = error.message;
    });
    this.#child.once("exit", (code, signal) => {
      this.#exit = code ?? `${signal}`;
    });
  }

  /** The end of what it and its workers wrote. */
  get output(): string {
    return this.#output;
  }

  /** @throws Error if it ends or hangs before the half. */
  async awaitFirstHalf(): Promise<void> {
    const isOver = () => this.#isHalfDone || this.#exit !== undefined;
    await waitFor(isOver, { timeoutMs: HALF_DEADLINE_MS, what: "its first half" });
    if (!this.#isHalfDone) throw new Error(`it ended with ${this.#exit} in its first half`);
  }

  /** `ok` or `failed: ERROR`. Undefined until the write of step 2 has returned. */
  get writeOutcome(): string | undefined {
    return this.#writeOutcome;
  }

  beginWrite(): void {
    this.#child.stdin?.write("write\n");
  }

  /** @throws Error unless it exits with 0, and only after it was told to go on. */
  async runSecondHalf(): Promise<void> {
    if (this.#exit !== undefined) throw new Error(`it ended with ${this.#exit} between the halves`);
    const isOver = () => this.#writeOutcome !== undefined || this.#exit !== undefined;
    await waitFor(isOver, { timeoutMs: HALF_DEADLINE_MS, what: "its write to return" });
    this.#child.stdin?.write("killed\n");
    await waitFor(() => this.#exit !== undefined, { timeoutMs: HALF_DEADLINE_MS, what: "its second half" });
    if (this.#exit !== 0) throw new Error(`it ended with ${this.#exit} in its second half`);
  }

  stop(): void {
    if (this.#child.pid === undefined) return;
    try {
      process.kill(-this.#child.pid, "SIGKILL");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }

  #hear(chunk: Buffer): void {
    const output = this.#output + chunk;
    this.#isHalfDone ||= /^half done$/m.test(output);
    this.#writeOutcome ??= /^write (ok|failed: .*)\n/m.exec(output)?.[1];
    this.#output = output.slice(-KEPT_OUTPUT_LENGTH);
  }
}
