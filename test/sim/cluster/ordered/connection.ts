/** A client's connection to a simulated node. The connection has no latency, and breaks when the node's process ends. */

import { EventEmitter } from "node:events";
import { type Decoded, decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { ReplySplitter } from "../../../support/clients/reply-splitter.ts";
import { encode } from "../../../support/clients/resp-client.ts";
import type { NodeProcess } from "../machine.ts";

/** The subset of `net.Socket` that the client port uses. The write buffer never fills up. */
class AcceptedSocket extends EventEmitter {
  readonly remoteAddress = "127.0.0.1";
  readonly localPort = 1;
  readonly writableLength = 0;
  readonly #node: NodeProcess;
  readonly #receive: (bytes: Buffer) => void;
  readonly #onClose: () => void;
  readonly #unread: Buffer[] = [];
  #isPaused = false;

  constructor(node: NodeProcess, receive: (bytes: Buffer) => void, onClose: () => void) {
    super();
    this.#onClose = onClose;
    this.#node = node;
    this.#receive = receive;
  }

  setNoDelay(): void {}
  setKeepAlive(): void {}
  cork(): void {}
  uncork(): void {}

  isPaused(): boolean {
    return this.#isPaused;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.deliver();
  }

  deliver(...chunks: Buffer[]): void {
    this.#unread.push(...chunks);
    this.#node.process.soon(() => {
      while (!this.#isPaused && this.#unread.length > 0) this.emit("data", this.#unread.shift());
    });
  }

  write(data: Buffer | string, done?: string | (() => void)): void {
    this.#receive(typeof data === "string" ? Buffer.from(data, "latin1") : Buffer.from(data));
    if (typeof done === "function") this.#node.process.soon(done);
  }

  destroy(): void {
    this.#onClose();
  }

  destroySoon(): void {
    this.destroy();
  }
}

export class Connection {
  readonly node: NodeProcess;
  isClosed = false;
  readonly #socket: AcceptedSocket;
  readonly #splitter = new ReplySplitter(2);
  readonly #chunks: Buffer[] = [];
  #dueCount = 0;

  /** @param mayBeClosed is asked when the node closes the connection. Unless it returns true, the run fails. */
  constructor(node: NodeProcess, mayBeClosed = () => false) {
    const { host, around } = node.machine;
    const onClose = () => {
      if (!this.isClosed && !mayBeClosed()) around.world.fail(`closed connection: ${host} has closed a client`);
      this.close();
    };
    this.node = node;
    this.#socket = new AcceptedSocket(node, (bytes) => this.#receive(bytes), onClose);
    node.process.soon(() => around.network.clientPorts.get(host)?.(this.#socket));
  }

  /** Whether replies are outstanding and the node is still alive to send them. */
  get isWaiting(): boolean {
    return this.#dueCount > 0 && !this.isClosed && this.node.process.isAlive;
  }

  send(commands: readonly (readonly string[])[]): void {
    this.#chunks.length = 0;
    this.#dueCount = commands.length;
    this.node.openCount++;
    this.#socket.deliver(Buffer.concat(commands.map(encode)));
  }

  /** Returns the replies to the last `send`, or undefined until all of them have arrived. */
  replies(): Decoded[] | undefined {
    return this.#dueCount === 0 ? decodeReplies(Buffer.concat(this.#chunks)) : undefined;
  }

  /** Ends the connection. Outstanding replies never arrive. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    if (this.#dueCount > 0) this.node.openCount--;
    this.node.process.soon(() => this.#socket.emit("close"));
  }

  #receive(bytes: Buffer): void {
    if (this.isClosed) return;
    this.#chunks.push(bytes);
    // A subscriber also gets messages, when no reply is due.
    const count = Math.min(this.#dueCount, this.#splitter.feed(bytes).length);
    if (count === 0) return;
    this.#dueCount -= count;
    if (this.#dueCount === 0) this.node.openCount--;
  }
}
