/** Runs `pika import` as a child process, and measures its CPU time and memory. Linux only. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { cpuSecondsOf, pause } from "../harness/server-process.ts";

const POLL_MS = 20;

export class ImportProcess {
  readonly #child: ChildProcess;
  readonly #closed: Promise<unknown>;
  #text = "";
  #peakBytes = 0;

  /** Starts `pika import` of the checkout at `root`. */
  constructor(root: string, args: readonly string[]) {
    const child = spawn(join(root, "bin/pika"), ["import", ...args], { stdio: ["ignore", "pipe", "pipe"] });
    this.#child = child;
    this.#closed = once(child, "close");
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.#text += text;
      });
    }
  }

  get text(): string {
    return this.#text;
  }

  /** The peak resident memory (VmHWM), as of the last poll by `waitUntil` or `waitForSuccess`. */
  get peakBytes(): number {
    return this.#peakBytes;
  }

  cpuSeconds(): number {
    return cpuSecondsOf(this.#child.pid ?? 0);
  }

  /** @throws Error if the process ends first. */
  async waitUntil(isReached: () => boolean | Promise<boolean>): Promise<void> {
    for (;;) {
      const hadEnded = this.#hasEnded;
      if (await isReached()) return;
      if (hadEnded) throw new Error(`the import ended too early:\n${this.#text}`);
      this.#readPeak();
      await Promise.race([pause(POLL_MS), this.#hasEnded ? undefined : this.#closed]);
    }
  }

  /** @throws Error unless the process exits with 0. */
  async waitForSuccess(): Promise<void> {
    await this.waitUntil(() => this.#hasEnded);
    await this.#closed;
    const { exitCode, signalCode } = this.#child;
    if (exitCode !== 0) throw new Error(`the import ended with ${exitCode ?? signalCode}:\n${this.#text}`);
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#closed;
  }

  get #hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  #readPeak(): void {
    if (this.#hasEnded) return;
    // A process that has just exited has no VmHWM line.
    const kibibytes = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${this.#child.pid}/status`, "utf8"))?.[1];
    this.#peakBytes = Math.max(this.#peakBytes, 1024 * Number(kibibytes ?? 0));
  }
}
