/**
 * Sorts the forwarded calls of one peer link into lanes. The peer gives each client a lane number, so a client's calls wait only
 * for each other.
 *
 * A lane can be cut off. It then returns all its waiting and future calls unexecuted, and the peer resends them under a
 * new number. This happens in two cases:
 * - One of its calls is refused. Later calls must not overtake that call.
 * - Its replies are far larger than the peer can have expected. A client that does not read could otherwise fill a node's memory.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { PeerLink } from "../../peers/peer-link.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { FIRST_TRACKED_LANE } from "../../wire/bus/tracking.ts";
import type { CallWorld } from "../call-world.ts";
import { Lane } from "../lane.ts";
import type { OpenCall } from "../open-call.ts";
import { isDataRead, LARGE_BYTES, type SlotCall } from "../slot-call.ts";
import { REPLY_WINDOW_BYTES } from "./send-window.ts";

/**
 * A lane is cut off once its replies add up to more than `CUT_BYTES`.
 * Replies of up to this size are not counted, because the peer's send window already keeps their total small.
 */
const COUNTED_REPLY_BYTES = 16 * 1024;
const CUT_BYTES = 2 * REPLY_WINDOW_BYTES;
/** How many bytes of unexpectedly large replies may be added to a link that is already full. Beyond this, all lanes wait. */
const MAX_EXCESS_BYTES = 16 * 1024 * 1024;
/**
 * The most entries in `#replied`. At this limit, the older half is dropped. A lane that was cut off may then accept calls again,
 * which could overtake its refused call. That is safe, because the peer detects it and fails the overtaken call.
 */
const MAX_REMEMBERED = 32_768;

export class PeerLanes {
  /** The topology epoch in the peer's latest request. */
  askedEpoch = 0;
  /** The hard output limit of the peer's clients, as the peer last reported it. No reply is built beyond this size. */
  askedLimitBytes = Number.POSITIVE_INFINITY;
  readonly #world: CallWorld;
  readonly #link: PeerLink;
  /** The lanes that have open calls. */
  readonly #busy = new Map<number, Lane>();
  /**
   * For each lane, the total size of its replies that were larger than `COUNTED_REPLY_BYTES`.
   * A lane is cut off when this exceeds `CUT_BYTES`. A refused call sets it to Infinity, to cut the lane off at once.
   */
  #replied = new Map<number, number>();
  /** A reusable idle lane. Nearly all calls finish at once, and so need no lane of their own. */
  #spare: Lane;
  #excessBytes = 0;

  constructor(world: CallWorld, link: PeerLink) {
    this.#world = world;
    this.#link = link;
    this.#spare = new Lane(world, "peer");
  }

  /** Like `Lane.call`, in the lane `key`. The caller must call `noteAnswer` for every outcome of the call. */
  call(key: number, call: SlotCall, reply: ReplyWriter): OpenCall | undefined {
    const repliedBytes = this.#replied.size === 0 ? 0 : (this.#replied.get(key) ?? 0);
    if (repliedBytes > CUT_BYTES) return undefined;
    const busy = this.#busy.size === 0 ? undefined : this.#busy.get(key);
    const lane = busy ?? this.#spare;
    lane.askedEpoch = this.askedEpoch;
    lane.askedLimitBytes = this.askedLimitBytes;
    lane.origin = key < FIRST_TRACKED_LANE ? undefined : { peer: this.#link.peer as NodeId, lane: key };
    const open = this.#hasRoom(repliedBytes > 0) ? lane.call(call, reply) : lane.enqueue(call);
    if (open !== undefined && busy === undefined) this.#keep(key, lane);
    return open;
  }

  /**
   * Records the answer to a call of the lane `key`.
   * @param sizeBytes the size of the reply, or 0 if the call is handed back.
   * @param isLong the reply was built in steps, which began only when the link had room.
   */
  noteAnswer(key: number, sizeBytes: number, isLong: boolean): void {
    if (sizeBytes > LARGE_BYTES && !isLong && !this.#link.hasLargeRoom) this.#excessBytes += sizeBytes;
    if (sizeBytes === 0 || sizeBytes > COUNTED_REPLY_BYTES) this.#count(key, sizeBytes || Infinity);
    if (this.#busy.size > 0 && this.#busy.get(key)?.isIdle) this.#busy.delete(key);
  }

  /** Resumes the waiting lanes. Call this when the link has room for replies again. */
  goOn(): void {
    if (this.#link.hasLargeRoom) this.#excessBytes = 0;
    for (const lane of this.#busy.values()) lane.goOn();
  }

  /** Hands back all calls that have not been executed yet. */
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
    if (before + sizeBytes > CUT_BYTES) this.#busy.get(key)?.cancel(({ state }) => state === "waiting");
  }

  #keep(key: number, lane: Lane): void {
    lane.caller = {
      hasRoomFor: (reply) => this.#link.hasRoom && this.#hasRoom(reply === "long" || this.#replied.has(key)),
    };
    this.#busy.set(key, lane);
    this.#spare = new Lane(this.#world, "peer");
  }
}
