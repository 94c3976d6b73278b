/** A reloadable cluster secret for long-running clients, such as the console, which can outlive a secret rotation. */

import { type SecretSource, secretsOf } from "../../../node/base/auth/cluster-secret.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";

/** The minimum time between reloads, because each may run kubectl. */
const MIN_INTERVAL_MS = 5000;

export class RereadSecret implements SecretSource {
  readonly #read: (() => Promise<string>) | undefined;
  readonly #clock: Clock;
  #secret: string | SecretSource;
  #last: { readonly atMs: number; readonly done: Promise<void> } | undefined;

  constructor(secret: string | SecretSource, read: (() => Promise<string>) | undefined, clock: Clock) {
    this.#secret = secret;
    this.#read = read;
    this.#clock = clock;
  }

  get secrets(): readonly string[] {
    return secretsOf(this.#secret);
  }

  /** Reloads the secret. Keeps the current secret if that fails. */
  reread(): Promise<void> {
    const atMs = this.#clock.monotonicMs();
    if (!this.#last || atMs - this.#last.atMs >= MIN_INTERVAL_MS) this.#last = { atMs, done: this.#readNow() };
    return this.#last.done;
  }

  async #readNow(): Promise<void> {
    try {
      this.#secret = (await this.#read?.()) || this.#secret;
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
    }
  }
}
