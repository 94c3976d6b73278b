/** The answering side of forwarding: the links that peers dialled, each with the calls that came over it. */

import type { PeerLink, PeerLinkEvents } from "../peers/peer-link.ts";
import type { Forward } from "../wire/forward.ts";
import type { ForwardRun } from "../wire/forward-run.ts";
import type { Unwatch, Watch } from "../wire/watch.ts";
import { AnsweredPeer, type AnsweredPeerDeps } from "./answered-peer.ts";

export class Answerer implements PeerLinkEvents {
  readonly #deps: AnsweredPeerDeps;
  readonly #peers = new Map<PeerLink, AnsweredPeer>();
  #isStopping = false;

  constructor(deps: AnsweredPeerDeps) {
    this.#deps = deps;
  }

  readonly handlers = {
    forward: (link: PeerLink, id: number, message: Forward) => this.#peers.get(link)?.onForward(id, message),
    forwardRun: (link: PeerLink, id: number, message: ForwardRun) => this.#peers.get(link)?.onRun(id, message),
    cancel: (link: PeerLink, id: number) => this.#peers.get(link)?.onCancel(id),
    watch: (link: PeerLink, id: number, message: Watch) => this.#peers.get(link)?.onWatch(id, message),
    unwatch: (link: PeerLink, _id: number, { watchId }: Unwatch) => void this.#peers.get(link)?.takeWatch(watchId),
  };

  /**
   * The node stops. What is not executed yet is handed back, and so is all that still comes. Resolves when the replies
   * of the rest are with the links, so that closing these leaves no peer in doubt about a call that has arrived.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    for (const peer of this.#peers.values()) peer.refuseAll();
    await this.#deps.world.turn.ended();
    for (const link of this.#peers.keys()) link.flush();
  }

  onOpen(link: PeerLink): void {
    const peer = new AnsweredPeer(link, this.#deps);
    this.#peers.set(link, peer);
    if (this.#isStopping) peer.refuseAll();
  }

  onClose(link: PeerLink): void {
    // The peer's clients go on over a new link, and what they sent before must not be executed behind that.
    this.#peers.get(link)?.refuseAll();
    this.#peers.delete(link);
  }

  onDrain(link: PeerLink): void {
    this.#peers.get(link)?.lanes.goOn();
  }
}
