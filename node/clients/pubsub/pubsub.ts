/** Assembles the pub/sub components of one node (docs/reference/pubsub.md). */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { Calls } from "../../calls/calls.ts";
import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";
import { type SlotLayout, slotOf } from "../../meta/slot.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { Announcement, Announcer, Publication } from "../../shard/changes/announcer.ts";
import { EventSettings } from "./event-settings.ts";
import { Interests } from "./interests.ts";
import { Publisher } from "./publisher.ts";
import { SettingsFile } from "./settings-file.ts";
import { Subscriber, type SubscriberSession } from "./subscriber.ts";

export interface PubSubOptions {
  /** Where the tables' settings are kept; undefined: in memory only. */
  readonly dataDirectory: string | undefined;
  /** This node's memory for the subscriptions of all tables and nodes. */
  readonly limitBytes: number;
}

export class PubSub implements Announcer {
  readonly interests: Interests;
  readonly publisher: Publisher;
  /** The connections that have subscriptions. */
  readonly active = new Set<Subscriber>();
  readonly settings: EventSettings;
  readonly limitBytes: number;
  readonly account: TimeAccount;
  readonly memory: WorkingMemory;
  readonly #file: SettingsFile | undefined;

  constructor(deps: { readonly calls: Calls; readonly clock: Clock; readonly log: Logger }, options: PubSubOptions) {
    const { dataDirectory, limitBytes } = options;
    this.limitBytes = limitBytes;
    const { calls, clock, log } = deps;
    this.account = calls.account;
    this.memory = calls.memory;
    const { bus, turn, backlog, tables } = calls;
    this.#file = dataDirectory === undefined ? undefined : new SettingsFile(dataDirectory, log);
    this.settings = new EventSettings({ bus, clock, file: this.#file });
    this.interests = new Interests(calls);
    const classesOf = (table: TableId) => this.settings.classesOf(table);
    const nameOf = (table: TableId) => tables.get(table)?.name;
    this.publisher = new Publisher(this.interests, {
      bus,
      turn,
      backlog,
      classesOf,
      nameOf,
      slotOf: (table, what) => ("key" in what ? slotOfEvent(what, tables.get(table)) : calls.committingSlot),
      leadershipOf: (table, slot) => calls.leadershipOf(table, slot),
    });
    calls.useAnnouncer(this);
    tables.onUpdate(() => {
      for (const subscriber of this.active) subscriber.closeIfTableIsGone();
      // Drop the state of deleted tables. An unknown id above all known ids does not count as deleted: ids only grow, so it may
      // be a new table that this node has not heard of yet.
      const newest = Math.max(0, ...tables.all().map(({ id }) => id));
      const isDeleted = (table: number) => !(tables.get(table as TableId)?.exists ?? table > newest);
      this.publisher.keepTables(isDeleted);
      this.settings.keepTables(isDeleted);
    });
  }

  subscriberOf(session: SubscriberSession): Subscriber {
    return new Subscriber(session, this);
  }

  countListeners(table: TableId, publication: Publication): number | string {
    return this.publisher.countListeners(table, publication);
  }

  announce(table: TableId, what: Announcement): void {
    this.publisher.announce(table, what);
  }

  get hasEventClasses(): boolean {
    return this.settings.isAnyOn;
  }

  heardClassesOf(table: TableId): number {
    return this.publisher.isHeard(table) ? this.settings.classesOf(table) : 0;
  }

  /** Resolves when no write of the `notify-keyspace-events` settings file is in progress. */
  async idle(): Promise<void> {
    await this.#file?.idle();
  }

  /** Returns the numbers of channels, patterns and shard channels that have subscribers on this node, for INFO stats. */
  describe(): Readonly<Record<string, number>> {
    const { channel, pattern, shard } = this.interests.localCounts;
    return { pubsub_channels: channel, pubsub_patterns: pattern, pubsubshard_channels: shard };
  }
}

function slotOfEvent({ key }: KeyEvent, layout: SlotLayout | undefined): number {
  return layout === undefined ? 0 : slotOf(Buffer.from(key, "latin1"), 0, key.length, layout);
}
