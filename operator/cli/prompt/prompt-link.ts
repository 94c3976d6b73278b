/** The prompt's use of a socket. It reads only while a reply is wanted, and waits for one without a deadline. */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Address, HostAndPort } from "../../redis/address.ts";
import { CommandSocket } from "../../redis/command-socket.ts";
import { ReplyReader, type ShownReply } from "./reply-reader.ts";

export class PromptLink extends CommandSocket {
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #reader = new ReplyReader();
  /** The next one is last. */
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

  /** @throws OperatingError `Interrupted` if the connection ends, what the reader throws, or the signal's reason. Each closes it. */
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
