/**
 * Watches how replication uses the product's replicas of one process, and changes none of their answers.
 * A breach of the port's rules is recorded in `violations`, because replication catches what a replica throws and tries again.
 * It replaces the replicas' methods whenever the host creates replicas, so other checks must use its hooks and not wrap these methods.
 */

import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { Promised } from "../../../node/shard/replica/replica-log.ts";
import type { SlotHost } from "../../../node/shard/replica/slot-host.ts";
import { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";

const real = SlotReplica.prototype;

export class ReplicaWatch {
  readonly violations: string[] = [];
  /** The slot of each snapshot that was installed. */
  readonly copiedSlots: number[] = [];
  /** Called after each entry that a leader makes. */
  onMade: (replica: SlotReplica) => void = () => undefined;
  /** Called when a replica is about to lead. */
  onLead: (replica: SlotReplica) => void = () => undefined;
  /** Called when a replica of a consistent table has stored a promise, and so may report it to the candidate. */
  onPromise: (replica: SlotReplica, promised: Promised) => void = () => undefined;
  /** Replicas whose log is being cut or replaced. */
  readonly #busy = new Set<SlotReplica>();
  readonly #awaitDisk: () => Promise<void>;

  /** @param awaitDisk is awaited before each cut, which on a real disk may have to wait for a flush. */
  constructor(awaitDisk: () => Promise<void>) {
    this.#awaitDisk = awaitDisk;
  }

  /** Watches the host's replicas, those that it makes later too. */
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
   * Records what `call` throws or rejects with, and passes it on.
   * @param handledCode the error with which a full disk refuses the call. The caller handles it: a snapshot or a vote is retried.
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
