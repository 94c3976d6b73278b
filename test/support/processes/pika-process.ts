/** Runs the program as a child process, and collects its output. Every harness that starts a node or a manager uses it. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { trackLogs } from "../runner/process-logs.ts";
import { waitFor } from "../wait-for.ts";
import { PIKA } from "./program.ts";

const SHOWN_CHARACTERS = 2000;

export interface ProcessOptions {
  /** The command line before the arguments. The default is today's launcher. */
  readonly program?: readonly [string, ...string[]];
  /** Variables that the child gets in addition to the test's own environment. */
  readonly environment?: Readonly<Record<string, string>>;
}

export class PikaProcess {
  readonly #child: ChildProcess;
  readonly #ended: Promise<number | string>;
  /** Standard output and standard error so far. */
  output = "";
  #isOutputComplete = false;

  constructor(args: readonly string[], { program = [PIKA], environment }: ProcessOptions = {}) {
    const [command, ...leading] = program;
    const env = { ...process.env, ...environment };
    const child = spawn(command, [...leading, ...args], { stdio: ["ignore", "pipe", "pipe"], env });
    this.#child = child;
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk: Buffer) => {
        this.output += chunk;
      });
    }
    const endLogs = trackLogs(() => ({ [`pika ${args.slice(0, 5).join(" ")}, pid ${child.pid}`]: this.output }));
    child.once("close", () => {
      this.#isOutputComplete = true;
      endLogs();
    });
    this.#ended = once(child, "close").then(([code, signal]) => (code as number | null) ?? (signal as string));
  }

  get pid(): number {
    return this.#child.pid as number;
  }

  get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** The end of the process's output, for error messages. */
  get lastOutput(): string {
    return this.output.slice(-SHOWN_CHARACTERS);
  }

  /** Resolves with the exit code, or with the signal that ended the process. `output` is complete by then. */
  ended(): Promise<number | string> {
    return this.#ended;
  }

  /** Waits until the output contains the text. @throws Error with the output, if the process ends first or the wait times out. */
  async says(text: string | RegExp, timeoutMs = 25_000): Promise<void> {
    const isSaid = () => (typeof text === "string" ? this.output.includes(text) : text.test(this.output));
    await waitFor(() => isSaid() || this.#isOutputComplete, { timeoutMs, what: `${text}` }).catch((error: Error) => {
      throw new Error(`${error.message}; it says: ${this.lastOutput}`);
    });
    if (!isSaid()) throw new Error(`it ended without saying ${text}; it said: ${this.lastOutput}`);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Sends the signal if the process still runs, and waits for its exit. */
  async stop(signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<number | string> {
    if (!this.hasEnded) this.#child.kill(signal);
    return await this.#ended;
  }
}
