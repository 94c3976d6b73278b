/**
 * Reads that a follower answers from its own data. The dispatcher tries this for users with `readFrom: Local` in any table, and
 * for reads after READONLY in a Together table. A read that the follower cannot answer goes to the leader like any other call.
 */

import type { TableId } from "../meta/ids.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { Executors } from "../shard/executor.ts";
import type { CallWorld } from "./call-world.ts";
import { READ_AHEAD_KEYS } from "./scheduling/read-ahead.ts";
import { type CommandCall, isBlocking, LARGE_BYTES } from "./slot-call.ts";
import type { TableView } from "./tables.ts";

/** After this many cache misses, a read goes to the leader. */
const MAX_FOLLOWER_MISSES = 8;

/** A client connection that reads from followers. */
export interface FollowerReader {
  /** `missCount` counts the cache misses of the current command. `hasWaited` is true once the connection has sent WAIT or WAITAOF. */
  readonly session: { missCount: number; readonly hasWaited?: boolean };
  /** Makes the connection retry its current command. */
  wake(): void;
}

export class FollowerReads {
  /** Reports how up to date this node's followers are. Set on a node that has replication. */
  freshness: Record<"isFresh" | "hasExecutedAll", (table: TableId, slot: number) => boolean> | undefined;
  readonly #world: CallWorld;
  readonly #executors: Executors;

  constructor(world: CallWorld, executors: Executors) {
    this.#world = world;
    this.#executors = executors;
  }

  /**
   * Tries the read on the local follower. Returns `done` if the reply is written, `retry` if `reader.wake` will be called later,
   * and undefined if the call must go to the leader.
   */
  attempt(call: CommandCall, reader: FollowerReader, reply: ReplyWriter): "done" | "retry" | undefined {
    const { table, slot, command, argv } = call;
    const { backlog, clock } = this.#world;
    const { session } = reader;
    const { missCount } = session;
    session.missCount = 0;
    // A follower may answer only reads of a single slot. It replays each slot independently, so a read of several slots could see
    // half of a transaction.
    const isOfOneSlot = !call.isAcross && !command.isProgram;
    const isPlainRead = isOfOneSlot && command.flags.includes("readonly") && !isBlocking(call);
    if (!isPlainRead || call.weightBytes > LARGE_BYTES || missCount >= MAX_FOLLOWER_MISSES) return undefined;
    if (table.isRedis74 && command.traits.includes("showsPolls")) return undefined;
    if (this.#executors.find(table.id, slot) === undefined || !this.isFresh(table, slot)) return undefined;
    // WAIT counts a follower as soon as it has logged a write. A client that has used WAIT expects to see that write, so the
    // follower must have executed its whole log.
    if (session.hasWaited && !this.freshness?.hasExecutedAll(table.id, slot)) return undefined;
    if (!command.isQuick && !backlog.admits(table.id, false)) {
      session.missCount = missCount;
      backlog.add(() => reader.wake(), table.id);
      return "retry";
    }
    const fromMs = command.isQuick ? 0 : clock.monotonicMs();
    reply.isRedis74 = table.isRedis74;
    const outcome = this.#executors.readAsFollower?.(table.id, slot, { command, argv, reply });
    if (!command.isQuick) backlog.spend(table.id, clock.monotonicMs() - fromMs);
    if (typeof outcome !== "object") return outcome === "done" ? "done" : undefined;
    session.missCount = missCount + 1;
    void outcome.loaded.then(() => reader.wake());
    if (!command.hasOneKey)
      this.#world.local.readAhead.start(table, { command, argv, isFollowerRead: () => true }, READ_AHEAD_KEYS);
    return "retry";
  }

  /**
   * Describes this node's replicas of a table. `isFresh` is true if all of them answer reads after READONLY.
   * `offset` is the total number of log entries that they have executed.
   */
  describe(table: TableView): { readonly isFresh: boolean; readonly offset: number } {
    const slots = Array.from({ length: table.slots }, (_, slot) => slot);
    return {
      isFresh: table.isTogether && slots.every((slot) => this.isFresh(table, slot)),
      offset: slots.reduce((sum, slot) => sum + (this.#executors.find(table.id, slot)?.state.index ?? 0), 0),
    };
  }

  /**
   * Whether this node's follower of the slot is current enough to answer reads. The node must also hold a lease.
   * Without one, it may be on the wrong side of a network partition, in sync with a leader that has been replaced.
   */
  isFresh(table: TableView, slot: number): boolean {
    return this.freshness?.isFresh(table.id, slot) === true && this.#executors.lease.isHeld;
  }
}
