/**
 * Sends the pub/sub messages that one table publishes on this node. A message is sent at once, except in these cases:
 * - an earlier message is still queued;
 * - the write that caused it is not yet logged or committed;
 * - matching and delivery have used up their budget (SLICE_STEPS), so it waits for a later turn.
 *
 * Invariants
 * 1. An event or a script's message shares the fate of its own slot's group, as the write's reply does.
 *    Another group that waits for a follower neither delays nor drops it.
 * 2. The messages of one group keep their order. So do those of one slot, even if the slot moves to another group.
 * 3. A client's PUBLISH waits for the table's earlier commits, and so for the earlier messages.
 * 4. If a message is dropped at a limit, its subscribers on this node are closed before any later message is sent.
 */

import { BoundedQueue } from "../../base/bounded-queue.ts";
import type { Backlog } from "../../calls/scheduling/backlog.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Announcement, Publication } from "../../shard/changes/announcer.ts";
import { type Loss, LostMessages } from "../../shard/changes/lost-messages.ts";
import type { Leadership } from "../../shard/replica/leaderships.ts";

/**
 * How much matching and delivery the outbox does before it yields to other work: a few milliseconds' worth.
 * One step equals one byte comparison in pattern matching.
 */
const SLICE_STEPS = 1_000_000;
/** The limit on keyspace events and script messages that wait for a time slice. Any more are dropped. */
const MAX_WAITING_BYTES = 32 * 1024 * 1024;
/** The overhead counted for each waiting message, in addition to its channel and payload. */
const ITEM_BYTES = 128;

export interface OutboxDeps {
  readonly table: TableId;
  readonly turn: Turn;
  readonly backlog: Backlog;
  /** Returns the group that commits the slot's entries. Undefined in an asynchronous table. */
  readonly leadershipOf: (slot: number) => Leadership | undefined;
  readonly send: (what: Publication | KeyEvent) => void;
  /** Called after queued messages were sent outside a command, so that the owner can flush them. */
  readonly onSent: () => void;
  readonly onDropped: () => void;
  /** Closes the subscribers that have lost a message. */
  readonly closeSubscribers: (loss: Loss) => void;
}

/**
 * A script's message, a keyspace event, a record of dropped ones, or a callback that performs a client's PUBLISH.
 * A connection has at most one such callback queued.
 */
type Item = Announcement | (() => void);

/** Items that were added in one turn, and wait for the same commit. */
interface Batch {
  /** Counts the outbox's batches. A batch waits only for batches with lower numbers. */
  readonly number: number;
  readonly items: Item[];
  readonly slots: number[];
  /** The batches that have the next messages of this batch's slots, once for each slot. */
  readonly successors: Batch[];
  /** How many things the batch still waits for: its commit, and the earlier batch of each of its slots. */
  awaitedCount: number;
  isKept: boolean;
}

export class Outbox {
  readonly #deps: OutboxDeps;
  readonly #ready = new BoundedQueue<Item>({ maxCount: Number.POSITIVE_INFINITY, maxWeight: Number.POSITIVE_INFINITY });
  /** The batches that take further items, by group. They belong to the turn with the number `#openTurn`. */
  readonly #open = new Map<Leadership | undefined, Batch>();
  #openTurn = -1;
  /** The newest unreleased batch of each slot. */
  readonly #lastOfSlot = new Map<number, Batch>();
  #batchCount = 0;
  #unreleasedCount = 0;
  #spentSteps = 0;
  /** The record in `#ready` that takes further losses, and the rest of the one that has left `#ready`. */
  #lost: LostMessages | undefined;
  #closing: Iterator<Loss, void> | undefined;

  constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /** Whether a new message can skip the queue: no earlier message is waiting, and the current time slice is not used up. */
  get isClear(): boolean {
    return this.#unreleasedCount === 0 && this.#ready.count === 0 && this.#spentSteps < SLICE_STEPS;
  }

  /**
   * Queues a message of `slot`, to be sent once this turn's writes in that slot are logged or committed.
   * If the turn is undone or its commit fails, the message is dropped.
   */
  add(item: Announcement, slot: number): void {
    const leadership = this.#deps.leadershipOf(slot);
    const before = this.#lastOfSlot.get(slot);
    if (this.#openTurn !== this.#deps.turn.number) this.#open.clear();
    this.#openTurn = this.#deps.turn.number;
    let batch = this.#open.get(leadership);
    if (batch === undefined || batch.number < (before?.number ?? 0)) {
      batch = this.#begin(leadership);
      this.#open.set(leadership, batch);
    }
    batch.items.push(item);
    if (before === batch) return;
    this.#lastOfSlot.set(slot, batch);
    batch.slots.push(slot);
    if (before === undefined) return;
    before.successors.push(batch);
    batch.awaitedCount++;
  }

  /** Queues a client's PUBLISH. `publish` is called even if a commit fails. */
  addPublish(publish: () => void): void {
    this.#open.clear();
    this.#begin(undefined).items.push(publish);
  }

  /**
   * Charges the work of sending a message to the current time slice.
   * Once the slice is used up, the remaining messages are sent from the backlog.
   */
  spend(steps: number): void {
    const hadShare = this.#spentSteps >= SLICE_STEPS;
    this.#spentSteps += steps;
    if (hadShare || this.#spentSteps < SLICE_STEPS) return;
    this.#deps.backlog.add(() => {
      this.#spentSteps = 0;
      this.#sendReady();
      this.#deps.onSent();
    }, this.#deps.table);
  }

  /** Returns a new batch that waits for `leadership`, or without one for all groups of the table. */
  #begin(leadership: Leadership | undefined): Batch {
    const { turn, table } = this.#deps;
    const number = ++this.#batchCount;
    const batch: Batch = { number, items: [], slots: [], successors: [], awaitedCount: 1, isKept: false };
    this.#unreleasedCount++;
    turn.whenCommitted(leadership ?? table, (error) => this.#settle(batch, error === undefined));
    return batch;
  }

  #settle(settled: Batch, isKept: boolean): void {
    settled.isKept = isKept;
    const due = [settled];
    for (const batch of due) {
      if (--batch.awaitedCount > 0) continue;
      this.#unreleasedCount--;
      for (const slot of batch.slots) if (this.#lastOfSlot.get(slot) === batch) this.#lastOfSlot.delete(slot);
      for (const successor of batch.successors) due.push(successor);
      this.#release(batch.items, batch.isKept);
    }
  }

  #release(items: readonly Item[], isLogged: boolean): void {
    for (const item of items) {
      if (typeof item === "function") this.#ready.push(item, 0);
      else if (!isLogged) continue;
      else if (item instanceof LostMessages || this.#ready.weight > MAX_WAITING_BYTES) this.#drop(item);
      else
        this.#ready.push(
          item,
          ITEM_BYTES + ("key" in item ? item.key.length : item.channel.length + item.message.length),
        );
      this.#sendReady();
    }
    this.#deps.onSent();
  }

  /** Finding the subscribers costs as much as sending, so a loss waits in the queue like a message. */
  #drop(item: Announcement): void {
    this.#deps.onDropped();
    if (this.#lost === undefined) {
      this.#lost = new LostMessages();
      this.#ready.push(this.#lost, 0);
    }
    this.#lost.add(item);
  }

  #sendReady(): void {
    while (this.#spentSteps < SLICE_STEPS) {
      const loss = this.#closing?.next().value;
      if (loss !== undefined) {
        this.#deps.closeSubscribers(loss);
        continue;
      }
      this.#closing = undefined;
      const item = this.#ready.shift();
      if (item === undefined) return;
      if (typeof item === "function") item();
      else if (item instanceof LostMessages) [this.#lost, this.#closing] = [undefined, item.take()];
      else this.#deps.send(item);
    }
  }
}
