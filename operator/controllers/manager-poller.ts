/**
 * One look at a cluster's managers serves the PikaCluster and all its PikaTables: status, desired state, nodes and tables
 * are asked for together, at most once a second.
 * Invariants: who asks while a look is on its way gets its answer, a failure too; what somebody sent a manager is noted, so
 * that a look which began before is not taken for an answer to it; a manager that was just elected and did not hear all
 * its nodes yet is taken for none, as what it says of them may all be wrong.
 */

import { crc32 } from "node:zlib";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { BACKUP_LEVEL } from "../../node/meta/api/backup-api.ts";
import type { NodeReply } from "../../node/meta/api/manager-api.ts";
import { type LeadingManager, SETTLING } from "./core/cluster-observation.ts";
import type { ManagerPort } from "./manager-port.ts";

export type ManagerPoll = Omit<LeadingManager, "kind">;

/** Which object asks, of which cluster: keys `namespace/name`, the asker's with its kind. */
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

/** A look is shared for so long. */
const SHARED_MS = 1000;
/** How often clusters and tables at rest are compared with what their manager says: nodes come and go without an event. */
const IDLE_INTERVAL_MS = 5000;
/** With many clusters they are compared less often: so much of a core goes into looks, and no more. */
const POLLS_PER_SECOND = 40;

/** Managers that do not answer for less long are not reported: another one begins to lead, or a machine is busy. */
const BRIEF_MS = 15_000;
/** Why a look fails that the next one may not. */
const TRANSIENT_CODES: ReadonlySet<string | undefined> = new Set(["ManagerUnavailable", "NoLeader", SETTLING]);

const JUST_ELECTED = "a manager was just elected and has not heard from all nodes yet";

/** Where nothing moves, the status lists by table what so many of the draining nodes hold. */
const MAX_DESCRIBED = 4;

const READS: ReadonlySet<string | symbol> = new Set([
  "status",
  "cluster",
  "nodes",
  "node",
  "tables",
  "backups",
  "restartSafety",
  "close",
]);

export class ManagerPoller {
  readonly #clock: Clock;
  readonly #cached = new Map<string, CachedPoll>();
  /** By cluster: when the first look began of those that failed since one was answered. */
  readonly #failingSinceMs = new Map<string, number>();
  /** By cluster and object: when it last sent a manager something. */
  readonly #sentMs = new Map<string, Map<string, number>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * The newest look, or one that begins now: always one that began after the asker's last word to a manager was answered.
   * @throws what the managers could not answer.
   */
  poll(port: ManagerPort, caller: Caller): Promise<ManagerPoll> {
    const cached = this.#cached.get(caller.cluster);
    const isNew = cached?.port === port && (cached.isInFlight || this.#ageMs(cached) < SHARED_MS);
    const isShared = isNew && cached.startedMs > this.#lastSentMs(caller);
    return (isShared ? cached : this.#begin(port, caller.cluster)).answer;
  }

  /**
   * How long one of many should wait until a look that began after its last word costs no more than others have; 0 where
   * there is, or can be, one now.
   */
  behindMs(caller: Caller): number {
    const cached = this.#cached.get(caller.cluster);
    if (!cached || cached.startedMs > this.#lastSentMs(caller)) return 0;
    return Math.max(0, SHARED_MS - this.#ageMs(cached));
  }

  /**
   * When objects of a cluster that are at rest look again: all at once, whenever each looked last, so that one look
   * serves them. Clusters are spread over the time.
   */
  idleDelayMs(cluster: string): number {
    const everyMs = Math.max(IDLE_INTERVAL_MS, (this.#cached.size * 1000) / POLLS_PER_SECOND);
    const phaseMs = (crc32(cluster) / 2 ** 32) * everyMs;
    const leftMs = everyMs - ((this.#clock.monotonicMs() + phaseMs) % everyMs);
    return leftMs < SHARED_MS ? leftMs + everyMs : leftMs;
  }

  /** Whether a look that failed with `error` is one of a few only since the managers answered, or were first asked. */
  isBrief(cluster: string, error: unknown): boolean {
    if (!isTransient(error)) return false;
    const sinceMs = this.#failingSinceMs.get(cluster);
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs < BRIEF_MS;
  }

  /** The port, with each change through it noted as the asker's. */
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

  /** Something has happened that the asker's next look must be newer than. */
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
    // It is newer than all that was noted until now.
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

/** Whether managers that failed so once may answer in a moment. */
export function isTransient(error: unknown): boolean {
  return TRANSIENT_CODES.has(codeOf(error));
}

/** The status first: what is decided on is at least as new as the epoch that it reports. */
async function ask(port: ManagerPort): Promise<ManagerPoll> {
  const status = await port.status();
  if (status.isSettling) throw new OperatingError(SETTLING, status.notes[0] ?? JUST_ELECTED);
  const isArchived = status.backup !== undefined && status.featureLevel >= BACKUP_LEVEL;
  const [cluster, nodes, tables, backups] = await Promise.all([
    port.cluster(),
    port.nodes(),
    port.tables(),
    isArchived ? port.backups() : undefined,
  ]);
  // Another one may have been elected since the status.
  if ([...nodes, ...tables].some(({ isSettling }) => isSettling)) throw new OperatingError(SETTLING, JUST_ELECTED);
  return {
    status,
    cluster,
    nodes: status.moves ? nodes : await withTables(port, nodes),
    tables,
    ...(backups && { backups }),
  };
}

async function withTables(port: ManagerPort, nodes: readonly NodeReply[]): Promise<readonly NodeReply[]> {
  const holding = nodes.filter(({ state, replicas }) => state === "draining" && replicas > 0).slice(-MAX_DESCRIBED);
  const described = new Map(await Promise.all(holding.map(async ({ id }) => [id, await port.node(id)] as const)));
  return nodes.map((node) => described.get(node.id) ?? node);
}
