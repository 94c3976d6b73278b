/**
 * A leader's offer of elements to a blocked pop. The leader cannot see whether a client of another node has closed, so it asks
 * that node, and pops only after the node has claimed the elements. An offer changes no data, so nothing has to be undone.
 *
 *   open ──────────► claimed
 *     ├─► late ──────┘
 *     └─────┴─► void
 *
 * `late`: the node has not answered in time, so later waiters may take the elements. `void`: the elements are gone. An answer
 * that is in flight says nothing about elements that are pushed later, so those need a new offer.
 */

import type { Clock, Timer } from "../../base/clock.ts";

/**
 * How long a leader waits after it has notified a node that there are elements for its blocked client.
 * If the node has not responded by then, other blocked clients may get the elements.
 */
export const OFFER_MS = 100;

export interface OfferedNode {
  /**
   * The number of offers that the node has left unanswered for over `OFFER_MS`. While it is above 0, the leader does not wait for
   * the node: new offers start as `late`. So a stalled node delays the other consumers only once.
   * Those new offers do not add to the count, or a steady flow of them would keep it above 0 forever.
   */
  lateCount: number;
}

/** The client of a blocked pop. It may have closed its connection without the leader knowing yet. */
export interface PopClient {
  readonly node: OfferedNode;
  /** Whether the client is connected to this node. */
  readonly isLocal: boolean;
  /** Asks whether the client is still waiting. If it is, `BlockedWait.claim` is called later. */
  ask(): void;
}

interface OfferDeps {
  readonly clock: Clock;
  /** Reserves the pop's keys. Returns a function that releases them. */
  readonly reserve: () => () => void;
  readonly onLate: () => void;
}

export class Offer {
  state: "open" | "late" | "claimed" | "void" = "open";
  #release: (() => void) | undefined;
  #timer: Timer | undefined;
  #lateNode: OfferedNode | undefined;

  /** Whether later waiters must leave the offered elements to this offer's waiter. */
  get isBinding(): boolean {
    return this.state === "open" || this.state === "claimed";
  }

  /**
   * Starts the offer, and asks the client's node whether the client is still connected.
   * @param client undefined if that is already known. The offer then only keeps the pop's place in line, behind earlier waiters
   * whose offers are unanswered.
   */
  start(client: PopClient | undefined, { clock, reserve, onLate }: OfferDeps): void {
    if (client === undefined) this.state = "claimed";
    if (client !== undefined && client.node.lateCount > 0) this.state = "late";
    else {
      this.#release = reserve();
      this.#timer = clock.after(OFFER_MS, () => {
        if (client !== undefined && this.state === "open") this.#becomeLate(client.node);
        onLate();
        this.#unreserve();
      });
    }
    client?.ask();
  }

  claim(): void {
    this.state = "claimed";
    this.#noteAnswered();
  }

  makeVoid(): void {
    this.state = "void";
    this.#unreserve();
  }

  end(): void {
    this.#noteAnswered();
    this.#unreserve();
  }

  #becomeLate(node: OfferedNode): void {
    this.state = "late";
    this.#lateNode = node;
    node.lateCount++;
  }

  #noteAnswered(): void {
    if (this.#lateNode !== undefined) this.#lateNode.lateCount--;
    this.#lateNode = undefined;
  }

  #unreserve(): void {
    this.#timer?.cancel();
    this.#release?.();
    this.#release = undefined;
  }
}
