/** One connection of `pika cli` to a node. It reads from the socket only while the caller awaits a reply, and it has no timeout. */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Address, HostAndPort } from "../../redis/address.ts";
import { CommandSocket } from "../../redis/command-socket.ts";
import { ReplyReader, type ShownReply } from "./reply-reader.ts";

export class PromptLink extends CommandSocket {
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #reader = new ReplyReader();
  /** Unread replies in reverse order, so that `pop` returns the next. */
  #replies: ShownReply[] = [];
  #failure: unknown;

  constructor(address: Address, node: HostAndPort) {
    super(address, node);
    this.socket.on("error", (error) => {
      this.#failure ??= error;
    });
    this.#chunks = this.socket[Symbol.asyncIterator]();
  }

  get isClosed(): boolean {
    return this.socket.destroyed;
  }

  /**
   * Reads the next reply. Any error closes the connection.
   * @throws OperatingError `Interrupted` if the connection ends, the reply reader's error, or the signal's reason.
   */
  async next(signal: AbortSignal): Promise<ShownReply> {
    const close = () => this.close();
    signal.addEventListener("abort", close);
    try {
      signal.throwIfAborted();
      while (this.#replies.length === 0) {
        const { done, value } = await this.#chunks.next();
        if (done) throw new Error("the node closed the connection");
        this.#replies = this.#reader.push(value).reverse();
      }
      return this.#replies.pop() as ShownReply;
    } catch (error) {
      this.close();
      signal.throwIfAborted();
      if (codeOf(error) === "TooLarge" || codeOf(error) === "NotRedis") throw error;
      throw new OperatingError("Interrupted", messageOf(this.#failure ?? error).trim(), { cause: error });
    } finally {
      signal.removeEventListener("abort", close);
    }
  }

  close(): void {
    this.socket.destroy();
  }
}
