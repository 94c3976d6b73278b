/**
 * The lanes of the calls that come over one link. A peer numbers its clients' lanes, so each client waits for its own
 * calls alone. A peer of protocol 3 does not: then all its calls for one slot share a lane.
 *
 * A numbered lane is cut when one of its calls is refused, or when its replies are far larger than the peer can have
 * foreseen. All its calls that have not begun, and all that still come, are handed back. So nothing overtakes a
 * refused call, and a client that does not read fills nobody's memory. The peer sends them again under a new number.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { PeerLink } from "../../peers/peer-link.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { FIRST_TRACKED_LANE } from "../../wire/bus/tracking.ts";
import { Lane } from "../lane.ts";
import type { CallWorld, OpenCall } from "../open-call.ts";
import { isDataRead, LARGE_BYTES, type SlotCall } from "../slot-call.ts";
import { REPLY_WINDOW_BYTES } from "./send-window.ts";

/** Smaller replies are not counted: a whole window of them is small. */
const COUNTED_REPLY_BYTES = 16 * 1024;
const CUT_BYTES = 2 * REPLY_WINDOW_BYTES;
/** Large replies that nobody foresaw may add so much to a link that has no room for them. Then all lanes wait. */
const MAX_EXCESS_BYTES = 16 * 1024 * 1024;
/** Lanes whose replies are remembered; the older half is forgotten then. The peer notices what is overtaken in these. */
const MAX_REMEMBERED = 32_768;

/** A lane's number; for a peer without numbers a negative one that stands for the slot. */
export function laneKey(number: number | undefined, table: number, slot: number): number {
  return number ?? -2 - (table * 65_536 + slot);
}

export class PeerLanes {
  /** The epoch by which the peer sent its last request. */
  askedEpoch = 0;
  /** The output limit that the peer has sent last. */
  askedLimitBytes = Number.POSITIVE_INFINITY;
  readonly #world: CallWorld;
  readonly #link: PeerLink;
  /** The lanes that have open calls. */
  readonly #busy = new Map<number, Lane>();
  /** The bytes of each lane's larger replies so far; Infinity after a refusal. */
  #replied = new Map<number, number>();
  /** Idle lanes for the calls that end at once, which is nearly all. */
  #spare: Lane;
  #spareShared: Lane;
  #excessBytes = 0;

  constructor(world: CallWorld, link: PeerLink) {
    this.#world = world;
    this.#link = link;
    this.#spare = new Lane(world, "peer");
    this.#spareShared = new Lane(world, "shared");
  }

  /** As `Lane.call`. Whatever the call is answered, `noteAnswer` is to be called. */
  call(key: number, call: SlotCall, reply: ReplyWriter): OpenCall | undefined {
    const repliedBytes = this.#replied.size === 0 ? 0 : (this.#replied.get(key) ?? 0);
    if (repliedBytes > CUT_BYTES && key >= 0) return undefined;
    const busy = this.#busy.size === 0 ? undefined : this.#busy.get(key);
    const lane = busy ?? (key >= 0 ? this.#spare : this.#spareShared);
    lane.askedEpoch = this.askedEpoch;
    lane.askedLimitBytes = this.askedLimitBytes;
    lane.origin = key < FIRST_TRACKED_LANE ? undefined : { peer: this.#link.peer as NodeId, lane: key };
    const open = this.#hasRoom(repliedBytes > 0) ? lane.call(call, reply) : lane.enqueue(call);
    if (open !== undefined && busy === undefined) this.#keep(key, lane);
    return open;
  }

  /**
   * @param sizeBytes of the reply; 0 for a call that is handed back.
   * @param isLong it was made in steps, which began only when the link had room.
   */
  noteAnswer(key: number, sizeBytes: number, isLong: boolean): void {
    if (sizeBytes > LARGE_BYTES && !isLong && !this.#link.hasLargeRoom) this.#excessBytes += sizeBytes;
    if (sizeBytes === 0 ? key >= 0 : sizeBytes > COUNTED_REPLY_BYTES) this.#count(key, sizeBytes || Infinity);
    if (this.#busy.size > 0 && this.#busy.get(key)?.isIdle) this.#busy.delete(key);
  }

  /** The link has room again. */
  goOn(): void {
    if (this.#link.hasLargeRoom) this.#excessBytes = 0;
    for (const lane of this.#busy.values()) lane.goOn();
  }

  /** Hands back all that is not executed yet. */
  cancel(): void {
    for (const lane of [...this.#busy.values()]) lane.cancel();
  }

  cancelReads(key: number): void {
    this.#busy.get(key)?.cancel(({ call }) => isDataRead(call));
  }

  #hasRoom(isLargeExpected: boolean): boolean {
    return (!isLargeExpected && this.#excessBytes <= MAX_EXCESS_BYTES) || this.#link.hasLargeRoom;
  }

  #count(key: number, sizeBytes: number): void {
    const before = this.#replied.get(key) ?? 0;
    if (before > CUT_BYTES) return;
    if (this.#replied.size >= MAX_REMEMBERED) this.#replied = new Map([...this.#replied].slice(MAX_REMEMBERED / 2));
    this.#replied.set(key, before + sizeBytes);
    if (key >= 0 && before + sizeBytes > CUT_BYTES) this.#busy.get(key)?.cancel(({ state }) => state === "waiting");
  }

  #keep(key: number, lane: Lane): void {
    lane.caller = {
      hasRoomFor: (reply) => this.#link.hasRoom && this.#hasRoom(reply === "long" || this.#replied.has(key)),
    };
    this.#busy.set(key, lane);
    if (key >= 0) this.#spare = new Lane(this.#world, "peer");
    else this.#spareShared = new Lane(this.#world, "shared");
  }
}
