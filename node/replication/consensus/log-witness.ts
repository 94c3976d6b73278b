/**
 * Notices a node whose volume was restored. Each node tells its peers how far its log is durable. A peer that later meets
 * another process of that node with a shorter log says so, and counts none of its votes until it has confirmed that it knows.
 */

import { isBehind } from "../../binlog/local-record.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { LogHistory } from "../../shard/log-history.ts";
import type { LogMark } from "../../wire/consensus.ts";
import type { Channel } from "../channel.ts";

export class LogWitness {
  /** A peer has told this process that its log went back. */
  isAware = false;
  readonly #history: Pick<LogHistory, "recovered" | "durable">;
  readonly #start: number;
  readonly #marks = new Map<NodeId, LogMark>();
  readonly #told = new WeakMap<Channel, LogMark["durable"]>();
  readonly #distrusted = new Set<NodeId>();

  /** @param start a whole number that differs from those of this node's earlier processes. */
  constructor(history: Pick<LogHistory, "recovered" | "durable">, start: number) {
    this.#history = history;
    this.#start = start;
  }

  /** Sends the mark if the peer does not have it. The first one must come before any vote on the link. */
  tell(channel: Channel): void {
    const { recovered, durable } = this.#history;
    if (this.#told.get(channel) === durable) return;
    this.#told.set(channel, durable);
    channel.send("logMark", 0, { start: this.#start, recovered, durable, isAware: this.isAware });
  }

  take(channel: Channel, mark: LogMark): void {
    const node = channel.peer as NodeId;
    const known = this.#marks.get(node);
    const isSameProcess = known?.start === mark.start;
    if (known !== undefined && !isSameProcess && isBehind(known.durable, mark.recovered)) this.#distrusted.add(node);
    if (mark.isAware) this.#distrusted.delete(node);
    if (!isSameProcess || isBehind(mark.durable, known.durable)) this.#marks.set(node, mark);
    if (this.#distrusted.has(node)) channel.send("logLost", 0, {});
  }

  trusts(node: NodeId): boolean {
    return !this.#distrusted.has(node);
  }

  /** The peer has said that this node's log went back, and this node has acted on it. */
  confirm(channel: Channel): void {
    this.isAware = true;
    this.#told.delete(channel);
    this.tell(channel);
  }
}
