/** The server side of forwarding: the links that peers dialled, each with the calls that came over it. */

import type { TableId } from "../../meta/ids.ts";
import type { PeerLink, PeerLinkEvents } from "../../peers/peer-link.ts";
import type { CancelReads, PopAnswer } from "../../wire/forwarding/closed-clients.ts";
import type { Forward } from "../../wire/forwarding/forward.ts";
import type { ForwardRun } from "../../wire/forwarding/forward-run.ts";
import type { OutputLimit } from "../../wire/forwarding/output-limit.ts";
import type { LaneWatch, Unwatch } from "../../wire/forwarding/watch.ts";
import { AnsweredPeer, type AnsweredPeerDeps } from "./answered-peer.ts";

/** At shutdown, the longest time that the node waits for its peers to receive their remaining replies and stop forwarding. */
const GOODBYE_MS = 2000;

export class ForwardingServer implements PeerLinkEvents {
  readonly #deps: AnsweredPeerDeps;
  readonly #peers = new Map<PeerLink, AnsweredPeer>();
  #isStopping = false;
  /** Links that were sent Goodbye and may still bring calls. */
  readonly #leaving = new Set<PeerLink>();
  #onAllLeft: (() => void) | undefined;

  constructor(deps: AnsweredPeerDeps) {
    this.#deps = deps;
  }

  readonly handlers = {
    forward: (link: PeerLink, id: number, message: Forward) =>
      this.#forTable(message.table, () => this.#peers.get(link)?.onForward(id, message)),
    forwardRun: (link: PeerLink, id: number, message: ForwardRun) =>
      this.#forTable(message.table, () => this.#peers.get(link)?.onRun(id, message)),
    cancel: (link: PeerLink, id: number) => this.#peers.get(link)?.onCancel(id),
    cancelReads: (link: PeerLink, _id: number, { lane }: CancelReads) => this.#peers.get(link)?.lanes.cancelReads(lane),
    popAnswer: (link: PeerLink, id: number, { isWaiting }: PopAnswer) =>
      this.#peers.get(link)?.onPopAnswer(id, isWaiting),
    laneWatch: (link: PeerLink, id: number, message: LaneWatch) => this.#peers.get(link)?.onLaneWatch(id, message),
    unwatch: (link: PeerLink, _id: number, { watchId }: Unwatch) => this.#peers.get(link)?.takeWatch(watchId)?.end(),
    outputLimit: (link: PeerLink, _id: number, { bytes }: OutputLimit) => {
      const lanes = this.#peers.get(link)?.lanes;
      if (lanes !== undefined) lanes.askedLimitBytes = bytes || Number.POSITIVE_INFINITY;
    },
    unexecutedAsk: (link: PeerLink) => this.#peers.get(link)?.onUnexecutedAsk(),
    goodbyeReply: (link: PeerLink) => this.#noteLeft(link),
  };

  /**
   * Refuses all calls that have not been executed yet, and all new ones, because the node is stopping. Resolves when the peers
   * have all their answers and have stopped sending, or after `GOODBYE_MS`.
   * The wait lets the links close without leaving the outcome of a call unknown.
   */
  async stop(): Promise<void> {
    const { clock, turn } = this.#deps.world;
    this.#isStopping = true;
    for (const [link, peer] of this.#peers) this.#sayGoodbye(link, peer);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onAllLeft = resolve;
    const timer = clock.after(GOODBYE_MS, resolve);
    if (this.#leaving.size > 0) await promise;
    timer.cancel();
    await turn.ended();
    this.flush();
  }

  /** Writes the queued messages of all accepted links. These links also carry the log to the followers. */
  flush(): void {
    for (const link of this.#peers.keys()) link.flush();
  }

  onOpen(link: PeerLink): void {
    const peer = new AnsweredPeer(link, this.#deps);
    this.#peers.set(link, peer);
    if (this.#isStopping) this.#sayGoodbye(link, peer);
  }

  onClose(link: PeerLink): void {
    // Drop this link's waiting calls. The peer's clients continue over a new link,
    // and their old calls must not run after their new ones.
    this.#peers.get(link)?.refuseAll();
    this.#peers.delete(link);
    this.#noteLeft(link);
  }

  onDrain(link: PeerLink): void {
    this.#peers.get(link)?.lanes.goOn();
  }

  /** Calls `run`, and charges its time to the table. An unknown table is not charged, because its commands are refused. */
  #forTable(table: number, run: () => void): void {
    const { tables, world } = this.#deps;
    if (tables.get(table as TableId) === undefined) run();
    else world.backlog.forPeer(table, run);
  }

  #sayGoodbye(link: PeerLink, peer: AnsweredPeer): void {
    this.#leaving.add(link);
    link.send("goodbye", 0, {});
    peer.refuseAll();
  }

  #noteLeft(link: PeerLink): void {
    if (this.#leaving.delete(link) && this.#leaving.size === 0) this.#onAllLeft?.();
  }
}
