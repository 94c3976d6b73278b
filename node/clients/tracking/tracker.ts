/**
 * One connection that has tracking on: its options, and the way of its invalidations.
 *
 * Invariant: an invalidation leaves behind the reply to every earlier command that may have read its keys. Otherwise the
 * client would forget a key first, and then cache the old value for good.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { TableView } from "../../calls/tables.ts";
import { permitsKey } from "../../commands/table/permit.ts";
import { READ } from "../../meta/acl/selector.ts";
import type { Client } from "../client.ts";
import type { RedirectTarget, TrackingOptions, TrackingState } from "../commands/connection/tracking-port.ts";
import type { VisitRequest } from "../state/visits.ts";
import { type Invalidation, KEY_BYTES, pushBrokenRedirect, pushInvalidation } from "./invalidation.ts";

/** What may wait for the replies of one connection. A connection whose replies never leave is closed beyond it. */
const MAX_HELD_BYTES = 8 * 1024 * 1024;
/** A command that is still blocked after so long was not served by the change, and the invalidation passes it. */
const PASS_BLOCKED_MS = 100;
/** The lanes by which a leader's word still finds the client. A command over many slots has one for each. */
const MAX_LANES = 256;

export interface TrackerDeps {
  readonly clock: Clock;
  /** The trackers by the numbers of their lanes. */
  readonly lanes: Map<number, Tracker>;
  readonly newLaneNumber: () => number;
  /** False where the target is gone. */
  readonly redirect: (table: TableView, target: RedirectTarget, keys: Invalidation) => boolean;
}

interface Held {
  readonly keys: Invalidation;
  /** It may leave when so many replies have left the connection's queue. */
  readonly leftCount: number;
  readonly sizeBytes: number;
  hasPassed: boolean;
}

export class Tracker implements TrackingState {
  readonly table: TableView;
  readonly isBroadcast: boolean;
  isOptIn = false;
  isOptOut = false;
  isNoLoop = false;
  prefixes: readonly string[] = [];
  /** For those of its prefixes that are about other tables. */
  readonly visitRequests: VisitRequest[] = [];
  target: RedirectTarget | undefined;
  isRedirectBroken = false;
  isCachingSaid = false;
  /** It has read something that it may cache since all its keys were last invalidated. */
  mayCache = false;
  /** It has sent a command since then. */
  hasSpoken = true;
  /** A script of it is on its way whose reads are to be tracked. */
  awaitsScript = false;
  /** The keys of its last command that may block. */
  blockedOn: { readonly keys: ReadonlySet<string>; readonly isWrite: boolean } | undefined;
  /** Undefined once tracking is off. Tables may still name the tracker then, and must not keep the connection. */
  client: Client | undefined;
  readonly #deps: TrackerDeps;
  readonly #laneNumbers: number[] = [];
  #held: Held[] = [];
  #heldBytes = 0;
  #passTimer: Timer | undefined;

  constructor(client: Client, isBroadcast: boolean, deps: TrackerDeps) {
    this.client = client;
    this.table = client.session.access.table;
    this.isBroadcast = isBroadcast;
    this.#deps = deps;
    client.session.lane.origin = this;
  }

  get redirectId(): number {
    return this.target?.id ?? 0;
  }

  /** Whether OPTIN or OPTOUT excludes the present command from tracking, so that the client will not cache its reply. */
  get skipsCommand(): boolean {
    return this.isCachingSaid ? this.isOptOut : this.isOptIn;
  }

  setOptions({ isOptIn, isOptOut, isNoLoop }: TrackingOptions): void {
    this.isOptIn = isOptIn;
    this.isOptOut = isOptOut;
    this.isNoLoop = isNoLoop;
    this.isRedirectBroken = false;
  }

  newLaneNumber(): number {
    const number = this.#deps.newLaneNumber();
    if (this.client === undefined) return number;
    if (this.#laneNumbers.length === MAX_LANES) this.#deps.lanes.delete(this.#laneNumbers.shift() as number);
    this.#laneNumbers.push(number);
    this.#deps.lanes.set(number, this);
    return number;
  }

  /** None of its commands is on its way. */
  noteIdle(): void {
    this.awaitsScript = false;
    while (this.#laneNumbers.length > 0) this.#deps.lanes.delete(this.#laneNumbers.pop() as number);
  }

  /**
   * Never to be called within the dispatch of a command, whose reply has no place yet.
   * @param prefix is put before each key.
   */
  invalidate(changed: Invalidation, prefix = ""): void {
    const { client } = this;
    if (client === undefined) return;
    const keys = changed === "all" ? changed : this.#shown(client, changed, prefix);
    if (keys !== changed && keys.length === 0) return;
    if (keys === "all") {
      this.mayCache = false;
      this.hasSpoken = false;
    }
    const { queue, blocking } = client;
    // A push keeps its place behind the connection's own replies, except that it passes a blocked command.
    if (blocking?.isBlocked ? this.#isBlockedOn(keys) : this.target !== undefined && !queue.isEmpty)
      this.#hold(client, keys);
    else this.#send(client, keys);
  }

  end(): void {
    if (this.client === undefined) return;
    this.#release(Number.POSITIVE_INFINITY);
    this.client.session.lane.origin = undefined;
    this.client = undefined;
    this.noteIdle();
  }

  /** A user hears only of keys that its rules let it read. Without BCAST any access will do, as it does for EXISTS. */
  #shown({ session }: Client, keys: readonly string[], prefix: string): readonly string[] {
    const { user } = session.access;
    const access = this.isBroadcast ? READ : 0;
    const known =
      user === undefined ? keys : keys.filter((key) => permitsKey(user, Buffer.from(key, "latin1"), access));
    return prefix === "" ? known : known.map((key) => prefix + key);
  }

  #isBlockedOn(keys: Invalidation): boolean {
    return keys === "all" || keys.some((key) => this.blockedOn?.keys.has(key));
  }

  #send(client: Client, keys: Invalidation): void {
    if (this.target === undefined) pushInvalidation(client, keys, false);
    else if (!this.#deps.redirect(this.table, this.target, keys)) this.breakRedirect();
  }

  /** An invalidation has not reached the target. */
  breakRedirect(): void {
    this.isRedirectBroken = true;
    if (this.client !== undefined) pushBrokenRedirect(this.client, this.redirectId);
  }

  #hold(client: Client, keys: Invalidation): void {
    const { queue } = client;
    const sizeBytes = keys === "all" ? KEY_BYTES : keys.reduce((sum, key) => sum + key.length + KEY_BYTES, 0);
    // Nothing but pushes stands behind a blocked command.
    const leftCount = queue.leftCount + (client.blocking?.isBlocked ? 1 : queue.length);
    this.#held.push({ keys, leftCount, sizeBytes, hasPassed: false });
    this.#heldBytes += sizeBytes;
    // The queue reports a reply just before the connection takes it.
    queue.onLeft ??= () => queueMicrotask(() => this.#release(queue.leftCount));
    if (client.blocking?.isBlocked)
      this.#passTimer ??= this.#deps.clock.after(PASS_BLOCKED_MS, () => this.#pass(client));
    if (this.#heldBytes > MAX_HELD_BYTES) client.close("too many invalidations are queued behind pending replies");
  }

  #release(leftCount: number): void {
    const { client } = this;
    if (client === undefined) return;
    while (this.#held[0] !== undefined && this.#held[0].leftCount <= leftCount) {
      const { keys, sizeBytes } = this.#held.shift() as Held;
      this.#heldBytes -= sizeBytes;
      this.#send(client, keys);
    }
    if (this.#held.length > 0) return;
    client.queue.onLeft = undefined;
    this.#passTimer?.cancel();
    this.#passTimer = undefined;
  }

  #pass(client: Client): void {
    this.#passTimer = undefined;
    if (!client.blocking?.isBlocked) return;
    if (this.blockedOn?.isWrite) {
      this.#release(Number.POSITIVE_INFINITY);
      return;
    }
    // The reply of a read may be on its way after all, so these are sent again behind it.
    const { leftCount } = this.#held.at(-1) as Held;
    const due = this.#held.filter(({ hasPassed }) => !hasPassed);
    const isAll = this.#held.some(({ keys }) => keys === "all");
    const keys = isAll ? "all" : [...new Set(this.#held.flatMap((held) => held.keys))];
    this.#held = [{ keys, leftCount, sizeBytes: 0, hasPassed: true }];
    this.#heldBytes = 0;
    for (const held of due) this.#send(client, held.keys);
  }
}
