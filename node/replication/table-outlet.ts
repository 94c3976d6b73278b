/**
 * One table's way onto one link. The link shares its bandwidth among tables by their priority (peers/bulk-queue.ts), and the
 * outlet shares the table's part among its senders: log streams, fetches and snapshots take turns, one message each.
 *
 * Invariants
 * 1. No sender passes one that waits. So each slot of a transaction gets its turn, and the follower can complete the transaction.
 * 2. While nobody waits and the link has room, a sender sends at once.
 */

import type { TableId } from "../meta/ids.ts";
import { weightOf } from "../meta/tables/table-priority.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { BulkShare } from "../peers/bulk-queue.ts";
import type { MessageName, MessageOf } from "../wire/messages.ts";
import type { Channel } from "./channel.ts";

/** The senders that wait for their turns on one link, by table and in order. A table without such senders has no entry. */
type Waiting = Map<TableId, Set<() => void>>;

export class TableOutlet implements BulkShare {
  readonly channel: Channel;
  readonly table: TableId;
  readonly #waiting: Waiting;
  readonly #topology: () => Topology | undefined;

  constructor(channel: Channel, table: TableId, deps: { waiting: Waiting; topology: () => Topology | undefined }) {
    this.channel = channel;
    this.table = table;
    this.#waiting = deps.waiting;
    this.#topology = deps.topology;
  }

  get weight(): number {
    return weightOf(this.#topology()?.tables.get(this.table)?.priority);
  }

  /** Whether a sender may send data now. Otherwise it must `wait`. */
  get isFree(): boolean {
    return (this.#waiting.size === 0 || !this.#waiting.has(this.table)) && hasRoom(this.channel, this.table);
  }

  /** Sends a message of one of the table's streams. Short messages that start or end a stream need no turn. */
  send<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    if (this.channel.sendBulk === undefined) this.channel.send(name, id, message);
    else this.channel.sendBulk(this, { name, id, message });
  }

  /** Calls `turn` once, when it may send one message. Call it only if `isFree` is false. A sender that waits keeps its place. */
  wait(turn: () => void): void {
    this.#waiting.getOrInsertComputed(this.table, () => new Set()).add(turn);
  }

  leave(turn: () => void): void {
    leave(this.#waiting, this.table, turn);
  }
}

/** The outlets of all links on which one service sends. */
export class TableOutlets {
  readonly #topology: () => Topology | undefined;
  readonly #waiting = new WeakMap<Channel, Waiting>();

  constructor(topology: () => Topology | undefined) {
    this.#topology = topology;
  }

  of(channel: Channel, table: TableId): TableOutlet {
    const waiting = this.#waiting.getOrInsertComputed(channel, () => new Map());
    return new TableOutlet(channel, table, { waiting, topology: this.#topology });
  }

  /** Gives turns to the senders of each table while the link has room for that table. */
  onDrain(channel: Channel): void {
    const waiting = this.#waiting.get(channel);
    if (waiting === undefined) return;
    for (const [table, turns] of [...waiting]) {
      for (const turn of turns) {
        if (!hasRoom(channel, table)) break;
        leave(waiting, table, turn);
        turn();
      }
    }
  }
}

function hasRoom(channel: Channel, table: TableId): boolean {
  return channel.hasBulkRoomFor?.(table) ?? channel.hasBulkRoom;
}

function leave(waiting: Waiting, table: TableId, turn: () => void): void {
  const turns = waiting.get(table);
  if (turns?.delete(turn) && turns.size === 0) waiting.delete(table);
}
