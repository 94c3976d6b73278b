/**
 * The order of what one table publishes at this node. A message is sent at once, unless one before it waits: for the log,
 * or for the next turn because matching and delivering have used up this one's share.
 */

import { BoundedQueue } from "../../base/bounded-queue.ts";
import type { Backlog } from "../../calls/backlog.ts";
import { NO_CLAIM } from "../../calls/claims.ts";
import type { Turn } from "../../calls/turn.ts";
import type { KeyEvent } from "../../commands/key-events.ts";
import type { Publication } from "../../shard/announcer.ts";

/** Steps of matching and delivering after which others get their turn: a few milliseconds. */
const SLICE_STEPS = 1_000_000;
/** Announcements that wait for their slice; more are dropped. */
const MAX_WAITING_BYTES = 32 * 1024 * 1024;
/** Counted for each of them beside its channel and message. */
const ITEM_BYTES = 128;

export interface OutboxDeps {
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly send: (what: Publication | KeyEvent) => void;
  /** Some were sent at another time than in a command. */
  readonly onSent: () => void;
  readonly onDropped: () => void;
}

/** An announcement, or a client's PUBLISH that sends itself. A connection has at most one of these here. */
type Item = Publication | KeyEvent | (() => void);

export class Outbox {
  readonly #deps: OutboxDeps;
  readonly #ready = new BoundedQueue<Item>({ maxCount: Number.POSITIVE_INFINITY, maxWeight: Number.POSITIVE_INFINITY });
  /** What waits for the log, with the reply buffer by which its turn is known. */
  #unlogged: { readonly turn: object; readonly items: Item[] } | undefined;
  #spentSteps = 0;

  constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /** Whether a message may be sent now. */
  get isClear(): boolean {
    return this.#unlogged === undefined && this.#ready.count === 0 && this.#spentSteps < SLICE_STEPS;
  }

  /** Sends it behind all that is here, once this turn is in the log. An announcement of a turn that is undone is not sent. */
  add(item: Item): void {
    const { turn } = this.#deps;
    if (this.#unlogged?.turn !== turn.reply) {
      const unlogged = { turn: turn.reply, items: [] };
      this.#unlogged = unlogged;
      turn.whenSafe(NO_CLAIM, (error) => {
        if (this.#unlogged === unlogged) this.#unlogged = undefined;
        this.#release(unlogged.items, error === undefined);
      });
    }
    this.#unlogged.items.push(item);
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
    });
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
