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

/** How long a node that was notified of elements may take to come for them. */
export const OFFER_MS = 100;

export interface OfferedNode {
  /**
   * The number of offers that the node has not answered in time. While it is above 0, new offers begin as late, so a stalled node delays a queue only once.
   * Those offers are not counted, or overlapping ones would keep the node late for ever.
   */
  lateCount: number;
}

/** A blocked pop's client whose close the leader may not have seen yet. */
export interface PopClient {
  readonly node: OfferedNode;
  /** It is a client of this node, on an I/O thread. */
  readonly isLocal: boolean;
  /** Asks whether it still waits. If so, `BlockedWait.claim` is called later. */
  ask(): void;
}

interface OfferDeps {
  readonly clock: Clock;
  /** Reserves the pop's keys, and returns how to release them. */
  readonly reserve: () => () => void;
  readonly onLate: () => void;
}

export class Offer {
  state: "open" | "late" | "claimed" | "void" = "open";
  #release: (() => void) | undefined;
  #timer: Timer | undefined;
  #lateNode: OfferedNode | undefined;

  /** Whether later waiters must leave the elements to this one. */
  get isBinding(): boolean {
    return this.state === "open" || this.state === "claimed";
  }

  /** @param client undefined if it is known to be there, and waits only for the answers of earlier waiters. */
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
