/**
 * Answers candidates, which are replicas on other nodes that are about to lead (docs/formats/peer-wire.md, Positions).
 * It reports where the local logs end. On request, it also promises to accept the candidate as the only leader of a new term.
 *
 * Invariants
 * 1. A promise is sent only after it is on disk, and after the local replica has stopped following leaders of older terms.
 * 2. A term is promised to one candidate only, and only if it is higher than every term that the local replica has seen.
 * 3. A reported position includes every entry that was executed or received before the request arrived.
 * 4. A node that may have only part of a transaction offers no snapshot,
 *    because the candidate could not remove that part from it.
 */

import { nextTurn } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { hasTransition } from "../../base/transitions.ts";
import { type NodeId, type ReplicaId, type TableId, tableId } from "../../meta/ids.ts";
import { isBarred } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { AskedSlot, PositionsAsk, SlotStanding, StandingKind } from "../../wire/replication/positions.ts";
import type { Channel } from "../channel.ts";
import { isLearnerIn } from "../core/learners.ts";
import { compareLogs, NO_POSITION } from "../core/log-comparison.ts";
import { viewLog } from "../log-view.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import type { ReplicationFollower } from "../streams/follower.ts";

export interface PositionServerDeps {
  readonly host: ReplicaFinder;
  readonly follower: ReplicationFollower;
  readonly source: TopologySource;
  readonly logger: Logger;
  readonly isSuspect: (replica: ReplicaId) => boolean;
  /** Whether the replica's volume was restored, and it has not caught up since. Undefined stands for a replica that is not here yet. */
  readonly isRestored: (replica: ReplicaId | undefined) => boolean;
  /** Called after promises were made, because the local replicas may now have to follow other leaders. */
  readonly onPromised: () => void;
}

export class PositionServer {
  readonly #deps: PositionServerDeps;
  /** Serializes requests for promises, so that each is decided only after the previous promise is stored. */
  #promising: Promise<void> = Promise.resolve();

  constructor(deps: PositionServerDeps) {
    this.#deps = deps;
  }

  /** The message handlers for the links that this node accepts. */
  readonly handlers = {
    positionsAsk: (channel: Channel, id: number, message: PositionsAsk): void => {
      if (!message.wantsPromise) void this.#answer(channel, id, { slots: message.slots, refused: new Set() });
      else this.#promising = this.#promising.then(() => this.#promiseAndAnswer(channel, id, message));
    },
  };

  onClose(): void {}

  /** Waits until all pending requests to promise a term have been answered. */
  stop(): Promise<void> {
    return this.#promising;
  }

  async #promiseAndAnswer(channel: Channel, id: number, message: PositionsAsk): Promise<void> {
    const refused = new Set<AskedSlot>();
    // Promise nothing to a node whose lease is revoked.
    // The manager is about to give the next term of its slots to other replicas.
    const mayPromise = !isBarred(this.#deps.source.current()?.leases, channel.peer as NodeId);
    await Promise.all(
      message.slots.map(async (asked) => {
        if (!(mayPromise && (await this.#promise(asked, message.epoch)))) refused.add(asked);
      }),
    );
    await this.#answer(channel, id, { slots: message.slots, refused });
    if (refused.size < message.slots.length) this.#deps.onPromised();
  }

  async #promise(asked: AskedSlot, epoch: number): Promise<boolean> {
    const { host, follower, logger } = this.#deps;
    const log = host.find(tableId(asked.table), asked.slot);
    if (log === undefined || log.role === "leader" || log.isConsistent) return false;
    const vote = asked.replica as ReplicaId;
    const isMade = log.promised?.term === asked.term && log.promised.vote === vote && log.term === asked.term;
    if (!isMade && (log.term >= asked.term || this.#isLedByAnother(asked, epoch))) return false;
    try {
      await log.promise(asked.term, vote);
      // If the replica has moved to a newer term during the write, refuse the candidate.
      // Return before `unfollow`, which would cut it off from the newer leader.
      if (log.term !== asked.term) return false;
      await follower.unfollow(log.table, log.slot);
      return log.term === asked.term;
    } catch (error) {
      logger.error(
        { table: log.table, slot: log.slot, reason: messageOf(error) },
        "could not persist the vote for a new term",
      );
      return false;
    }
  }

  /**
   * Whether this node's topology contradicts the candidate, by naming another leader for the slot or none.
   * Returns false if the candidate has a newer topology (`epoch`) than this node.
   */
  #isLedByAnother(asked: AskedSlot, epoch: number): boolean {
    const topology = this.#deps.source.current();
    if (topology === undefined || topology.epoch < epoch) return false;
    const assignment = topology.assignments.get(tableId(asked.table))?.[asked.slot];
    return assignment?.replicas[assignment.leader]?.id !== asked.replica;
  }

  async #answer(
    channel: Channel,
    id: number,
    { slots, refused }: { readonly slots: readonly AskedSlot[]; readonly refused: ReadonlySet<AskedSlot> },
  ): Promise<void> {
    // Wait for the end of the turn, because `log.last` does not include the current turn's entries.
    await nextTurn();
    const standings: SlotStanding[] = [];
    const tornTables = [...new Set(slots.map(({ table }) => tableId(table)))].filter((table) => this.#isTorn(table));
    for (const asked of slots) {
      const log = this.#deps.host.find(tableId(asked.table), asked.slot);
      const { table, slot } = asked;
      if (log === undefined) {
        const kind = !refused.has(asked) && this.#showsRestored(undefined) ? "restored" : "absent";
        standings.push({ table, slot, kind, term: 0, last: NO_POSITION });
        continue;
      }
      const isWithheld = tornTables.includes(log.table) && needsSnapshot(asked, log);
      const kind = this.#kindOf(log, refused.has(asked), isWithheld);
      const { term, last } = log;
      if (kind !== "standing" || term > asked.term || last.index !== asked.last.index || last.crc !== asked.last.crc) {
        standings.push({ table, slot, kind, term, last });
      }
    }
    channel.send("positionsAnswer", id, { slots: standings });
  }

  #kindOf(log: ReplicaLog, isRefused: boolean, isWithheld: boolean): StandingKind {
    if (log.role === "leader") return "leading";
    if (isRefused) return "refusing";
    if (isWithheld || this.#deps.follower.isCopying(log.table, log.slot)) return "copying";
    if (this.#showsRestored(log.replica)) return "restored";
    return this.#deps.isSuspect(log.replica) ? "suspect" : "standing";
  }

  #showsRestored(replica: ReplicaId | undefined): boolean {
    const topology = this.#deps.source.current();
    return this.#deps.isRestored(replica) && topology !== undefined && hasTransition(topology, "restoredStanding");
  }

  /**
   * Whether this node may have only part of one of the table's multi-slot transactions.
   * This is also true while the node is a learner that lacks some of the table's slots, because it misses those slots' parts.
   */
  #isTorn(table: TableId): boolean {
    const { host, follower, source } = this.#deps;
    const topology = source.current();
    if (topology?.tables.get(table)?.leaders !== "Together") return false;
    const logs = (topology.assignments.get(table) ?? []).map((_, slot) => host.find(table, slot));
    const isPartial = logs.includes(undefined);
    return logs.some((log) => log && (follower.gate.isTorn(log) || (isPartial && isLearnerIn(topology, log))));
  }
}

/**
 * Whether the candidate is too far behind to catch up from `log`, and would need a snapshot.
 * A torn node withholds such a snapshot.
 * Returns false for an empty candidate, because a snapshot with a partial transaction is better than no data.
 */
function needsSnapshot({ last }: AskedSlot, log: ReplicaLog): boolean {
  // A position that the log still holds needs no snapshot, so it is not read from the file.
  return last.index > 0 && last.index < log.firstIndex && compareLogs(viewLog(log), last).kind === "snapshot";
}
