/**
 * Sends and answers requests for a slot's term history,
 * which records where each term ended in the leader's log (shard/replica/term-history.ts).
 * Invariants: every request resolves, at the latest when its link closes. Only the slot's leader answers with a history.
 */

import { type NodeId, tableId } from "../../meta/ids.ts";
import type { TermHistory } from "../../shard/replica/term-history.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import type { HistoryAnswer, HistoryAsk } from "../../wire/replication/history.ts";
import type { Channel } from "../channel.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";

/** A slot's history, or `unanswered` if the node has no link or does not lead. */
export type AskedHistory = TermHistory | "unanswered";

export class Histories {
  readonly #host: ReplicaFinder;
  readonly #channels = new Map<NodeId, Channel>();
  readonly #asked = new Map<Channel, Map<number, (answer: AskedHistory) => void>>();
  #lastId = 0;

  constructor(host: ReplicaFinder) {
    this.#host = host;
  }

  readonly clientHandlers = {
    historyAnswer: (channel: Channel, id: number, { termEnds }: HistoryAnswer): void => {
      const asked = this.#asked.get(channel);
      const settle = asked?.get(id);
      if (settle === undefined) throw protocolError("a history that was not asked for");
      asked?.delete(id);
      settle(termEnds.length === 0 ? "unanswered" : termEnds);
    },
  };

  readonly serverHandlers = {
    historyAsk: (channel: Channel, id: number, { table, slot }: HistoryAsk): void => {
      const log = this.#host.find(tableId(table), slot);
      channel.send("historyAnswer", id, { termEnds: log?.role === "leader" ? log.readHistory() : [] });
    },
  };

  onOpen(channel: Channel): void {
    this.#channels.set(channel.peer as NodeId, channel);
    this.#asked.set(channel, new Map());
  }

  onClose(channel: Channel): void {
    if (this.#channels.get(channel.peer as NodeId) === channel) this.#channels.delete(channel.peer as NodeId);
    for (const settle of this.#asked.get(channel)?.values() ?? []) settle("unanswered");
    this.#asked.delete(channel);
  }

  async ask(node: NodeId, { table, slot }: HistoryAsk): Promise<AskedHistory> {
    const channel = this.#channels.get(node);
    if (channel === undefined) return "unanswered";
    const { promise, resolve } = Promise.withResolvers<AskedHistory>();
    this.#asked.get(channel)?.set(++this.#lastId, resolve);
    channel.send("historyAsk", this.#lastId, { table, slot });
    return await promise;
  }
}
