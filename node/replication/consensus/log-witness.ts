/**
 * Detects a node whose volume was restored from an older copy. Each node reports to its peers how far its log is durable. If a
 * later process of that node starts with a shorter log, a peer sends it `logLost`.
 * The peer ignores the node's votes until the node has confirmed that message.
 */

import { isBehind } from "../../binlog/local-record.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { LogHistory } from "../../shard/replica/log-history.ts";
import type { LogMark } from "../../wire/replication/consensus.ts";
import type { Channel } from "../channel.ts";

/**
 * How many successive processes of each peer are remembered.
 * One is not enough, because a `logMark` message from before the peer's restart may still be in flight.
 */
const MAX_PROCESSES = 4;

interface Witnessed {
  /** The highest durable log position that the peer has reported. If the peer restarts with a shorter log, it has lost entries. */
  durable: LogMark["durable"];
  /** Whether each process is trusted, keyed by its `LogMark.start`. */
  readonly processes: Map<number, boolean>;
}

export class LogWitness {
  /** Whether a peer has notified this process that its log has lost durable entries. */
  isAware = false;
  readonly #history: Pick<LogHistory, "recovered" | "durable">;
  readonly #start: number;
  readonly #nodes = new Map<NodeId, Witnessed>();
  readonly #sent = new WeakMap<Channel, LogMark["durable"]>();
  readonly #distrusted = new WeakSet<Channel>();

  /** @param start a whole number that differs from those of this node's earlier processes. */
  constructor(history: Pick<LogHistory, "recovered" | "durable">, start: number) {
    this.#history = history;
    this.#start = start;
  }

  /** Sends this node's durable log position, unless the peer already has it. It must be sent before the first vote on the link. */
  sendMark(channel: Channel): void {
    const { recovered, durable } = this.#history;
    if (this.#sent.get(channel) === durable) return;
    this.#sent.set(channel, durable);
    channel.send("logMark", 0, { start: this.#start, recovered, durable, isAware: this.isAware });
  }

  take(channel: Channel, mark: LogMark): void {
    const node = channel.peer as NodeId;
    const known = this.#nodes.get(node) ?? { durable: mark.recovered, processes: new Map<number, boolean>() };
    const { processes } = known;
    this.#nodes.set(node, known);
    if (!processes.has(mark.start)) processes.set(mark.start, !isBehind(known.durable, mark.recovered));
    if (mark.isAware && !processes.get(mark.start)) {
      processes.set(mark.start, true);
      known.durable = mark.durable;
    }
    if (processes.get(mark.start)) {
      if (isBehind(mark.durable, known.durable)) known.durable = mark.durable;
      this.#distrusted.delete(channel);
    } else {
      this.#distrusted.add(channel);
      channel.send("logLost", 0, {});
    }
    for (const start of [...processes.keys()].slice(0, -MAX_PROCESSES)) processes.delete(start);
  }

  /** Whether the votes of the process at the other end count. */
  trusts(channel: Channel): boolean {
    return !this.#distrusted.has(channel);
  }

  /** Confirms to the peer that this node has acted on its `logLost` message. */
  confirm(channel: Channel): void {
    this.isAware = true;
    this.#sent.delete(channel);
    this.sendMark(channel);
  }
}
