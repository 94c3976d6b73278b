/** A clock shared by our nodes and a redis-server. It moves only when the test advances it. Timers run in real time. */

import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Clock, SystemClock, type Timer } from "../../node/base/clock.ts";

const SLOW_READ_MS = 0.9;
const START_MS = Date.UTC(2030, 0, 1);

/** Debian's libfaketime, which makes redis-server read its time from a file. */
export const FAKETIME_LIBRARY = ["", ...readdirSync("/usr/lib")]
  .map((folder) => join("/usr/lib", folder, "faketime/libfaketime.so.1"))
  .find((path) => existsSync(path));

export class SharedClock implements Clock {
  readonly #system = new SystemClock({ keepsAlive: true });
  readonly #folder = mkdtempSync(join(tmpdir(), "pika-clock-"));
  readonly #file = join(this.#folder, "now");
  #passedMs = 0;
  #readMs = 0;

  constructor() {
    this.advance(0);
  }

  /** The environment variables that make a child process use this clock. */
  get environment(): Readonly<Record<string, string>> {
    const faketime = { FAKETIME_TIMESTAMP_FILE: this.#file, FAKETIME_NO_CACHE: "1", DONT_FAKE_MONOTONIC: "1" };
    // Preload libc, so that its malloc replaces Redis's allocator.
    // That allocator reads the clock, and libfaketime's clock allocates memory in turn.
    return { ...faketime, LD_PRELOAD: `${FAKETIME_LIBRARY} libc.so.6`, TZ: "UTC" };
  }

  wallMs(): number {
    return START_MS + this.#passedMs;
  }

  monotonicMs(): number {
    const nowMs = this.#passedMs + this.#readMs;
    this.#readMs = 0;
    return nowMs;
  }

  /** Makes the store read that the node is currently timing appear slow, so that the node switches to asynchronous reads. */
  slowRead(): void {
    this.#readMs = SLOW_READ_MS;
    queueMicrotask(() => {
      this.#readMs = 0;
    });
  }

  after(delayMs: number, run: () => void): Timer {
    return this.#system.after(delayMs, run);
  }

  advance(byMs: number): void {
    this.#passedMs += byMs;
    // Write the middle of the millisecond. libfaketime parses the fraction as a float, which could round to the previous one.
    writeFileSync(`${this.#file}.next`, new Date(this.wallMs()).toISOString().replace("T", " ").replace("Z", "5\n"));
    renameSync(`${this.#file}.next`, this.#file);
  }

  close(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
