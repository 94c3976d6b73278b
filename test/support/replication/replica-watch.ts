/**
 * Checks that the replication code uses one process's replicas correctly, without changing what their methods return.
 * A misuse is recorded in `violations` instead of thrown, because replication catches a replica's errors and retries.
 * The replicas' methods are replaced whenever the host creates replicas, so other checks must use the hooks of this class instead
 * of wrapping those methods.
 */

import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { Promised } from "../../../node/shard/replica/replica-log.ts";
import type { SlotHost } from "../../../node/shard/replica/slot-host.ts";
import { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";

const real = SlotReplica.prototype;

export class ReplicaWatch {
  readonly violations: string[] = [];
  /** The slot number of each snapshot that was installed. */
  readonly copiedSlots: number[] = [];
  /** Called after each log entry that a leader writes. */
  onMade: (replica: SlotReplica) => void = () => undefined;
  /** Called when a replica is about to lead. */
  onLead: (replica: SlotReplica) => void = () => undefined;
  /** Called when a replica of a consistent table has stored its vote in an election, and so may report it to the candidate. */
  onPromise: (replica: SlotReplica, promised: Promised) => void = () => undefined;
  /** The replicas whose log is being truncated, or replaced by a snapshot. */
  readonly #busy = new Set<SlotReplica>();
  readonly #awaitDisk: () => Promise<void>;

  /** @param awaitDisk is awaited before each truncation of a log, which on a real disk may have to wait for a flush. */
  constructor(awaitDisk: () => Promise<void>) {
    this.#awaitDisk = awaitDisk;
  }

  /** Watches the host's current replicas, and all that it creates later. */
  observe(host: SlotHost): void {
    const watchAll = () => {
      for (const replica of host.all()) {
        this.#watchRoles(replica);
        this.#watchLog(replica);
      }
    };
    const create = host.create.bind(host);
    host.create = (placements) => create(placements).then(watchAll);
    watchAll();
  }

  #watchRoles(replica: SlotReplica): void {
    replica.becomeLeader = (term) => {
      this.#expectIdle(replica, "begins to lead");
      this.onLead(replica);
      return this.#record(() => real.becomeLeader.call(replica, term));
    };
    replica.becomeFollower = (term) => this.#record(() => real.becomeFollower.call(replica, term));
    replica.promise = (term, vote) => {
      const kept = this.#record(() => real.promise.call(replica, term, vote));
      if (replica.isConsistent)
        kept.then(
          () => this.onPromise(replica, { term, vote }),
          () => undefined,
        );
      return kept;
    };
  }

  #watchLog(replica: SlotReplica): void {
    const release = () => this.#busy.delete(replica);
    replica.begin = () => {
      real.begin.call(replica);
      this.onMade(replica);
    };
    replica.appendFromLeader = (bodies) => {
      this.#expectIdle(replica, "takes entries");
      return this.#record(() => real.appendFromLeader.call(replica, bodies));
    };
    replica.cutBehind = async (position) => {
      this.#expectIdle(replica, "is cut");
      this.#busy.add(replica);
      await this.#awaitDisk();
      return await this.#record(() => real.cutBehind.call(replica, position)).finally(release);
    };
    replica.installSnapshot = async (state, signal) => {
      this.#expectIdle(replica, "takes a snapshot");
      this.#busy.add(replica);
      const opening = this.#record(() => real.installSnapshot.call(replica, state, signal), "StoreFull");
      opening.catch(release);
      const sink = await opening;
      return {
        ...sink,
        suspend: () => sink.suspend().finally(release),
        abort: () => sink.abort().finally(release),
        commit: async () => {
          await this.#record(sink.commit, "StoreFull").finally(release);
          this.copiedSlots.push(replica.slot);
        },
      };
    };
  }

  #expectIdle(replica: SlotReplica, what: string): void {
    if (this.#busy.has(replica)) this.violations.push(`slot ${replica.slot} ${what} while its log is cut or replaced`);
  }

  /**
   * Runs `call`. If it throws or rejects, the error is recorded as a violation and passed on.
   * @param handledCode the code of the error that a full disk causes.
   * This is no violation, because the caller retries the snapshot or the vote.
   */
  #record<T>(call: () => T, handledCode = "PromiseNotKept"): T {
    const note = (error: unknown) => {
      const isCancelled = error instanceof Error && error.name === "AbortError";
      if (!isCancelled && codeOf(error) !== handledCode) this.violations.push(messageOf(error));
    };
    try {
      const result = call();
      if (result instanceof Promise) result.catch(note);
      return result;
    } catch (error) {
      note(error);
      throw error;
    }
  }
}
