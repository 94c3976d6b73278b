/**
 * Publishes messages on one node. The publishing node matches a message against the subscriptions of all nodes, so the receiving
 * nodes only look up names.
 *
 * Invariants
 * 1. The messages that one table publishes on this node reach each subscriber at most once, in the order of outbox.ts.
 * 2. A PUBLISH waits while its table has too much queued for a live destination node.
 *    The bus therefore never drops a PUBLISH, however many clients publish.
 * 3. A subscriber that loses a message to a limit is closed, on whichever node it is.
 */

import type { Bus } from "../../calls/bus.ts";
import type { Backlog } from "../../calls/scheduling/backlog.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { KeyEvent } from "../../commands/events/key-events.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Announcement, Publication } from "../../shard/changes/announcer.ts";
import type { Loss } from "../../shard/changes/lost-messages.ts";
import type { Leadership } from "../../shard/replica/leaderships.ts";
import { type LossNotice, MAX_NAME_BYTES, type SentPublication } from "../../wire/bus/pubsub.ts";
import type { Audience } from "./audience.ts";
import { channelOf, publicationsOf, visitorsOf } from "./event-channels.ts";
import type { Interests } from "./interests.ts";
import { LocalDelivery } from "./local-delivery.ts";
import { Outbox } from "./outbox.ts";
import { RemoteDelivery } from "./remote-delivery.ts";

/** The limit on byte comparisons for matching one message against all patterns. Reaching it takes some tens of milliseconds. */
export const MAX_MATCH_STEPS = 4_000_000;
/**
 * The work that is charged for each message, and for each delivery to a subscriber.
 * One step equals one byte comparison in pattern matching.
 */
const MESSAGE_STEPS = 200;
const DELIVERY_STEPS = 2;
export const TOO_DEAR = "ERR matching takes too many steps: use shorter channel names, or fewer and simpler patterns";

export interface PublisherDeps {
  readonly bus: Bus;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly classesOf: (table: TableId) => number;
  readonly nameOf: (table: TableId) => string | undefined;
  /** Returns the slot whose write has caused an event or a script's message. */
  readonly slotOf: (table: TableId, what: Announcement) => number;
  readonly leadershipOf: (table: TableId, slot: number) => Leadership | undefined;
}

/** The result of PUBLISH: the number of subscribers, or an error text. */
export type Published = number | string;

type Addressed = Pick<Publication, "channel" | "isSharded">;

export class Publisher {
  /** Messages that were sent from this node to at least one listener. */
  publishedCount = 0;
  readonly #interests: Interests;
  readonly #deps: PublisherDeps;
  readonly #local = new LocalDelivery();
  readonly #remote: RemoteDelivery;
  readonly #outboxes = new Map<TableId, Outbox>();
  readonly #work = { leftSteps: 0 };
  #droppedCount = 0;

  constructor(interests: Interests, deps: PublisherDeps) {
    this.#interests = interests;
    this.#deps = deps;
    this.#remote = new RemoteDelivery(deps, {
      take: (sent) => this.#take(sent),
      close: (notice) => this.#closeNamed(notice),
    });
  }

  get deliveredCount(): number {
    return this.#local.deliveredCount;
  }

  /** The number of messages that some subscribers missed because of a limit, without any client getting an error. */
  get droppedCount(): number {
    return this.#droppedCount + this.#remote.droppedCount;
  }

  publish(table: TableId, publication: Publication): Published | Promise<Published> {
    if (this.#interests.of(table) === undefined) return 0;
    const outbox = this.#outboxOf(table);
    if (outbox.isClear) return this.#publishNow(table, publication);
    return new Promise((resolve) => outbox.addPublish(() => resolve(this.#publishNow(table, publication))));
  }

  countListeners(table: TableId, publication: Publication): Published {
    const audiences = this.#match(table, publication);
    return audiences === undefined ? TOO_DEAR : countOf(audiences);
  }

  announce(table: TableId, what: Announcement): void {
    if (this.isHeard(table)) this.#outboxOf(table).add(what, this.#deps.slotOf(table, what));
  }

  /** Whether the table has any subscriber, including clients of other tables that listen to its keyspace events. */
  isHeard(table: TableId): boolean {
    return this.#interests.of(table) !== undefined || this.#interests.of(visitorsOf(table)) !== undefined;
  }

  /** Drops the outboxes of deleted tables. */
  keepTables(isDeleted: (table: TableId) => boolean): void {
    for (const table of this.#outboxes.keys()) if (isDeleted(table)) this.#outboxes.delete(table);
  }

  #publishNow(table: TableId, publication: Publication): Published | Promise<Published> {
    const audiences = this.#findAudiences(table, publication);
    if (audiences === undefined) return TOO_DEAR;
    if (this.#remote.mustWait(table, audiences, publication)) {
      return new Promise((resolve) => {
        const retry = () => {
          if (this.#remote.mustWait(table, audiences, publication)) this.#deps.bus.whenRoom(retry);
          else resolve(this.publish(table, publication));
        };
        retry();
      });
    }
    this.#send(table, audiences, publication);
    this.#local.flush();
    return countOf(audiences);
  }

  /**
   * Returns the subscribed channels and patterns that match a message. The cost of matching and delivery counts against the
   * table's time slice. Returns undefined if matching exceeded MAX_MATCH_STEPS, and nobody gets the message then.
   */
  #findAudiences(table: TableId, publication: Addressed, space = table): readonly Audience[] | undefined {
    const audiences = this.#match(space, publication);
    const matchSteps = MAX_MATCH_STEPS - this.#work.leftSteps;
    this.#outboxOf(table).spend(MESSAGE_STEPS + matchSteps + DELIVERY_STEPS * countOf(audiences ?? []));
    return audiences;
  }

  #sendEvent(table: TableId, event: KeyEvent): void {
    const classes = this.#deps.classesOf(table);
    this.#sendAll(table, publicationsOf(event, classes));
    const name = this.#findVisitedName(table);
    if (name !== undefined) this.#sendAll(table, publicationsOf(event, classes, name), visitorsOf(table));
  }

  /** Returns the table's name if clients of other tables listen to its events. */
  #findVisitedName(table: TableId): string | undefined {
    return this.#interests.of(visitorsOf(table)) && this.#deps.nameOf(table);
  }

  #sendAll(table: TableId, publications: readonly Publication[], space = table): void {
    for (const publication of publications) {
      const audiences = this.#findAudiences(table, publication, space);
      if (audiences === undefined) {
        this.#droppedCount++;
        this.#close(this.#listCandidates(space, publication, false));
      } else this.#send(table, audiences, publication);
    }
  }

  #closeSubscribers(table: TableId, loss: Loss): void {
    const closeIn = (space: TableId, tableName?: string) => {
      const name = channelOf(loss, this.#deps.classesOf(table), tableName);
      if (name === undefined) return;
      const lost = { channel: Buffer.from(name, "latin1"), isSharded: loss.kind === "shard" };
      const exact = loss.isPrefix ? undefined : this.#findAudiences(table, lost, space);
      this.#close(exact ?? this.#listCandidates(space, lost, loss.isPrefix));
    };
    closeIn(table);
    const name = this.#findVisitedName(table);
    if (name !== undefined) closeIn(visitorsOf(table), name);
  }

  #close(audiences: readonly Audience[]): void {
    this.#local.flush();
    for (const audience of audiences) {
      this.#remote.close(audience);
      audience.closeLocal();
    }
  }

  /** Closes the local subscribers that have lost another node's messages. */
  #closeNamed({ tables, audiences }: LossNotice): void {
    for (const { table, kind, name } of audiences) {
      this.#interests
        .of(table as TableId)
        ?.audiences[kind].get(name)
        ?.closeLocal();
    }
    for (const table of tables) {
      for (const audience of this.#interests.of(table as TableId)?.all() ?? []) audience.closeLocal();
    }
  }

  #listCandidates(table: TableId, { channel, isSharded }: Addressed, isPrefix: boolean): readonly Audience[] {
    const name = channel.toString("latin1", 0, MAX_NAME_BYTES + 1);
    return this.#interests.of(table)?.listCandidates(name, { isSharded, isPrefix }) ?? [];
  }

  #send(table: TableId, audiences: readonly Audience[], publication: Publication): void {
    if (audiences.length === 0) return;
    this.publishedCount++;
    for (const audience of audiences) this.#local.add(audience, publication);
    this.#remote.send(table, audiences, publication);
  }

  #match(table: TableId, { channel, isSharded }: Addressed): readonly Audience[] | undefined {
    const work = this.#work;
    work.leftSteps = MAX_MATCH_STEPS;
    const audiences = this.#interests.of(table)?.match(channel, isSharded, work) ?? [];
    return work.leftSteps < 0 ? undefined : audiences;
  }

  /** Delivers another node's messages to the local subscribers. */
  #take(publications: readonly SentPublication[]): void {
    for (const sent of publications) {
      const audiences = this.#interests.of(sent.table as TableId)?.audiences;
      if (audiences === undefined) continue;
      const name = sent.channel.toString("latin1", 0, MAX_NAME_BYTES + 1);
      const own = audiences[sent.isSharded ? "shard" : "channel"].get(name);
      if (own !== undefined) this.#local.add(own, sent);
      for (const pattern of sent.patterns) {
        const audience = audiences.pattern.get(pattern);
        if (audience !== undefined) this.#local.add(audience, sent);
      }
    }
    this.#local.flush();
  }

  #outboxOf(table: TableId): Outbox {
    let outbox = this.#outboxes.get(table);
    if (outbox !== undefined) return outbox;
    outbox = new Outbox({
      table,
      turn: this.#deps.turn,
      backlog: this.#deps.backlog,
      leadershipOf: (slot) => this.#deps.leadershipOf(table, slot),
      send: (what) => ("key" in what ? this.#sendEvent(table, what) : this.#sendAll(table, [what])),
      onSent: () => {
        this.#local.flush();
        this.#remote.flush();
      },
      onDropped: () => this.#droppedCount++,
      closeSubscribers: (loss) => this.#closeSubscribers(table, loss),
    });
    this.#outboxes.set(table, outbox);
    return outbox;
  }
}

function countOf(audiences: readonly Audience[]): number {
  let count = 0;
  for (const audience of audiences) count += audience.count;
  return count;
}
