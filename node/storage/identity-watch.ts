/**
 * Stops a node whose identity file is gone, as when its volume is emptied while it runs.
 * Its open files still work, so it would otherwise go on acknowledging writes that no restart can find.
 */

import { access } from "node:fs/promises";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { codeOf, OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";

export const IDENTITY_GONE = "IdentityGone";

/** Shorter than the time after which a leader asks to drop a failed follower, and so relies on its own disk alone. */
const CHECK_EVERY_MS = 250;

export interface IdentityWatchDeps {
  readonly clock: Clock;
  readonly log: Pick<Logger, "error">;
  /** Stops the node in order, so that it hands its slots over with all their writes. */
  readonly stop: (reason: OperatingError) => void;
}

export class IdentityWatch implements Service {
  readonly #path: string;
  readonly #deps: IdentityWatchDeps;
  #timer: Timer | undefined;
  #isChecking = false;

  constructor(path: string, deps: IdentityWatchDeps) {
    this.#path = path;
    this.#deps = deps;
  }

  async start(): Promise<void> {
    this.#timer = every(this.#deps.clock, CHECK_EVERY_MS, () => void this.#check());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    // Other errors mean a failing disk, which the log and the database report.
    const code = await access(this.#path).catch(codeOf);
    this.#isChecking = false;
    if (code !== "ENOENT" || this.#timer === undefined) return;
    await this.stop();
    const error = new OperatingError(
      IDENTITY_GONE,
      `${this.#path} is gone, so the data directory was emptied or unmounted: the node stops; on an empty directory, it starts as a new node`,
      { data: { path: this.#path } },
    );
    this.#deps.log.error({ error }, "the node's identity file is gone");
    this.#deps.stop(error);
  }
}
