/** Pub/sub of one node, put together (docs/reference/pubsub.md). */

import type { Calls } from "../../calls/calls.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Announcer, Publication } from "../../shard/announcer.ts";
import { Interests } from "./interests.ts";
import { Publisher } from "./publisher.ts";
import { Subscriber, type SubscriberSession } from "./subscriber.ts";

export class PubSub implements Announcer {
  readonly interests: Interests;
  readonly publisher: Publisher;
  /** The connections that have subscriptions. */
  readonly active = new Set<Subscriber>();

  constructor(calls: Calls) {
    this.interests = new Interests(calls);
    this.publisher = new Publisher(this.interests, calls);
    calls.useAnnouncer(this);
    calls.tables.onUpdate(() => {
      for (const subscriber of this.active) subscriber.closeIfTableIsGone();
      this.publisher.keepTables((table) => calls.tables.get(table)?.exists === true);
    });
  }

  subscriberOf(session: SubscriberSession): Subscriber {
    return new Subscriber(session, this);
  }

  countListeners(table: TableId, publication: Publication): number | string {
    return this.publisher.countListeners(table, publication);
  }

  announce(table: TableId, publication: Publication): void {
    this.publisher.announce(table, publication);
  }

  /** For INFO stats: the names that have a listener at this node. */
  describe(): Readonly<Record<string, number>> {
    const { channel, pattern, shard } = this.interests.localCounts;
    return { pubsub_channels: channel, pubsub_patterns: pattern, pubsubshard_channels: shard };
  }
}
