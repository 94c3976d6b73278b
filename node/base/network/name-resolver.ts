/**
 * Resolves host names so that one slow lookup cannot delay the others.
 *
 * Node runs getaddrinfo on at most two threads of libuv's pool, and cannot cancel it. So two names that get no answer block all
 * other lookups. This resolver tries getaddrinfo first. After PATIENCE_MS without an answer, it also queries DNS through
 * direct-lookup.ts, which needs no thread.
 *
 * Invariants
 * 1. At most one getaddrinfo runs, so the other threads stay free for fsync and the database.
 * 2. Identical queries share one lookup. A queued query is dropped when no caller waits for it any more.
 */

import type { LookupAddress } from "node:dns";
import type { Clock } from "../clock.ts";
import type { NameQuery } from "./direct-lookup.ts";

const PATIENCE_MS = 100;

type Addresses = Promise<LookupAddress[]>;

export interface Query extends NameQuery {
  /** The flags of getaddrinfo. */
  readonly hints: number;
}

export interface NameResolverDeps {
  readonly clock: Clock;
  readonly askSystem: (query: Query) => Addresses;
  readonly askDirectly: (query: Query) => Addresses;
}

interface SystemLookup extends PromiseWithResolvers<LookupAddress[]> {
  readonly query: Query;
  waiterCount: number;
  startedMs?: number;
}

export class NameResolver {
  readonly #deps: NameResolverDeps;
  /** The pending getaddrinfo calls by query, in order of arrival. Only the first is running. */
  readonly #queue = new Map<string, SystemLookup>();
  readonly #direct = new Map<string, Addresses>();

  constructor(deps: NameResolverDeps) {
    this.#deps = deps;
  }

  async lookUp(query: Query): Addresses {
    const { clock } = this.#deps;
    const key = JSON.stringify(query);
    const system = this.#queue.get(key) ?? { ...Promise.withResolvers<LookupAddress[]>(), query, waiterCount: 0 };
    this.#queue.set(key, system);
    system.waiterCount++;
    const busyMs = clock.monotonicMs() - this.#startFirst();
    const direct = Promise.withResolvers<LookupAddress[]>();
    const timer = clock.after(Math.max(0, PATIENCE_MS - busyMs), () => {
      this.#askDirectly(key, query).then(direct.resolve, (error) => {
        // The fallback lookup through c-ares failed. Report that only if getaddrinfo has not started on this name.
        // Otherwise wait for getaddrinfo, which may find the name in another source, such as mDNS.
        if (system.startedMs === undefined) direct.reject(error);
      });
    });
    try {
      return await Promise.race([system.promise, direct.promise]);
    } finally {
      timer.cancel();
      if (--system.waiterCount === 0 && system.startedMs === undefined) this.#queue.delete(key);
    }
  }

  /**
   * Starts the oldest queued lookup, unless it is already running.
   * Returns its start time, or the current time if the queue is empty.
   */
  #startFirst(): number {
    const nowMs = this.#deps.clock.monotonicMs();
    const [key, first] = this.#queue.entries().next().value ?? [];
    if (key === undefined || first === undefined) return nowMs;
    if (first.startedMs !== undefined) return first.startedMs;
    first.startedMs = nowMs;
    const startNext = () => {
      this.#queue.delete(key);
      this.#startFirst();
    };
    this.#deps.askSystem(first.query).finally(startNext).then(first.resolve, first.reject);
    return nowMs;
  }

  #askDirectly(key: string, query: Query): Addresses {
    const addresses = this.#direct.get(key) ?? this.#deps.askDirectly(query).finally(() => this.#direct.delete(key));
    this.#direct.set(key, addresses);
    return addresses;
  }
}
