/**
 * Reports the changed keys of a live Redis, Valkey, Redis Cluster or table. It subscribes to the notifications of every master.
 * It also polls all masters, once a second and for each call of `barrier`.
 * A poll checks the connections, and detects changes that cause no notification, such as SWAPDB.
 * If changes were missed, the feed calls `onReset`, and the import copies all keys again.
 *
 * Invariants
 * 1. From the first sign of a missed change until `onReset` is called, `isIntact` is false and `barrier` does not resolve.
 * 2. `onReset` is called only after a poll has succeeded that began after the last sign of a missed change.
 */

import { backoffMs } from "../../../node/base/backoff.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Address } from "../../../operator/redis/address.ts";
import { type ClusterNode, interrupted } from "../../../operator/redis/link.ts";
import { errorReplyOf, Server } from "../../../operator/redis/server.ts";
import { identify } from "../../../operator/redis/survey.ts";
import { formatKeys } from "../../../operator/redis/writer/progress.ts";
import type { ChangeFeed, FeedListener } from "../follow/ports.ts";
import { countChanges, findChange, findLoss, type Loss, type MasterState } from "./master-state.ts";
import { MasterWatch, type SourceKind } from "./master-watch.ts";

export interface ServerFeedDeps {
  readonly clock: Clock;
  readonly random: () => number;
}

const POLL_MS = 1000;
const BACKOFF = { initialMs: 50, maxMs: 1000 };
/** A poll that takes longer than this counts as an outage. */
const SLOW_POLL_MS = 3000;
/** How long the source may be a replica before the import fails. After a failover, DNS may point to the old master for a while. */
const REPLICA_MS = 60_000;

/**
 * Creates a feed that reports the changed keys in all databases of a server. It opens its own connections.
 * If its `start` fails with `Interrupted`, that call may be retried.
 */
export function createServerFeed(address: Address, deps: ServerFeedDeps): ChangeFeed {
  return new ServerFeed(address, deps);
}

class ServerFeed implements ChangeFeed {
  description = "";
  finalPassReason: string | undefined;
  silentWriteReason: string | undefined;
  changeCount: number | undefined;
  readonly #address: Address;
  readonly #deps: ServerFeedDeps;
  #kind: SourceKind = "server";
  #listener: FeedListener | undefined;
  /** The source's other cluster nodes. The feed tries them if the address that the user gave fails. */
  #otherNodes: readonly ClusterNode[] = [];
  #watches: readonly MasterWatch[] = [];
  /** The masters at the last poll that succeeded. */
  #states: readonly MasterState[] = [];
  /** The reason why changes may have been missed. It is set until the feed reports it through `onReset`. */
  #doubt: string | undefined;
  #doubtCount = 0;
  #pollFailure: string | undefined;
  #failureCount = 0;
  #pollingSinceMs: number | undefined;
  #replicaSinceMs: number | undefined;
  /** The promise that `barrier()` returns to all callers until the next poll begins. It resolves once that poll has succeeded. */
  #nextBarrier: PromiseWithResolvers<void> | undefined;
  #wake: (() => void) | undefined;
  #closeSurvey: ((reason: unknown) => void) | undefined;
  #endedBy: OperatingError | undefined;

  constructor(address: Address, deps: ServerFeedDeps) {
    this.#address = address;
    this.#deps = deps;
  }

  get isIntact(): boolean {
    return this.#states.length > 0 && this.problem === undefined;
  }

  get problem(): string | undefined {
    const silence = this.#isPollSlow ? "the source does not answer" : undefined;
    return this.#endedBy?.message ?? this.#pollFailure ?? this.#doubt ?? silence;
  }

  get #isPollSlow(): boolean {
    return this.#pollingSinceMs !== undefined && this.#deps.clock.monotonicMs() - this.#pollingSinceMs > SLOW_POLL_MS;
  }

  async start(listener: FeedListener): Promise<void> {
    this.#listener = listener;
    try {
      await this.#identify();
      await this.#openWatches();
      // Nothing has been copied yet, so earlier changes do not matter.
      this.#doubt = undefined;
      await this.#poll();
    } catch (error) {
      this.#closeWatches(error);
      this.#failureCount++;
      if (codeOf(error) !== "Replica") throw error;
      if (this.#kind === "cluster") throw interrupted(messageOf(error));
      throw replicaError(error);
    }
    this.#failureCount = 0;
    void this.#run();
  }

  barrier(): Promise<void> {
    if (this.#endedBy !== undefined) return Promise.reject(this.#endedBy);
    this.#nextBarrier ??= Promise.withResolvers();
    if (this.#failureCount === 0) this.#wake?.();
    return this.#nextBarrier.promise;
  }

  stop(): void {
    this.#end(new OperatingError("Stopped", "the import has stopped following the source"));
  }

  async #identify(): Promise<void> {
    if (this.#endedBy !== undefined) throw this.#endedBy;
    const server = new Server(this.#address, this.#deps.clock);
    this.#closeSurvey = (reason) => server.close(reason);
    const { product, isSharded } = await identify(server).finally(() => server.close(interrupted("it is not needed")));
    if (product === "Kvrocks" || product === "Pika") {
      const remedy = "stop its writers and import without --follow, or use its own replication tool";
      throw new OperatingError("Unfit", `${product} does not announce its changes: ${remedy}`);
    }
    this.#kind = product === "Pika cluster" ? "table" : isSharded ? "cluster" : "server";
    this.#otherNodes = server.otherNodes;
  }

  async #run(): Promise<void> {
    while (this.#endedBy === undefined) {
      if (this.#nextBarrier === undefined && this.#doubt === undefined) await this.#pause(POLL_MS);
      const barrier = this.#nextBarrier;
      this.#nextBarrier = undefined;
      try {
        await this.#pollUntilIntact();
        barrier?.resolve();
      } catch (error) {
        const failure = error instanceof OperatingError ? error : new OperatingError("Failed", messageOf(error));
        if (this.#end(failure)) this.#listener?.onFailure(failure);
        barrier?.reject(this.#endedBy);
      }
    }
  }

  async #pollUntilIntact(): Promise<void> {
    for (;;) {
      if (this.#endedBy !== undefined) throw this.#endedBy;
      try {
        if (this.#watches.length === 0) await this.#openWatches();
        const doubtCount = this.#doubtCount;
        await this.#poll();
        if (doubtCount === this.#doubtCount) break;
      } catch (error) {
        this.#noteFailure(error);
        await this.#pause(backoffMs(BACKOFF, this.#failureCount++, this.#deps.random()));
      }
    }
    if (this.#endedBy !== undefined) throw this.#endedBy;
    const reason = this.#doubt;
    this.#doubt = this.#pollFailure = this.#replicaSinceMs = undefined;
    this.#failureCount = 0;
    if (reason !== undefined) this.#listener?.onReset(reason);
  }

  /** Records a failed poll. @throws the error if a retry cannot succeed. */
  #noteFailure(error: unknown): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (codeOf(error) === "Replica") {
      this.#replicaSinceMs ??= nowMs;
      if (this.#kind === "server" && nowMs - this.#replicaSinceMs > REPLICA_MS) throw replicaError(error);
    } else if (codeOf(error) !== "Interrupted") throw error;
    this.#pollFailure = messageOf(error);
    // After a BUSY error, keep the connections and do not copy all keys again.
    // A long script only delays the change notifications.
    if (this.#doubt === undefined && errorReplyOf(error).startsWith("BUSY")) return;
    this.#doubt ??= this.#pollFailure;
    this.#closeWatches(error);
  }

  async #openWatches(): Promise<void> {
    // After failures, try the cluster's other nodes in turn. Every second attempt still goes to the address that the user gave,
    // because it may be the only one reachable from here.
    const turn = Math.floor(this.#failureCount / 2) % Math.max(1, this.#otherNodes.length);
    const entry = (this.#failureCount % 2 === 0 && this.#failureCount > 0 && this.#otherNodes[turn]) || this.#address;
    const masters = this.#kind === "cluster" ? await this.#findMasters(entry) : [entry];
    const watches = this.#watch(masters);
    await Promise.all(watches.map((watch) => watch.open()));
    const means = new Set(watches.map(({ usesEvents }) => (usesEvents ? "keyspace events" : "CLIENT TRACKING")));
    this.description = `${[...means].join(" and ")}${masters.length > 1 ? ` on ${masters.length} masters` : ""}`;
  }

  async #findMasters(entry: ClusterNode): Promise<readonly ClusterNode[]> {
    const [asked] = this.#watch([entry]);
    const { masters, nodes } = await (asked as MasterWatch).askSlotMap();
    this.#closeWatches(interrupted("it is not needed"));
    if (masters.length === 0) throw interrupted(`${entry.host}:${entry.port} knows no master that has slots`);
    this.#otherNodes = nodes;
    return masters;
  }

  #watch(nodes: readonly ClusterNode[]): readonly MasterWatch[] {
    if (this.#endedBy !== undefined) throw this.#endedBy;
    const deps = {
      address: this.#address,
      kind: this.#kind,
      clock: this.#deps.clock,
      onKeys: (keys: readonly Buffer[], database: number | undefined) => this.#listener?.onKeys(keys, database),
      onDoubt: (reason: string) => {
        this.#doubt ??= reason;
        this.#doubtCount++;
        if (this.#failureCount === 0) this.#wake?.();
      },
    };
    this.#watches = nodes.map((node) => new MasterWatch(node, deps));
    return this.#watches;
  }

  /**
   * Polls all masters, and compares their states with the previous poll.
   * @throws OperatingError `SourceLost` if the source has lost its data, or the error from polling a master.
   */
  async #poll(): Promise<void> {
    const watches = this.#watches;
    this.#pollingSinceMs = this.#deps.clock.monotonicMs();
    const states = await Promise.all(watches.map((watch) => watch.poll())).finally(() => {
      this.#pollingSinceMs = undefined;
    });
    checkSlots(states);
    if (this.#states.length > 0) this.#doubt = this.#compare(states) ?? this.#doubt;
    const changes = countChanges(this.#states, states);
    this.changeCount = changes === undefined ? undefined : (this.changeCount ?? 0) + changes;
    this.#states = states;
    this.silentWriteReason = watches.map(({ silentWriteGap }) => silentWriteGap).find(Boolean);
    this.finalPassReason = watches.map(({ gap }) => gap).find(Boolean);
  }

  /**
   * Compares the masters' states with those of the previous poll. If changes may have been missed, as after a restart, returns
   * the reason why all keys must be copied again.
   */
  #compare(states: readonly MasterState[]): string | undefined {
    if (this.#kind === "table") return undefined;
    refuseLoss(findLoss(this.#states, states));
    return findChange(this.#states, states);
  }

  #pause(delayMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(delayMs, resolve);
    this.#wake = resolve;
    return promise.finally(() => timer.cancel());
  }

  #closeWatches(reason: unknown): void {
    for (const watch of this.#watches) watch.close(reason);
    this.#watches = [];
  }

  /** Stops the feed, and closes its connections. Returns false if it was already stopped. */
  #end(reason: OperatingError): boolean {
    if (this.#endedBy !== undefined) return false;
    this.#endedBy = reason;
    this.#closeSurvey?.(reason);
    this.#closeWatches(reason);
    this.#nextBarrier?.reject(reason);
    this.#wake?.();
    return true;
  }
}

/**
 * Checks that a Redis Cluster's slots are stable, and that the feed watches exactly the masters that own them.
 * @throws OperatingError `Interrupted` otherwise, so that the feed reconnects.
 */
function checkSlots(states: readonly MasterState[]): void {
  for (const { name, slotMap } of states) {
    if (slotMap === undefined) continue;
    if (slotMap.openSlot !== undefined) throw interrupted(`slot ${slotMap.openSlot} is being migrated at ${name}`);
    const isAgreed = slotMap.owners === states[0]?.slotMap?.owners;
    if (!isAgreed || slotMap.ownSlots === "" || slotMap.masters.length !== states.length) {
      throw interrupted("slots of the source are moving to another master");
    }
  }
}

function refuseLoss(loss: Loss | undefined): void {
  if (loss === undefined) return;
  const counts = `${loss.who} had ${formatKeys(loss.before.keyCount)}, and has come back with ${formatKeys(loss.now.keyCount)}`;
  throw new OperatingError("SourceLost", `${counts} although no flush was seen`);
}

function replicaError(error: unknown): OperatingError {
  return new OperatingError("Unfit", `${messageOf(error)}: --follow needs the address of the master`);
}
