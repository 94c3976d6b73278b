/** Sends messages to the nodes that have listeners for them: all of a turn in one frame, ahead of the turn's replies. */

import type { Bus, Topic } from "../../calls/bus.ts";
import { NO_CLAIM } from "../../calls/replies/claims.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { Publication } from "../../shard/changes/announcer.ts";
import { publicationsCodec, type SentPublication } from "../../wire/bus/pubsub.ts";
import type { Audience } from "./audience.ts";

/** A frame that has reached this size leaves before the end of its turn. */
const FRAME_BYTES = 256 * 1024;
/** Counted for a publication beside its names and message. */
const HEADER_BYTES = 8;

interface Frame {
  readonly publications: (SentPublication & { readonly patterns: string[] })[];
  sizeBytes: number;
  /** What the last of them was made from. */
  last: Publication | undefined;
}

export class RemoteDelivery {
  /** Messages that a node was not sent because it was far behind. */
  droppedCount = 0;
  readonly #bus: Bus;
  readonly #turn: Turn;
  readonly #topic: Topic<readonly SentPublication[]>;
  readonly #frames = new Map<NodeId, Frame>();
  #isDue = false;

  constructor(deps: { readonly bus: Bus; readonly turn: Turn }, take: (sent: readonly SentPublication[]) => void) {
    this.#bus = deps.bus;
    this.#turn = deps.turn;
    this.#topic = deps.bus.open("publications", publicationsCodec, { take: (_from, sent) => take(sent) });
  }

  send(audiences: readonly Audience[], publication: Publication): void {
    for (const audience of audiences) {
      if (audience.remote === undefined) continue;
      for (const node of audience.remote.keys()) this.#add(node, audience, publication);
    }
    for (const [node, frame] of this.#frames) {
      frame.last = undefined;
      if (frame.sizeBytes >= FRAME_BYTES) this.#sendFrame(node, frame);
    }
  }

  /** Whether a node that has listeners in these audiences lives and is behind. */
  isBehind(audiences: readonly Audience[]): boolean {
    for (const { remote } of audiences) {
      if (remote !== undefined) for (const node of remote.keys()) if (!this.#bus.hasRoom(node)) return true;
    }
    return false;
  }

  /** Sends what has been gathered. */
  readonly flush = (): void => {
    this.#isDue = false;
    for (const [node, frame] of this.#frames) this.#sendFrame(node, frame);
    this.#bus.flush();
  };

  #add(node: NodeId, { table, kind, name }: Audience, publication: Publication): void {
    let frame = this.#frames.get(node);
    if (frame === undefined) {
      frame = { publications: [], sizeBytes: 0, last: undefined };
      this.#frames.set(node, frame);
      if (!this.#isDue) this.#turn.whenSafe(NO_CLAIM, this.flush);
      this.#isDue = true;
    }
    if (frame.last !== publication) {
      const { isSharded, channel, message } = publication;
      frame.last = publication;
      frame.publications.push({ table, isSharded, channel, message, patterns: [] });
      frame.sizeBytes += HEADER_BYTES + channel.length + message.length;
    }
    if (kind !== "pattern") return;
    frame.publications.at(-1)?.patterns.push(name);
    frame.sizeBytes += name.length;
  }

  #sendFrame(node: NodeId, { publications }: Frame): void {
    this.#frames.delete(node);
    if (!this.#topic.tell(node, publications)) this.droppedCount += publications.length;
  }
}
