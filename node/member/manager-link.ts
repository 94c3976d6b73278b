/**
 * Sends a node's calls to the managers. Both sides prove that they know the cluster secret.
 * A call goes to the leading manager if that is known, and otherwise to each manager in turn.
 * Invariants:
 * - After a failure, the next call goes to the next manager.
 *   Several calls that fail at the same manager advance the target only once.
 * - When a new leader becomes known, calls in flight are aborted and sent to it. So every call must be safe to repeat.
 * - The list of managers holds the configured URLs, plus those that managers report. It is never empty.
 */

import type { SecretSource } from "../base/auth/cluster-secret.ts";
import type { ProvenCaller } from "../base/auth/proven-caller.ts";
import { type Clock, every } from "../base/clock.ts";
import type { HttpReply } from "../base/network/http-client.ts";
import type { TlsSource } from "../base/tls/credentials.ts";

export interface ManagerLinkOptions {
  /** Base URLs of the managers that are known at the start, `http://host:9230`; at least one. */
  readonly managers: readonly string[];
  readonly secret: string | SecretSource;
  /** The certificate to present to managers, and the CA to verify them with. Used only for https URLs. */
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
  /**
   * Whether the call is also sent to other managers while there is no reply.
   * The duplicates may reach the leader late and in any order.
   */
  readonly isHedged?: boolean | undefined;
}

export type ManagerCaller = Pick<ProvenCaller, "call" | "close">;

const HEDGE_MS = 300;

export class ManagerLink {
  readonly #caller: ManagerCaller;
  readonly #clock: Clock;
  readonly #configured: readonly string[];
  #managers: readonly string[];
  /** Where the next call goes. */
  #target: string;
  /** The URL of the leading manager, as a manager last reported it. */
  #leaderUrl: string | undefined;
  /** The calls in flight: each call's abort controller, and the URL that it was sent to. */
  readonly #open = new Map<AbortController, string>();

  constructor(options: Pick<ManagerLinkOptions, "managers">, caller: ManagerCaller, clock: Clock) {
    this.#caller = caller;
    this.#clock = clock;
    this.#configured = options.managers.map((url) => url.replace(/\/+$/, ""));
    this.#managers = [...new Set(this.#configured)];
    this.#target = this.#managers[0] ?? "";
  }

  /** Base URLs of all managers that are known. */
  get managers(): readonly string[] {
    return this.#managers;
  }

  /** Updates the list of managers and the leader from a manager's reply. The configured URLs stay in the list. */
  learn(managers: readonly string[], leaderUrl: string | undefined): void {
    this.#managers = [...new Set([...managers, ...this.#configured])];
    this.#target = leaderUrl ?? this.#managers[0] ?? "";
    if (leaderUrl === undefined || leaderUrl === this.#leaderUrl) return;
    this.#leaderUrl = leaderUrl;
    for (const [open, url] of this.#open) if (url !== leaderUrl) open.abort();
  }

  /**
   * @throws OperatingError `HttpFailed` if there is no reply,
   * or `ManagerUnproven` if the reply does not prove the cluster secret.
   */
  async call(call: ManagerCall): Promise<HttpReply> {
    const body = call.body && JSON.stringify(call.body);
    for (;;) {
      call.signal.throwIfAborted();
      const url = this.#target;
      const open = new AbortController();
      const giveUp = () => open.abort();
      let unansweredCount = 0;
      const send = (baseUrl: string) => {
        unansweredCount++;
        return this.#caller.call({ ...call, baseUrl, body, signal: open.signal }).finally(() => unansweredCount--);
      };
      call.signal.addEventListener("abort", giveUp);
      this.#open.set(open, url);
      try {
        const reply = await (call.isHedged ? this.#hedge(url, send) : send(url));
        if (reply.status === 503) this.#moveOn(url);
        return reply;
      } catch (error) {
        if (open.signal.aborted) continue;
        this.#moveOn(url);
        throw error;
      } finally {
        call.signal.removeEventListener("abort", giveUp);
        this.#open.delete(open);
        if (unansweredCount > 0) giveUp();
      }
    }
  }

  close(): void {
    this.#caller.close();
  }

  /**
   * Calls `first`, and another manager every HEDGE_MS. Returns the outcome of `first`, unless another manager succeeds sooner.
   * The first call stays open, so the reply of a slow leader still counts.
   */
  async #hedge(first: string, send: (url: string) => Promise<HttpReply>): Promise<HttpReply> {
    const { promise, resolve, reject } = Promise.withResolvers<HttpReply>();
    const idle = this.#managers.filter((url) => url !== first);
    const askAnother = async (): Promise<void> => {
      const url = idle.shift();
      if (url === undefined) return;
      const reply = await send(url).catch(() => undefined);
      if (reply?.status === 200) resolve(reply);
      else idle.push(url);
    };
    const timer = every(this.#clock, HEDGE_MS, () => void askAnother());
    send(first).then(resolve, reject);
    return await promise.finally(() => timer.cancel());
  }

  #moveOn(failed: string): void {
    if (failed !== this.#target) return;
    this.#target = this.#managers[(this.#managers.indexOf(failed) + 1) % this.#managers.length] ?? "";
  }
}
