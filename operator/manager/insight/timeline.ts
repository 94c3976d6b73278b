/**
 * The time line: the events that earlier managers stored, followed by those of this manager.
 * Every planning pass calls `save`, so a new event is stored within about a second.
 * A failure to store them does not delay the manager's other work.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { ClusterEvent } from "../../../node/meta/api/insight-api.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { EventLog, type EventStep } from "./core/event-log.ts";
import { findStateEvents } from "./core/state-events.ts";
import { type EventStoreDeps, readEvents, writePage } from "./event-store.ts";

/**
 * How long the time line waits before it is saved, so that one write covers several changes.
 * `newEvent` applies after an event was added. `other` applies after an event was updated, or after a save failed.
 */
const SAVE_DELAY_MS = { newEvent: 500, other: 5000 };
/** How many new events can be buffered while the stored events are still being read. */
const MAX_EARLY_STEPS = 4096;

export interface TimelineDeps extends EventStoreDeps {
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Timeline {
  readonly #deps: TimelineDeps;
  /** The time line's events. Undefined until they have been loaded from the store. */
  #log: EventLog | undefined;
  readonly #early: { readonly step: EventStep; readonly atMs: number }[] = [];
  #state: ClusterState | undefined;
  readonly #unsaved = new Set<number>();
  #dueMs = 0;
  #isBusy = false;
  #isClosed = false;

  constructor(deps: TimelineDeps) {
    this.#deps = deps;
  }

  /** All events, newest first. Undefined until the stored events are read. */
  list(): ClusterEvent[] | undefined {
    return this.#log?.list();
  }

  get isLoaded(): boolean {
    return this.#log !== undefined;
  }

  note(step: EventStep): void {
    const atMs = Math.round(this.#deps.clock.wallMs());
    if (this.#log !== undefined) this.#add(this.#log, step, atMs);
    else if (this.#early.length < MAX_EARLY_STEPS) this.#early.push({ step, atMs });
  }

  /**
   * Adds events for whatever has changed since the previous state. Called with each state that is committed or read.
   * The first call only starts to load the stored events.
   */
  follow(state: ClusterState): void {
    const before = this.#state;
    this.#state = state;
    if (before === undefined) this.save();
    else for (const step of findStateEvents(before, state)) this.note(step);
  }

  /** Starts to load the stored events or to write the changed pages, if that is due. */
  save(): void {
    const { clock, logger } = this.#deps;
    const log = this.#log;
    const hasWork = log === undefined || this.#unsaved.size > 0;
    if (!hasWork || this.#isBusy || this.#isClosed || clock.monotonicMs() < this.#dueMs) return;
    this.#isBusy = true;
    void (log === undefined ? this.#load() : this.#write(log))
      .catch((error: unknown) => {
        this.#dueMs = clock.monotonicMs() + SAVE_DELAY_MS.other;
        logger.debug({ reason: messageOf(error) }, "could not read or store the events");
      })
      .finally(() => {
        this.#isBusy = false;
      });
  }

  close(): void {
    this.#isClosed = true;
  }

  async #load(): Promise<void> {
    const log = new EventLog(await readEvents(this.#deps));
    this.#log = log;
    for (const { step, atMs } of this.#early.splice(0)) this.#add(log, step, atMs);
  }

  async #write(log: EventLog): Promise<void> {
    for (const page of [...this.#unsaved]) {
      if (this.#isClosed) return;
      this.#unsaved.delete(page);
      await writePage(this.#deps, page, log.page(page)).catch((error: unknown) => {
        this.#unsaved.add(page);
        throw error;
      });
    }
  }

  #add(log: EventLog, step: EventStep, atMs: number): void {
    const added = log.add(step, atMs);
    if (added === undefined) return;
    const dueMs = this.#deps.clock.monotonicMs() + SAVE_DELAY_MS[added.isNew ? "newEvent" : "other"];
    this.#dueMs = this.#unsaved.size === 0 ? dueMs : Math.min(this.#dueMs, dueMs);
    this.#unsaved.add(added.page);
  }
}
