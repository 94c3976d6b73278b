/**
 * The order of what one table publishes at this node. A message is sent at once, unless one before it waits: for the log or the commit,
 * or for the next turn because matching and delivering have used up this one's share.
 */

import { BoundedQueue } from "../../base/bounded-queue.ts";
import { NO_DEPENDENCY } from "../../calls/replies/dependencies.ts";
import type { Backlog } from "../../calls/scheduling/backlog.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Publication } from "../../shard/changes/announcer.ts";

/** Steps of matching and delivering after which others get their turn: a few milliseconds. */
const SLICE_STEPS = 1_000_000;
/** Announcements that wait for their slice; more are dropped. */
const MAX_WAITING_BYTES = 32 * 1024 * 1024;
/** Counted for each of them beside its channel and message. */
const ITEM_BYTES = 128;

export interface OutboxDeps {
  readonly table: TableId;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly send: (what: Publication | KeyEvent) => void;
  /** Some were sent at another time than in a command. */
  readonly onSent: () => void;
  readonly onDropped: () => void;
}

/** An announcement, or a client's PUBLISH that sends itself. A connection has at most one of these here. */
type Item = Publication | KeyEvent | (() => void);

/** What one turn has added. The turn is known by its reply buffer. */
interface Batch {
  turn: object | undefined;
  readonly items: Item[];
  isKept?: boolean;
}

export class Outbox {
  readonly #deps: OutboxDeps;
  readonly #ready = new BoundedQueue<Item>({ maxCount: Number.POSITIVE_INFINITY, maxWeight: Number.POSITIVE_INFINITY });
  /** What waits for the log or the commit, the oldest first. */
  readonly #batches: Batch[] = [];
  #spentSteps = 0;

  constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /** Whether a message may be sent now. */
  get isClear(): boolean {
    return this.#batches.length === 0 && this.#ready.count === 0 && this.#spentSteps < SLICE_STEPS;
  }

  /** Sends it behind all that is here, once this turn is safe. An announcement of a turn that is undone is not sent. */
  add(item: Item): void {
    const { turn, table } = this.#deps;
    const last = this.#batches.at(-1);
    if (last?.turn === turn.reply) {
      last.items.push(item);
      return;
    }
    const batch: Batch = { turn: turn.reply, items: [item] };
    this.#batches.push(batch);
    // The turn after the next has the same buffer.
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

  /** Counts the work of a message that was sent. */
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
