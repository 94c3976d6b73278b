/**
 * Matches replies to requests, on a link from the archiver or the replicator to a node.
 * A request fails with `NoLink` if the link closes, and with `NodeSilent` if it times out.
 */

import type { Clock, Timer } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { Channel } from "../../node/replication/channel.ts";
import { type HandlersOf, MESSAGES } from "../../node/wire/messages.ts";

/**
 * The timeout for a request that a live node never answers, such as a flush that waits for a commit.
 * A dead node's link closes much sooner.
 */
export const SILENCE_MS = 120_000;

/** The queue of replies to one request. The node's flow-control window bounds its length. */
export class Replies<Reply> {
  readonly #queue: Reply[] = [];
  #error: unknown;
  #wake: (() => void) | undefined;

  push(reply: Reply): void {
    this.#queue.push(reply);
    this.#wake?.();
  }

  fail(error: unknown): void {
    this.#error ??= error;
    this.#wake?.();
  }

  /**
   * Waits for the next reply.
   * @param silenceMs the timeout. With Infinity, it waits for as long as the link is open.
   */
  async next(clock: Clock, silenceMs = SILENCE_MS): Promise<Reply> {
    let timer: Timer | undefined;
    while (this.#queue.length === 0 && this.#error === undefined) {
      if (Number.isFinite(silenceMs)) {
        timer ??= clock.after(silenceMs, () => this.fail(new OperatingError("NodeSilent", "it does not answer")));
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    timer?.cancel();
    const reply = this.#queue.shift();
    if (reply === undefined) throw this.#error;
    return reply;
  }
}

export class RequestLink<Reply> {
  readonly channel: Channel;
  readonly #requests = new Map<number, Replies<Reply>>();
  #lastId = 0;

  constructor(channel: Channel) {
    this.channel = channel;
  }

  /** Allocates a request id and a reply queue for the duration of `run`. The callback sends the request and reads its replies. */
  async request<T>(run: (id: number, replies: Replies<Reply>) => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    if (!this.channel.isOpen) throw linkLost();
    this.#lastId = (this.#lastId + 1) >>> 0;
    const id = this.#lastId;
    const replies = new Replies<Reply>();
    const abort = () => replies.fail(signal?.reason);
    this.#requests.set(id, replies);
    signal?.addEventListener("abort", abort);
    try {
      return await run(id, replies);
    } finally {
      signal?.removeEventListener("abort", abort);
      this.#requests.delete(id);
    }
  }

  /** Returns the reply queue of a request, or undefined once the request has ended. */
  repliesTo(id: number): Replies<Reply> | undefined {
    return this.#requests.get(id);
  }

  /** Fails all pending requests. Call it when the channel has closed. */
  failAll(): void {
    for (const replies of this.#requests.values()) replies.fail(linkLost());
  }
}

/**
 * Returns the `NoLink` error for a node that is not connected.
 * @param reason why the last connection or connection attempt failed, if known.
 */
export function linkMissing(reason: string | undefined): OperatingError {
  return new OperatingError("NoLink", reason ?? "there is no connection to it");
}

function linkLost(): OperatingError {
  return linkMissing("the connection to it broke");
}

/**
 * Returns the default message handlers of the archiver and the replicator.
 * They ignore messages such as the election updates that a node sends on every link.
 */
export function defaultHandlers(): HandlersOf<"acceptor", Channel> {
  const sent = Object.entries(MESSAGES).filter(([, { sentBy }]) => sentBy !== "dialer");
  const ignored = Object.fromEntries(sent.map(([name]) => [name, () => {}]));
  return {
    ...(ignored as unknown as HandlersOf<"acceptor", Channel>),
    // A stopping node waits for this reply.
    goodbye: (channel) => channel.send("goodbyeReply", 0, {}),
  };
}
