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

  /** What makes a program go by this clock. */
  get environment(): Readonly<Record<string, string>> {
    const faketime = { FAKETIME_TIMESTAMP_FILE: this.#file, FAKETIME_NO_CACHE: "1", DONT_FAKE_MONOTONIC: "1" };
    // Redis's own allocator reads the clock, which allocates here. The C library's comes before it.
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

  /** Makes the read of a store that is being timed seem slow, so that the node goes over to asynchronous reads. */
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
    // The library reads the fraction as a float, so the file has the middle of the millisecond.
    writeFileSync(`${this.#file}.next`, new Date(this.wallMs()).toISOString().replace("T", " ").replace("Z", "5\n"));
    renameSync(`${this.#file}.next`, this.#file);
  }

  close(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
