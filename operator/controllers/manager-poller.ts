/**
 * Polls a cluster's managers on behalf of the PikaCluster and all its PikaTables.
 * One poll fetches the status, desired state, nodes and tables, and is shared for a second.
 * Invariants:
 * - A caller that arrives while a poll is in flight shares its result or its error.
 * - A caller never gets a poll that began before its own last write to the managers.
 * - A newly elected manager counts as unavailable until it has heard from all nodes, because its view of them may be wrong.
 */

import { crc32 } from "node:zlib";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { type LeadingManager, SETTLING } from "./core/cluster-observation.ts";
import type { ManagerPort } from "./manager-port.ts";

export type ManagerPoll = Omit<LeadingManager, "kind">;

/**
 * Identifies who asks for a poll. `cluster` is the PikaCluster's `namespace/name`.
 * `object` names the resource that is being reconciled, including its kind, such as `PikaTable orders`.
 */
export interface Caller {
  readonly cluster: string;
  readonly object: string;
}

interface CachedPoll {
  readonly port: ManagerPort;
  readonly startedMs: number;
  readonly answer: Promise<ManagerPoll>;
  isInFlight: boolean;
}

/** How long the result of a poll is shared. */
const SHARED_MS = 1000;
/** The poll interval for idle clusters and tables. Polling is needed because nodes fail and return without a Kubernetes event. */
const IDLE_INTERVAL_MS = 5000;
/** The most idle polls per second across all clusters. With many clusters the interval grows, which bounds the CPU use. */
const POLLS_PER_SECOND = 40;

/** A manager outage shorter than this is not reported. It is usually an election or a busy machine. */
const BRIEF_MS = 15_000;
/** The error codes of transient poll failures. */
const TRANSIENT_CODES: ReadonlySet<string | undefined> = new Set(["ManagerUnavailable", "NoLeader", SETTLING]);

const JUST_ELECTED = "a manager was just elected and has not heard from all nodes yet";

const READS: ReadonlySet<string | symbol> = new Set([
  "status",
  "cluster",
  "nodes",
  "tables",
  "backups",
  "restartSafety",
  "close",
]);

export class ManagerPoller {
  readonly #clock: Clock;
  readonly #cached = new Map<string, CachedPoll>();
  /** By cluster: the start time of the first failed poll since the last successful one. */
  readonly #failingSinceMs = new Map<string, number>();
  /** By cluster and object: when the object's reconcile last wrote to the managers. */
  readonly #sentMs = new Map<string, Map<string, number>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the result of the cluster's latest poll if that is recent, and otherwise starts a new poll.
   * A poll is never reused if it began before the caller's last write to the managers completed. So callers see their own writes.
   * @throws the error of a failed poll.
   */
  poll(port: ManagerPort, caller: Caller): Promise<ManagerPoll> {
    const cached = this.#cached.get(caller.cluster);
    const isNew = cached?.port === port && (cached.isInFlight || this.#ageMs(cached) < SHARED_MS);
    const isShared = isNew && cached.startedMs > this.#lastSentMs(caller);
    return (isShared ? cached : this.#begin(port, caller.cluster)).answer;
  }

  /**
   * Returns how long a caller that has just written to the managers should wait for the next shared poll.
   * Asking earlier would cause an extra poll.
   * Returns 0 if the latest poll began after the write, or if a new poll is already due.
   */
  behindMs(caller: Caller): number {
    const cached = this.#cached.get(caller.cluster);
    if (!cached || cached.startedMs > this.#lastSentMs(caller)) return 0;
    return Math.max(0, SHARED_MS - this.#ageMs(cached));
  }

  /**
   * The delay until a cluster's next idle poll. All objects of a cluster wake at the same moment, so that one poll serves them
   * all. Different clusters are spread across the interval.
   */
  idleDelayMs(cluster: string): number {
    const everyMs = Math.max(IDLE_INTERVAL_MS, (this.#cached.size * 1000) / POLLS_PER_SECOND);
    const phaseMs = (crc32(cluster) / 2 ** 32) * everyMs;
    const leftMs = everyMs - ((this.#clock.monotonicMs() + phaseMs) % everyMs);
    return leftMs < SHARED_MS ? leftMs + everyMs : leftMs;
  }

  /** Whether `error` is transient and the cluster's polls have been failing for less than `BRIEF_MS`. */
  isBrief(cluster: string, error: unknown): boolean {
    if (!isTransient(error)) return false;
    const sinceMs = this.#failingSinceMs.get(cluster);
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs < BRIEF_MS;
  }

  /** Wraps `port` so that each write through it makes earlier polls stale for this caller. */
  trackWrites(port: ManagerPort, caller: Caller): ManagerPort {
    return new Proxy(port, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name, target);
        if (typeof value !== "function") return value;
        const call = value.bind(target) as (...input: unknown[]) => Promise<unknown>;
        return READS.has(name) ? call : (...input: unknown[]) => call(...input).finally(() => this.invalidate(caller));
      },
    });
  }

  /** Marks all polls so far as stale for this caller, so that its next poll begins after this moment. */
  invalidate({ cluster, object }: Caller): void {
    const sent = this.#sentMs.get(cluster) ?? new Map<string, number>();
    this.#sentMs.set(cluster, sent.set(object, this.#clock.monotonicMs()));
  }

  forget(cluster: string): void {
    this.#cached.delete(cluster);
    this.#sentMs.delete(cluster);
    this.#failingSinceMs.delete(cluster);
  }

  #begin(port: ManagerPort, cluster: string): CachedPoll {
    const startedMs = this.#clock.monotonicMs();
    const answer = ask(port);
    const cached: CachedPoll = { port, startedMs, answer, isInFlight: true };
    answer.then(
      () => {
        cached.isInFlight = false;
        this.#failingSinceMs.delete(cluster);
      },
      () => {
        cached.isInFlight = false;
        if (!this.#failingSinceMs.has(cluster)) this.#failingSinceMs.set(cluster, startedMs);
      },
    );
    this.#cached.set(cluster, cached);
    // `#sentMs` serves to detect a poll that is older than a write to the managers. The new poll began after all those writes.
    this.#sentMs.delete(cluster);
    return cached;
  }

  #ageMs({ startedMs }: CachedPoll): number {
    return this.#clock.monotonicMs() - startedMs;
  }

  #lastSentMs({ cluster, object }: Caller): number {
    return this.#sentMs.get(cluster)?.get(object) ?? Number.NEGATIVE_INFINITY;
  }
}

/** Whether an error from the managers is transient. */
export function isTransient(error: unknown): boolean {
  return TRANSIENT_CODES.has(codeOf(error));
}

/** Runs one poll. The status is fetched first, so that the other replies are at least as new as its epoch. */
async function ask(port: ManagerPort): Promise<ManagerPoll> {
  const status = await port.status();
  if (status.isSettling) throw new OperatingError(SETTLING, JUST_ELECTED);
  const [cluster, nodes, tables, backups] = await Promise.all([
    port.cluster(),
    port.nodes(),
    port.tables(),
    status.backup && port.backups(),
  ]);
  // Check `isSettling` again, because a new manager may have been elected since the status was fetched.
  if ([...nodes, ...tables].some(({ isSettling }) => isSettling)) throw new OperatingError(SETTLING, JUST_ELECTED);
  return { status, cluster, nodes, tables, ...(backups && { backups }) };
}
