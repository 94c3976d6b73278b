/**
 * One connection with CLIENT TRACKING on: its options, and the delivery of its invalidations.
 *
 * Invariant: an invalidation is sent after the replies of all earlier commands that may have read its keys.
 * Otherwise the client would drop the key first, and then cache the old value forever.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { TableView } from "../../calls/tables.ts";
import { permitsKey } from "../../commands/table/permit.ts";
import { READ } from "../../meta/acl/selector.ts";
import type { Client } from "../client.ts";
import type { RedirectTarget, TrackingOptions, TrackingState } from "../commands/connection/tracking-port.ts";
import type { VisitRequest } from "../state/visits.ts";
import { type Invalidation, KEY_BYTES, pushBrokenRedirect, pushInvalidation } from "./invalidation.ts";

/** The limit on invalidations that wait for one connection's pending replies. Beyond it, the connection is closed. */
const MAX_HELD_BYTES = 8 * 1024 * 1024;
/**
 * If a client is blocked on a key that changes, the invalidation waits this long for the blocked command's reply.
 * If none comes, the change has not unblocked the command, and the invalidation is sent without waiting further.
 */
const PASS_BLOCKED_MS = 100;
/**
 * How many of its client's recent lane numbers a tracker remembers. Leaders use these numbers to say which client caused a change
 * or a read. Many are needed, because a command over many slots uses one lane per slot.
 */
const MAX_LANES = 256;

export interface TrackerDeps {
  readonly clock: Clock;
  /** The trackers by the numbers of their lanes. */
  readonly lanes: Map<number, Tracker>;
  readonly newLaneNumber: () => number;
  /** Sends an invalidation to a REDIRECT target. Returns false if the target is gone. */
  readonly redirect: (table: TableView, target: RedirectTarget, keys: Invalidation) => boolean;
}

interface Held {
  readonly keys: Invalidation;
  /** The invalidation is held until this many replies in total have left the client's queue (`ReplyQueue.leftCount`). */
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
  /** The requests for invalidations from other tables. They exist if some of the client's BCAST prefixes name other tables. */
  readonly visitRequests: VisitRequest[] = [];
  target: RedirectTarget | undefined;
  isRedirectBroken = false;
  isCachingSaid = false;
  /** Whether the client has made a tracked read since all its keys were last invalidated. */
  mayCache = false;
  /** Whether the client has sent any command since all its keys were last invalidated. */
  hasSpoken = true;
  /** Whether the client has a script in flight whose reads must be tracked. */
  awaitsScript = false;
  /** The keys of the client's last blocking command. */
  blockedOn: { readonly keys: ReadonlySet<string>; readonly isWrite: boolean } | undefined;
  /**
   * The connection. It is cleared when tracking ends,
   * because a TrackedTable may still list this tracker and must not keep the connection alive.
   */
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

  /**
   * Clears the state that is needed only while commands are in flight: the lane numbers and `awaitsScript`.
   * Called when the client has no such command.
   */
  noteIdle(): void {
    this.awaitsScript = false;
    while (this.#laneNumbers.length > 0) this.#deps.lanes.delete(this.#laneNumbers.pop() as number);
  }

  /**
   * Sends an invalidation, or holds it until earlier replies are sent.
   * Must not be called while a command is being dispatched, because that command's reply has no place in the output yet.
   * @param prefix Prepended to each key.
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
    // An invalidation must not overtake a pending reply, which may contain the old value.
    // Pushes normally keep that order by themselves.
    // The two exceptions are held here: the client is blocked on these keys, or the push goes to another connection (REDIRECT).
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

  /**
   * Returns the keys whose names the client's ACL user may see, each with `prefix` prepended.
   * In BCAST mode, the user needs read access to a key. Otherwise any access to it is enough, as for EXISTS.
   */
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

  /** Marks the redirect as broken and notifies the client. Called when an invalidation has not reached the target. */
  breakRedirect(): void {
    this.isRedirectBroken = true;
    if (this.client !== undefined) pushBrokenRedirect(this.client, this.redirectId);
  }

  #hold(client: Client, keys: Invalidation): void {
    const { queue } = client;
    const sizeBytes = keys === "all" ? KEY_BYTES : keys.reduce((sum, key) => sum + key.length + KEY_BYTES, 0);
    // Wait for all replies that are pending now. If the client is blocked, wait only for the blocked command's reply, because
    // everything queued behind it is a push.
    const leftCount = queue.leftCount + (client.blocking?.isBlocked ? 1 : queue.length);
    this.#held.push({ keys, leftCount, sizeBytes, hasPassed: false });
    this.#heldBytes += sizeBytes;
    // Send the held invalidations once the replies ahead of them have left the queue.
    // A microtask is needed, because `onLeft` fires just before the connection adds the reply to its output.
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
    // The blocked command is a read, and its reply may be in flight with an old value.
    // So send the invalidations now, and repeat them after that reply.
    const { leftCount } = this.#held.at(-1) as Held;
    const due = this.#held.filter(({ hasPassed }) => !hasPassed);
    const isAll = this.#held.some(({ keys }) => keys === "all");
    const keys = isAll ? "all" : [...new Set(this.#held.flatMap((held) => held.keys))];
    this.#held = [{ keys, leftCount, sizeBytes: 0, hasPassed: true }];
    this.#heldBytes = 0;
    for (const held of due) this.#send(client, held.keys);
  }
}
