/**
 * One connection's subscriptions. Implements SessionPubSub.
 *
 * Invariants
 * - All of a connection's subscriptions are in one table.
 * - SUBSCRIBE and UNSUBSCRIBE are confirmed only once every live node knows of the change.
 * - No message arrives before the confirmation of SUBSCRIBE, or after the confirmation of UNSUBSCRIBE.
 */

import { Pace } from "../../base/time/pace.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import { noTableText } from "../../calls/replies/refusals.ts";
import { render } from "../../calls/replies/replies.ts";
import type { TableView } from "../../calls/tables.ts";
import type { LaterReply } from "../../commands/table/command.ts";
import { matchesGlob } from "../../datatypes/glob.ts";
import type { Protocol, ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { Publication } from "../../shard/changes/announcer.ts";
import { MAX_NAME_BYTES, SUBSCRIPTION_KINDS, type SubscriptionKind } from "../../wire/bus/pubsub.ts";
import type { SessionPubSub } from "../commands/connection/pubsub-port.ts";
import { TOO_MANY_VISITS, type Visitor, type VisitRequest } from "../state/visits.ts";
import type { Audience, Hearer } from "./audience.ts";
import { findReach, visitorsOf } from "./event-channels.ts";
import type { EventSettings } from "./event-settings.ts";
import { type Interests, SUBSCRIPTION_BYTES } from "./interests.ts";
import { MAX_MATCH_STEPS, type Published, type Publisher, TOO_DEAR } from "./publisher.ts";
import { refuseSubscriptions } from "./subscription-room.ts";
import { rangeOf } from "./table-channels.ts";

/**
 * PUBSUB CHANNELS yields to other work after LIST_SLICE_STEPS. Each byte comparison with the pattern is one step, and each
 * channel adds NAME_STEPS.
 */
const LIST_SLICE_STEPS = 1_000_000;
const NAME_STEPS = 100;

const LONG_NAME = `ERR channel name or pattern is too long: at most ${MAX_NAME_BYTES} bytes`;
const OTHER_TABLE = "ERR this connection has subscriptions in another table: unsubscribe first";
const PREFIXES = { channel: "", shard: "s", pattern: "p" } as const;

/** The part of a session that Subscriber uses. */
export interface SubscriberSession {
  readonly protocol: Protocol;
  readonly replyMode: string;
  readonly access: { readonly table: TableView };
  readonly receiver: { push(bytes: Buffer): void; close(why?: string): void } | undefined;
  readonly visitor: Visitor;
  isSubscribed: boolean;
}

export interface SubscriberDeps {
  readonly memory: WorkingMemory;
  readonly interests: Interests;
  readonly publisher: Publisher;
  readonly settings: EventSettings;
  readonly account: TimeAccount;
  /** The subscribers that have subscriptions. */
  readonly active: Set<Subscriber>;
  /** This node's memory for the subscriptions of all tables and nodes. */
  readonly limitBytes: number;
}

/** One reply to SUBSCRIBE or UNSUBSCRIBE: the channel or pattern, if any, and the connection's resulting number of subscriptions. */
type Confirmation = readonly [name: string | undefined, count: number];

export class Subscriber implements SessionPubSub, Hearer {
  readonly #session: SubscriberSession;
  readonly #deps: SubscriberDeps;
  readonly #held: Partial<Record<SubscriptionKind, Map<string, Audience>>> = {};
  /** The VisitRequest of each subscription that can match the keyspace events of other tables. */
  #visitRequests: Map<Audience, VisitRequest> | undefined;
  /** The table in which the connection has its subscriptions. */
  #table: TableView | undefined;
  #isReleased = false;

  constructor(session: SubscriberSession, deps: SubscriberDeps) {
    this.#session = session;
    this.#deps = deps;
  }

  get protocol(): Protocol {
    return this.#session.protocol;
  }

  push(bytes: Buffer): void {
    this.#session.receiver?.push(bytes);
  }

  close(why: string): void {
    this.#session.receiver?.close(why);
  }

  count(kind: SubscriptionKind): number {
    return this.#held[kind]?.size ?? 0;
  }

  subscribe(kind: SubscriptionKind, names: readonly Buffer[], reply: ReplyWriter): void | Promise<LaterReply> {
    const { table } = this.#session.access;
    const error = this.#refusal(table, names);
    if (error !== undefined) return reply.error(error);
    const held = this.#held[kind] ?? new Map<string, Audience>();
    const texts = names.map((name) => name.toString("latin1"));
    const visits = this.#visitsOf(table, kind, texts);
    const noRoom = this.#refusalForRoom(
      table,
      texts.filter((name) => !held.has(name)),
      [...visits.values()],
    );
    if (noRoom !== undefined) return reply.error(noRoom);
    this.#held[kind] = held;
    const confirmations = texts.map((name): Confirmation => {
      if (!held.has(name)) held.set(name, this.#deps.interests.join(this, { table: table.id, kind, name }));
      return [name, this.#countBeside(kind)];
    });
    this.#table = table;
    this.#noteChange();
    if (visits.size > 0) {
      this.#visitRequests ??= new Map();
      for (const [name, visitRequest] of visits) this.#visitRequests.set(held.get(name) as Audience, visitRequest);
      this.#session.visitor.add([...visits.values()]);
    }
    return this.#confirm(`${PREFIXES[kind]}subscribe`, confirmations, reply);
  }

  unsubscribe(kind: SubscriptionKind, names: readonly Buffer[], reply: ReplyWriter): void | Promise<LaterReply> {
    const given = names.length > 0 ? names.map((name) => name.toString("latin1")) : undefined;
    const confirmations = this.#leave(kind, given);
    if (confirmations.length === 0) confirmations.push([undefined, this.#countBeside(kind)]);
    return this.#confirm(`${PREFIXES[kind]}unsubscribe`, confirmations, reply);
  }

  /** Whether `isAllowed` returns true for every channel and pattern that the connection is subscribed to. */
  hasOnly(isAllowed: (name: Buffer, isPattern: boolean) => boolean): boolean {
    return SUBSCRIPTION_KINDS.every((kind) =>
      [...(this.#held[kind]?.keys() ?? [])].every((name) => isAllowed(Buffer.from(name, "latin1"), kind === "pattern")),
    );
  }

  /** Ends all subscriptions without notifying the client. */
  reset(): void {
    for (const kind of SUBSCRIPTION_KINDS) this.#leave(kind);
  }

  /**
   * Ends all subscriptions and sends the client unsubscribe messages.
   * Called when the connection logs in as another user, who may lack access to them.
   */
  revoke(): void {
    for (const kind of SUBSCRIPTION_KINDS) {
      const confirmations = this.#leave(kind);
      if (confirmations.length > 0) this.#pushConfirmations(`${PREFIXES[kind]}unsubscribe`, confirmations);
    }
  }

  /** Ends all subscriptions of a closed connection. New ones are refused too, because the rest of an EXEC may still run. */
  release(): void {
    this.#isReleased = true;
    this.reset();
  }

  /**
   * Closes the connection if the table of its subscriptions was deleted.
   * The client then reconnects, instead of waiting forever for messages.
   */
  closeIfTableIsGone(): void {
    if (this.#table?.exists === false) this.close("the table of its subscriptions was deleted");
  }

  /** Closes the connection if it may no longer enter the table of its subscriptions. */
  closeIfShutOut(couldEnter: (table: TableView) => boolean): void {
    if (this.#table === undefined || couldEnter(this.#table)) return;
    this.close("the table of its subscriptions needs a password that it has not given");
  }

  publish(publication: Publication): Published | Promise<Published> {
    const { table } = this.#session.access;
    return table.exists ? this.#deps.publisher.publish(table.id, publication) : noTableText(table.name);
  }

  get eventClasses(): number {
    return this.#deps.settings.classesOf(this.#session.access.table.id);
  }

  async setEventClasses(classes: number): Promise<string | undefined> {
    const { table } = this.#session.access;
    return table.exists ? await this.#deps.settings.set(table.id, classes) : noTableText(table.name);
  }

  countListeners(kind: SubscriptionKind, name: Buffer): number {
    return this.#audiences(kind)?.get(name.toString("latin1", 0, MAX_NAME_BYTES + 1))?.count ?? 0;
  }

  countNames(kind: SubscriptionKind): number {
    return this.#audiences(kind)?.size ?? 0;
  }

  async listNames(kind: SubscriptionKind, pattern: Buffer | undefined): Promise<readonly string[] | string> {
    const names = [...(this.#audiences(kind)?.keys() ?? [])];
    if (pattern === undefined) return names;
    const glob = { buf: pattern, start: 0, end: pattern.length };
    const found: string[] = [];
    const pace = new Pace(this.#deps.account, "command", this.#session.access.table.id);
    let spentSteps = 0;
    for (const name of names) {
      const work = { leftSteps: MAX_MATCH_STEPS };
      if (matchesGlob(glob, rangeOf(name), work)) found.push(name);
      if (work.leftSteps < 0) return TOO_DEAR;
      spentSteps += NAME_STEPS + name.length + MAX_MATCH_STEPS - work.leftSteps;
      if (spentSteps < LIST_SLICE_STEPS) continue;
      spentSteps = 0;
      await pace.nextSlice();
      if (this.#isReleased) break;
    }
    return found;
  }

  #audiences(kind: SubscriptionKind): ReadonlyMap<string, Audience> | undefined {
    return this.#deps.interests.of(this.#session.access.table.id)?.audiences[kind];
  }

  #refusal(table: TableView, names: readonly Buffer[]): string | undefined {
    if (!table.exists || this.#isReleased) return noTableText(table.name);
    if (this.#table !== undefined && this.#table !== table) return OTHER_TABLE;
    return names.some(({ length }) => length > MAX_NAME_BYTES) ? LONG_NAME : undefined;
  }

  /**
   * Returns an error text if the new subscriptions would exceed a memory limit.
   * `names` excludes those that the connection already has.
   */
  #refusalForRoom(table: TableView, names: readonly string[], visits: readonly VisitRequest[]): string | undefined {
    if (names.length === 0) return undefined;
    if (visits.length > 0 && !this.#session.visitor.hasRoomFor(visits)) return TOO_MANY_VISITS;
    const { interests, limitBytes } = this.#deps;
    const { subscribedBytes = 0, remoteBytes = 0 } = interests.of(table.id) ?? {};
    const newBytes = names.reduce((sum, { length }) => sum + length + SUBSCRIPTION_BYTES, 0);
    const { visitor } = this.#session;
    const newVisitBytes = visits.length > 0 ? visitor.sizeOf(visits) : 0;
    const localBytes = subscribedBytes + newBytes;
    const totalBytes = interests.sizeBytes + newBytes + newVisitBytes;
    // The table's sum could exceed `totalBytes`, so cap it.
    // Only `usedBytesOf` also counts the CLIENT TRACKING prefixes for other tables.
    const tableBytes = Math.min(totalBytes, localBytes + remoteBytes + visitor.usedBytesOf(table) + newVisitBytes);
    return refuseSubscriptions({ localBytes, tableBytes, totalBytes }, limitBytes);
  }

  #leave(kind: SubscriptionKind, names = [...(this.#held[kind]?.keys() ?? [])]): Confirmation[] {
    const held = this.#held[kind];
    const confirmations = names.map((name): Confirmation => {
      const audience = held?.get(name);
      if (audience !== undefined) this.#leaveAudience(audience);
      held?.delete(name);
      return [name, this.#countBeside(kind)];
    });
    this.#noteChange();
    return confirmations;
  }

  #leaveAudience(audience: Audience): void {
    this.#deps.interests.leave(this, audience);
    const visitRequest = this.#visitRequests?.get(audience);
    if (visitRequest === undefined) return;
    this.#visitRequests?.delete(audience);
    this.#session.visitor.remove(visitRequest);
  }

  /**
   * Finds the new subscriptions among `names` that can match keyspace events of tables other than `home`.
   * Returns a map from each such channel or pattern to a request for those tables' events.
   */
  #visitsOf(home: TableView, kind: SubscriptionKind, names: readonly string[]): Map<string, VisitRequest> {
    const { interests } = this.#deps;
    const visits = new Map<string, VisitRequest>();
    for (const name of names) {
      const reach = findReach(kind, name);
      if (reach === undefined || this.#held[kind]?.has(name)) continue;
      const visit = ({ id }: TableView) => {
        const audience = interests.join(this, { table: visitorsOf(id), kind, name });
        return () => interests.leave(this, audience);
      };
      visits.set(name, { ...reach, home, nameBytes: name.length, visit });
    }
    return visits;
  }

  /** Returns the subscription count for a confirmation. Channels and patterns are counted together, and shard channels separately. */
  #countBeside(kind: SubscriptionKind): number {
    return kind === "shard" ? this.count("shard") : this.count("channel") + this.count("pattern");
  }

  #noteChange(): void {
    const isSubscribed = SUBSCRIPTION_KINDS.some((kind) => this.count(kind) > 0);
    this.#session.isSubscribed = isSubscribed;
    if (isSubscribed) this.#deps.active.add(this);
    else {
      this.#deps.active.delete(this);
      this.#table = undefined;
    }
  }

  #confirm(word: string, confirmations: readonly Confirmation[], reply: ReplyWriter): void | Promise<LaterReply> {
    // Replies to SUBSCRIBE and UNSUBSCRIBE are sent even under CLIENT REPLY OFF or SKIP.
    // The normal reply is discarded in those modes, so send them as pushes, which are queued right behind it.
    const isMuted = this.#session.replyMode !== "on";
    if (isMuted) this.#pushConfirmations(word, confirmations);
    const write: LaterReply = (out) => writeConfirmations(out, word, isMuted ? [] : confirmations);
    const announced = this.#deps.interests.announced();
    return announced === undefined ? write(reply) : announced.then(() => write);
  }

  #pushConfirmations(word: string, confirmations: readonly Confirmation[]): void {
    this.push(render(this.#deps.memory, this.protocol, (out) => writeConfirmations(out, word, confirmations)));
  }
}

function writeConfirmations(out: ReplyWriter, word: string, confirmations: readonly Confirmation[]): void {
  for (const [name, count] of confirmations) {
    out.push(3);
    out.bulkText(word);
    if (name === undefined) out.nil();
    else out.bulk(Buffer.from(name, "latin1"));
    out.integer(count);
  }
}
