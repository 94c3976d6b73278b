/**
 * Runs an application as a child process. The application finds its server in REDIS_URL.
 * A Sentinel client takes only the login from that URL, and the ports of its Sentinels from SENTINEL_PORTS.
 * The application and the runner exchange lines on standard input and output:
 * 1. The application does the first half of its job, prints `half done`, and waits for a line on its input.
 * 2. It makes one write whose request contains `in-flight`. The runner kills the leader while that write is unanswered.
 * 3. It prints `write ok` or `write failed: ERROR`, and waits for another line, which says that the leader is dead.
 * 4. It checks that a successful write took effect once. A failed write must have had no effect, and is repeated.
 * 5. It does the second half, checks the results of both, and exits with 0.
 * It reports an error that it survives in a line that begins with `error event:` or `not yet:`.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { waitFor } from "../support/wait-for.ts";

/** The deadline for an application that hangs. Applications have shorter timeouts, whose errors name what they waited for. */
const HALF_DEADLINE_MS = 120_000;
const KEPT_OUTPUT_LENGTH = 6000;

export class ApplicationProcess {
  readonly #child: ChildProcess;
  #output = "";
  #isHalfDone = false;
  #writeOutcome: string | undefined;
  #firstError: string | undefined;
  #exit: number | string | undefined;

  constructor(command: readonly string[], folder: string, variables: Readonly<Record<string, string>>) {
    const [program = "", ...args] = command;
    // The application gets its own process group, so that `stop` also kills the workers that it starts.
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

  /** The latest output of the application and its workers. */
  get output(): string {
    return this.#output;
  }

  /** @throws Error if the application exits or hangs before it prints `half done`. */
  async awaitFirstHalf(): Promise<void> {
    const isOver = () => this.#isHalfDone || this.#exit !== undefined;
    await waitFor(isOver, { timeoutMs: HALF_DEADLINE_MS, what: "its first half" });
    if (!this.#isHalfDone) throw new Error(`it ended with ${this.#exit} in its first half`);
  }

  /** The result of the write during the kill: `ok` or `failed: ERROR`. Undefined until that write has returned. */
  get writeOutcome(): string | undefined {
    return this.#writeOutcome;
  }

  /** The first error that the application has reported and survived. */
  get firstError(): string | undefined {
    return this.#firstError;
  }

  beginWrite(): void {
    this.#child.stdin?.write("write\n");
  }

  /** Lets the application continue after the leader was killed. @throws Error if it has already exited, hangs, or exits with an error. */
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
    this.#firstError ??= /^(?:error event|not yet): (.*)\n/m.exec(output)?.[1];
    this.#output = output.slice(-KEPT_OUTPUT_LENGTH);
  }
}
