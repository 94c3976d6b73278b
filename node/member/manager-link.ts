/**
 * A node's calls to the managers: proven both ways, to the leader where it is known, else to each in turn.
 * Invariants: one call goes to one manager; a failure moves on to the next one for the next call. The list of managers
 * starts from the configuration and grows by what managers say; it is never empty.
 */

import type { SecretSource } from "../base/cluster-secret.ts";
import type { HttpReply } from "../base/http-client.ts";
import type { ProvenCaller } from "../base/proven-caller.ts";
import type { TlsSource } from "../base/tls-credentials.ts";

export interface ManagerLinkOptions {
  /** Base URLs of the managers that are known at the start, `http://host:9230`; at least one. */
  readonly managers: readonly string[];
  readonly secret: string | SecretSource;
  /** What managers are shown and known by: for https: only. */
  readonly tls?: TlsSource | undefined;
}

export interface ManagerCall {
  readonly method: string;
  readonly path: string;
  readonly body?: object | undefined;
  /** The cluster that the node belongs to; undefined before it joined one. */
  readonly cluster: string | undefined;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export type ManagerCaller = Pick<ProvenCaller, "call" | "close">;

export class ManagerLink {
  readonly #caller: ManagerCaller;
  readonly #configured: readonly string[];
  #managers: readonly string[];
  #next = 0;
  #leaderUrl: string | undefined;

  constructor(options: Pick<ManagerLinkOptions, "managers">, caller: ManagerCaller) {
    this.#caller = caller;
    this.#configured = options.managers.map((url) => url.replace(/\/+$/, ""));
    this.#managers = this.#configured;
  }

  /** Base URLs of all managers that are known. */
  get managers(): readonly string[] {
    return this.#managers;
  }

  /** Takes the list and the leader that a manager named. The configured ones stay known. */
  learn(managers: readonly string[], leaderUrl: string | undefined): void {
    this.#managers = [...new Set([...managers, ...this.#configured])];
    this.#leaderUrl = leaderUrl;
  }

  /**
   * Calls one manager.
   * @throws OperatingError `HttpFailed` without an answer, `ManagerUnproven` where it does not prove the secret.
   */
  async call(call: ManagerCall): Promise<HttpReply> {
    const baseUrl = this.#leaderUrl ?? this.#managers[this.#next % this.#managers.length] ?? "";
    try {
      const reply = await this.#caller.call({ ...call, baseUrl, body: call.body && JSON.stringify(call.body) });
      if (reply.status === 503) this.#moveOn();
      return reply;
    } catch (error) {
      if (!call.signal.aborted) this.#moveOn();
      throw error;
    }
  }

  close(): void {
    this.#caller.close();
  }

  #moveOn(): void {
    this.#leaderUrl = undefined;
    this.#next++;
  }
}
