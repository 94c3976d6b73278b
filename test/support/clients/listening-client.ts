/** A client that keeps what it did not ask for apart from its replies: invalidations, and the lines of MONITOR. */

import { connect, type Socket } from "node:net";
import { waitFor } from "../wait-for.ts";
import { type Decoded, decodeReplies } from "./reply-decoder.ts";
import { encode } from "./resp-client.ts";

const PUSHES: readonly Decoded[] = ["invalidate", "message", "pmessage", "tracking-redir-broken"];
const MONITOR_LINE = /^\d+\.\d{6} (\[.*)$/;

export class ListeningClient {
  readonly socket: Socket;
  /** Lines of MONITOR are here without their time. */
  pushes: Decoded[] = [];
  /** Replies and pushes in the order in which they came. */
  readonly all: Decoded[] = [];
  onPush: ((push: Decoded) => void) | undefined;
  #bytes = Buffer.alloc(0);
  readonly #takers: ((reply: Decoded) => void)[] = [];

  /** @param at a port of loopback, or the path of a socket. */
  constructor(at: number | string) {
    this.socket = typeof at === "string" ? connect(at) : connect({ host: "127.0.0.1", port: at, noDelay: true });
    this.socket.on("error", () => {});
    this.socket.on("data", (chunk: Buffer) => this.#receive(chunk));
  }

  /** Words are parted by spaces. `onReply` is called before anything that came later is looked at. */
  call(line: string | readonly string[], onReply?: (reply: Decoded) => void): Promise<Decoded> {
    this.socket.write(encode(typeof line === "string" ? line.split(" ") : line));
    return new Promise((resolve) => {
      this.#takers.push((reply) => {
        onReply?.(reply);
        resolve(reply);
      });
    });
  }

  /** Sends the commands in one write. */
  pipeline(...lines: readonly string[]): Promise<Decoded[]> {
    this.socket.cork();
    const replies = lines.map((line) => this.call(line));
    this.socket.uncork();
    return Promise.all(replies);
  }

  /** Waits for at least so many pushes, and takes all that there are. */
  async take(count: number): Promise<Decoded[]> {
    if (this.pushes.length < count) await waitFor(() => this.pushes.length >= count, { what: `${count} pushes` });
    return this.pushes.splice(0);
  }

  #receive(chunk: Buffer): void {
    this.#bytes = Buffer.concat([this.#bytes, chunk]);
    let values: Decoded[];
    try {
      values = decodeReplies(this.#bytes);
    } catch {
      // The last value is not whole yet.
      return;
    }
    this.#bytes = Buffer.alloc(0);
    for (const value of values) {
      const line = typeof value === "string" ? MONITOR_LINE.exec(value)?.[1] : undefined;
      this.all.push(line ?? value);
      if (line !== undefined || (Array.isArray(value) && PUSHES.includes(value[0] as Decoded))) {
        this.pushes.push(line ?? value);
        this.onPush?.(value);
      } else this.#takers.shift()?.(value);
    }
  }
}
