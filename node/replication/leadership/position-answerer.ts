/**
 * The answering side of positions: says where the logs of the replicas here end, and promises terms
 * (docs/formats/peer-wire.md, Positions).
 *
 * Invariants
 * 1. A promise is durable before it is answered, and so is that the replica follows nobody in an older term.
 * 2. A term is promised to one replica only, and only when it is higher than any seen.
 * 3. An answer counts what was executed or taken before the question came.
 * 4. A node that may have a part of a transaction offers no snapshot: the asker could not leave that part out.
 */

import { nextTurn } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { type NodeId, type ReplicaId, type TableId, tableId } from "../../meta/ids.ts";
import { isBarred } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { SUSPECT_VERSION } from "../../wire/protocol-version.ts";
import type { AskedSlot, PositionsAsk, SlotStanding, StandingKind } from "../../wire/replication/positions.ts";
import type { Channel } from "../channel.ts";
import { isLearnerIn } from "../core/learners.ts";
import { compareLogs, NO_POSITION } from "../core/log-comparison.ts";
import { viewLog } from "../log-view.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import type { ReplicationFollower } from "../streams/follower.ts";

export interface PositionAnswererDeps {
  readonly host: ReplicaFinder;
  readonly follower: ReplicationFollower;
  readonly source: TopologySource;
  readonly logger: Logger;
  readonly isSuspect: (replica: ReplicaId) => boolean;
  /** Promises were made: who is followed may have changed. */
  readonly onPromised: () => void;
}

export class PositionAnswerer {
  readonly #deps: PositionAnswererDeps;
  /** Questions are answered one after the other: a promise is weighed when the one before it is made. */
  #promising: Promise<void> = Promise.resolve();

  constructor(deps: PositionAnswererDeps) {
    this.#deps = deps;
  }

  /** What the links that this node accepted hear about positions. */
  readonly handlers = {
    positionsAsk: (channel: Channel, id: number, message: PositionsAsk): void => {
      if (!message.wantsPromise) void this.#answer(channel, id, { slots: message.slots, refused: new Set() });
      else this.#promising = this.#promising.then(() => this.#promiseAndAnswer(channel, id, message));
    },
  };

  onClose(): void {}

  /** Resolves when no promise is being made. */
  stop(): Promise<void> {
    return this.#promising;
  }

  async #promiseAndAnswer(channel: Channel, id: number, message: PositionsAsk): Promise<void> {
    const refused = new Set<AskedSlot>();
    // The manager is about to give the next term of a barred node's slots to another replica.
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
      // A newer term came while this was written: whom the replica follows in that is no matter of this promise.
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

  /** By a topology at least as new as the asker's. */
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
    // `last` leaves out the turn that is being made.
    await nextTurn();
    const standings: SlotStanding[] = [];
    const knowsSuspects = (channel.version ?? SUSPECT_VERSION) >= SUSPECT_VERSION;
    const tornTables = [...new Set(slots.map(({ table }) => tableId(table)))].filter((table) => this.#isTorn(table));
    for (const asked of slots) {
      const log = this.#deps.host.find(tableId(asked.table), asked.slot);
      const { table, slot } = asked;
      if (log === undefined) {
        standings.push({ table, slot, kind: "absent", term: 0, last: NO_POSITION });
        continue;
      }
      const isWithheld = tornTables.includes(log.table) && needsSnapshot(asked, log);
      const usual = this.#kindOf(log, refused.has(asked), isWithheld);
      const kind = usual === "standing" && knowsSuspects && this.#deps.isSuspect(log.replica) ? "suspect" : usual;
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
    return isWithheld || this.#deps.follower.isCopying(log.table, log.slot) ? "copying" : "standing";
  }

  /** A learner of only some slots is torn, too: the others lead together without it, and their transactions go on. */
  #isTorn(table: TableId): boolean {
    const { host, follower, source } = this.#deps;
    const topology = source.current();
    if (topology?.tables.get(table)?.leaders !== "Together") return false;
    const logs = (topology.assignments.get(table) ?? []).map((_, slot) => host.find(table, slot));
    const isPartial = logs.includes(undefined);
    return logs.some((log) => log && (follower.gate.isTorn(log) || (isPartial && isLearnerIn(topology, log))));
  }
}

/** An asker that has nothing is left out: any copy is better for it than none. */
function needsSnapshot({ last }: AskedSlot, log: ReplicaLog): boolean {
  return last.index > 0 && compareLogs(viewLog(log), last).kind === "snapshot";
}
