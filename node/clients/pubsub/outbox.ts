/**
 * Sends the pub/sub messages that one table publishes on this node, in order. A message is sent at once, except in these cases:
 * - an earlier message is still queued;
 * - the write that caused it is not yet logged or committed;
 * - matching and delivery have used up their budget (SLICE_STEPS), so it waits for a later turn.
 */

import { BoundedQueue } from "../../base/bounded-queue.ts";
import { NO_DEPENDENCY } from "../../calls/replies/dependencies.ts";
import type { Backlog } from "../../calls/scheduling/backlog.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Publication } from "../../shard/changes/announcer.ts";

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
  readonly send: (what: Publication | KeyEvent) => void;
  /** Called after queued messages were sent outside a command, so that the owner can flush them. */
  readonly onSent: () => void;
  readonly onDropped: () => void;
}

/**
 * A script's message, a keyspace event, or a callback that performs a client's PUBLISH.
 * A connection has at most one such callback queued.
 */
type Item = Publication | KeyEvent | (() => void);

/** The items added in one turn. `turn` is that turn's reply buffer, which identifies the turn. */
interface Batch {
  turn: object | undefined;
  readonly items: Item[];
  isKept?: boolean;
}

export class Outbox {
  readonly #deps: OutboxDeps;
  readonly #ready = new BoundedQueue<Item>({ maxCount: Number.POSITIVE_INFINITY, maxWeight: Number.POSITIVE_INFINITY });
  /** The batches whose turn is not logged or committed yet, oldest first. */
  readonly #batches: Batch[] = [];
  #spentSteps = 0;

  constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /** Whether a new message can skip the queue: no earlier message is waiting, and the current time slice is not used up. */
  get isClear(): boolean {
    return this.#batches.length === 0 && this.#ready.count === 0 && this.#spentSteps < SLICE_STEPS;
  }

  /**
   * Queues an item, to be sent once this turn's writes are logged or committed.
   * If the turn is undone, its keyspace events and script messages are dropped.
   */
  add(item: Item): void {
    const { turn, table } = this.#deps;
    const last = this.#batches.at(-1);
    if (last?.turn === turn.reply) {
      last.items.push(item);
      return;
    }
    const batch: Batch = { turn: turn.reply, items: [item] };
    this.#batches.push(batch);
    // Close the batch when the turn ends. `batch.turn` identifies the turn by its reply buffer.
    // That buffer is reused two turns later, and that turn must not append to this batch.
    turn.whenSafe(NO_DEPENDENCY, () => {
      batch.turn = undefined;
    });
    turn.whenCommitted(table, (error) => {
      batch.isKept = error === undefined;
      for (let first = this.#batches[0]; first?.isKept !== undefined; first = this.#batches[0]) {
        this.#batches.shift();
        this.#release(first.items, first.isKept);
      }
    });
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

  #release(items: readonly Item[], isLogged: boolean): void {
    for (const item of items) {
      if (typeof item === "function") this.#ready.push(item, 0);
      else if (!isLogged) continue;
      else if (this.#ready.weight > MAX_WAITING_BYTES) this.#deps.onDropped();
      else
        this.#ready.push(
          item,
          ITEM_BYTES + ("key" in item ? item.key.length : item.channel.length + item.message.length),
        );
      this.#sendReady();
    }
    this.#deps.onSent();
  }

  #sendReady(): void {
    while (this.#spentSteps < SLICE_STEPS) {
      const item = this.#ready.shift();
      if (item === undefined) return;
      if (typeof item === "function") item();
      else this.#deps.send(item);
    }
  }
}
