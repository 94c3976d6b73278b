/**
 * Saves the lost writes of a replica that the topology has removed, before the replica is dropped.
 * If this node was down during a failover, the replica can hold the only copy of acknowledged writes.
 * Comparing its log with the leader's finds them.
 *
 * Invariants
 * 1. A replica is dropped only after that comparison, unless its table is gone or the slot's term is still
 *    that of its last entry.
 * 2. During the comparison, the replica neither leads nor follows.
 */

import { assert } from "../../base/assert.ts";
import { type BackoffOptions, backoffMs } from "../../base/backoff.ts";
import { type Clock, delay } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { NodeId } from "../../meta/ids.ts";
import { displacedIds } from "../../meta/topology/displaced-tables.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { SlotAssignment } from "../../meta/topology/topology.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { TermHistory } from "../../shard/replica/term-history.ts";
import { Gate } from "../gate.ts";
import type { AskedHistory, Histories } from "./histories.ts";

const RETRY: BackoffOptions = { initialMs: 50, maxMs: 5000 };
/**
 * Limits the wait for the leader if the slot has a new voter on this node.
 * That voter cannot be created until the removed replica is gone, and the slot may need it to elect a leader.
 * After this many unanswered requests, the whole removed replica is saved as lost writes.
 */
const MAX_BLOCKING_ATTEMPTS = 8;

export interface RemovedReplicasDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly source: Pick<TopologySource, "current">;
  readonly histories: Pick<Histories, "ask">;
  /** Called when the comparison of a removed replica with its leader has ended, so that the replica can be dropped. */
  readonly onCompared: () => void;
}

export class RemovedReplicas {
  readonly #deps: RemovedReplicasDeps;
  readonly #comparing = new Set<ReplicaLog>();
  /** For each replica that was compared with its leader, the CRC of its last entry at that time. */
  readonly #compared = new WeakMap<ReplicaLog, number>();
  /** One replica is saved at a time, which bounds the memory. */
  readonly #saves = new Gate(1);
  readonly #stopped = new AbortController();

  constructor(deps: RemovedReplicasDeps) {
    this.#deps = deps;
  }

  /** Whether the replica is being compared with its leader. No other replica can be created in its slot meanwhile. */
  isKept(log: ReplicaLog | undefined): boolean {
    return log !== undefined && this.#comparing.has(log);
  }

  /** Whether a removed replica may hold lost writes, and so must be compared with the leader's log before it is dropped. */
  needsComparison(log: ReplicaLog): boolean {
    return this.#compared.get(log) !== log.last.crc && this.#findChangedSlot(log) !== undefined;
  }

  /**
   * Starts to compare a removed replica with the leader's log, and to save its lost writes.
   * The caller must have closed the replica's streams.
   */
  compare(log: ReplicaLog): void {
    assert(!this.#comparing.has(log), "a replica is compared once at a time");
    log.becomeFollower(log.term);
    this.#comparing.add(log);
    void this.#run(log).finally(() => {
      this.#comparing.delete(log);
      this.#deps.onCompared();
    });
  }

  /** Aborts all comparisons. Resolves when no lost writes are being written any more. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#saves.run(async () => {});
  }

  /**
   * Returns the slot's assignment if its term has changed since the replica's last entry.
   * Returns undefined if the replica cannot hold lost writes.
   */
  #findChangedSlot({ table, slot, last }: ReplicaLog): SlotAssignment | undefined {
    const topology = this.#deps.source.current();
    const assignment = topology?.assignments.get(table)?.[slot];
    if (topology === undefined || last.index === 0 || assignment?.term === last.term) return undefined;
    return displacedIds(topology).has(table) ? undefined : assignment;
  }

  async #run(log: ReplicaLog): Promise<void> {
    const { clock, logger, random } = this.#deps;
    const { signal } = this.#stopped;
    for (let attempt = 0; !signal.aborted; attempt++) {
      const assignment = this.#findChangedSlot(log);
      // The topology can list the replica again after the managers' metadata was restored. No comparison is needed then.
      if (assignment === undefined || assignment.replicas.some(({ id }) => id === log.replica)) return;
      try {
        const history = await this.#askLeader(log, assignment, attempt);
        if (history !== "unanswered") {
          await this.#saves.run(() => this.#save(log, assignment, history));
          this.#compared.set(log, log.last.crc);
          return;
        }
      } catch (error) {
        if (signal.aborted) return;
        const { table, slot } = log;
        logger.error(
          { table, slot, reason: messageOf(error) },
          "keeping a removed replica: cannot save its lost writes",
        );
      }
      await delay(clock, backoffMs(RETRY, attempt, random()), signal).catch(() => undefined);
    }
  }

  async #askLeader(log: ReplicaLog, { replicas, leader }: SlotAssignment, attempt: number): Promise<AskedHistory> {
    const { self, histories } = this.#deps;
    const node = replicas[leader]?.node;
    const isBlocking = replicas.some((one) => one.node === self && !one.isLearner);
    if (node === self || (isBlocking && attempt >= MAX_BLOCKING_ATTEMPTS)) return [];
    return node === undefined ? "unanswered" : await histories.ask(node, log);
  }

  async #save(log: ReplicaLog, { term, consensus }: SlotAssignment, history: TermHistory): Promise<void> {
    const { signal } = this.#stopped;
    signal.throwIfAborted();
    log.becomeFollower(Math.max(log.term, term));
    // Put a former voter's log into consistent mode, so that uncommitted entries
    // which an election discarded are not taken for lost writes.
    // A restart forgets that mode. Only the stored election vote (`promised`) then shows that the replica was a voter.
    const isVoter = !log.isConsistent && consensus !== undefined && log.promised !== undefined;
    if (isVoter) await log.becomeConsistent();
    try {
      await log.saveLostWrites(history, signal);
    } finally {
      if (isVoter) log.becomeAsynchronous();
    }
  }
}
