/**
 * The subscriptions of the whole cluster. Each node reports its subscriber count per channel or pattern to all other nodes.
 * It sends the changes once per turn, and the full state when a peer connects.
 * Invariant: an Audience is stored here exactly as long as it has a subscriber on some node.
 */

import type { Bus, Topic } from "../../calls/bus.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { type Interest, interestsCodec, type SubscriptionKind } from "../../wire/bus/pubsub.ts";
import type { Audience, Hearer } from "./audience.ts";
import { isOfVisitors } from "./event-channels.ts";
import { TableChannels } from "./table-channels.ts";

/** The memory counted for a subscription's map entries, in addition to its name. */
export const SUBSCRIPTION_BYTES = 400;
/** The maximum number of subscriber counts in one bus message. */
const MESSAGE_INTERESTS = 4096;

export class Interests {
  /** How many channels, shard channels and patterns have a subscriber on this node. */
  readonly localCounts: Record<SubscriptionKind, number> = { channel: 0, shard: 0, pattern: 0 };
  /** The estimated memory that the subscriptions of all tables and nodes take on this node. */
  sizeBytes = 0;
  readonly #tables = new Map<TableId, TableChannels>();
  readonly #bus: Bus;
  readonly #turn: Turn;
  readonly #topic: Topic<readonly Interest[]>;
  /** The channels and patterns whose number of local subscribers has changed since it was last reported to the peers. */
  #changed = new Set<Audience>();
  #announced: Promise<unknown> | undefined;

  constructor(deps: { readonly bus: Bus; readonly turn: Turn }) {
    this.#bus = deps.bus;
    this.#turn = deps.turn;
    this.#topic = deps.bus.open("interest", interestsCodec, {
      take: (from, interests) => {
        for (const { table, kind, name, count } of interests) {
          this.#setRemote(this.#obtain(table as TableId, kind, name), from, count);
        }
      },
      greet: (peer) => {
        const own = [...this.#all()].filter(({ localCount }) => localCount > 0);
        for (const interests of describe(own)) this.#topic.send(peer, interests);
      },
      forget: (peer) => {
        for (const audience of this.#all()) if (audience.remote?.has(peer)) this.#setRemote(audience, peer, 0);
      },
    });
  }

  /** Returns the table's subscriptions, or undefined if it has no subscriber on any node. */
  of(table: TableId): TableChannels | undefined {
    return this.#tables.get(table);
  }

  /** Subscribes `hearer` and returns the audience. `hearer` must not be subscribed to that name already. */
  join(hearer: Hearer, { table, kind, name }: Pick<Audience, "table" | "kind" | "name">): Audience {
    const audience = this.#obtain(table, kind, name);
    audience.local ??= new Set();
    audience.local.add(hearer);
    this.#noteLocal(audience, 1);
    return audience;
  }

  leave(hearer: Hearer, audience: Audience): void {
    audience.local?.delete(hearer);
    this.#noteLocal(audience, -1);
    this.#dropIfUnheard(audience);
  }

  /** Returns a promise that resolves when every live node knows of all changes so far. Returns undefined if they already do. */
  announced(): Promise<unknown> | undefined {
    return this.#announced;
  }

  #noteLocal(audience: Audience, change: 1 | -1): void {
    const channels = this.#tables.get(audience.table) as TableChannels;
    const changeBytes = change * (audience.name.length + SUBSCRIPTION_BYTES);
    channels.subscribedBytes += changeBytes;
    this.sizeBytes += changeBytes;
    const isFirstOrLast = audience.localCount === (change === 1 ? 1 : 0);
    if (isFirstOrLast && !isOfVisitors(audience.table)) this.localCounts[audience.kind] += change;
    if (!this.#bus.hasPeers) return;
    if (this.#changed.size === 0) this.#announceAtTurnEnd();
    this.#changed.add(audience);
  }

  #announceAtTurnEnd(): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#announced = promise;
    this.#turn.atEnd(() => {
      const changed = [...this.#changed];
      this.#changed = new Set();
      void Promise.all(describe(changed).map((interests) => this.#topic.askAll(interests))).then(() => {
        if (this.#announced === promise) this.#announced = undefined;
        resolve();
      });
      this.#bus.flush();
    });
  }

  #setRemote(audience: Audience, node: NodeId, count: number): void {
    const change = Number(count > 0) - Number(audience.remote?.has(node) === true);
    const changeBytes = change * (audience.name.length + SUBSCRIPTION_BYTES);
    (this.#tables.get(audience.table) as TableChannels).remoteBytes += changeBytes;
    this.sizeBytes += changeBytes;
    audience.setRemote(node, count);
    this.#dropIfUnheard(audience);
  }

  #obtain(table: TableId, kind: SubscriptionKind, name: string): Audience {
    const channels = this.#tables.getOrInsertComputed(table, () => new TableChannels(table));
    return channels.obtain(kind, name);
  }

  #dropIfUnheard(audience: Audience): void {
    if (audience.count > 0) return;
    const channels = this.#tables.get(audience.table) as TableChannels;
    channels.remove(audience);
    if (channels.isEmpty) this.#tables.delete(audience.table);
  }

  *#all(): Iterable<Audience> {
    for (const channels of this.#tables.values()) yield* channels.all();
  }
}

/** Builds the messages that report to peers how many subscribers this node has for each of these channels and patterns. */
function describe(audiences: readonly Audience[]): Interest[][] {
  const messages: Interest[][] = [];
  for (let at = 0; at < audiences.length; at += MESSAGE_INTERESTS) {
    const part = audiences.slice(at, at + MESSAGE_INTERESTS);
    messages.push(part.map(({ table, kind, name, localCount }) => ({ table, kind, name, count: localCount })));
  }
  return messages;
}
