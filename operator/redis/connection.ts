/**
 * One connection to one server. It matches replies to their commands, and times out if the server is silent.
 * It never reconnects: after a failure, all pending and later commands are rejected with that failure.
 */

import { type Clock, every, type Timer } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Address, HostAndPort } from "./address.ts";
import { type Command, CommandSocket } from "./command-socket.ts";
import { PLAIN_REPLIES, type Reply, ReplyParser } from "./reply-parser.ts";

interface Waiting {
  readonly maxBytes: number;
  resolve(reply: Reply | undefined): void;
  reject(error: unknown): void;
}

/** Receives the push messages of a connection that has subscribed to channels, or has enabled RESP3 client tracking. */
export interface Subscriber {
  readonly maxMessageBytes: number;
  /** Called for each push message. `message` is undefined if it was larger than `maxMessageBytes`. */
  onMessage(message: readonly Reply[] | undefined): void;
}

const CONNECT_SECONDS = 5;
/**
 * The reply timeout. It must survive a failover, during which a node delays commands until the slot has a new leader.
 * So it is longer than the node's default limit for that delay.
 */
const SILENCE_SECONDS = 30;

function remedyOf(error: unknown, { side }: Address): string {
  switch (codeOf(error)) {
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return `; pass one of its names with --${side}-tls-server-name`;
    case "ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED":
      return `; pass a client certificate with --${side}-cert-file and --${side}-key-file`;
    default:
      return "";
  }
}

function isMessage(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply) && /^(p?message|invalidate)$/.test(String(reply[0]));
}

export class Connection {
  /** Why the connection failed, if it has. This is an OperatingError `Interrupted` if a new connection may succeed. */
  failure: unknown;
  /**
   * The receiver of pub/sub messages. Set it before sending SUBSCRIBE.
   * From then on, its `maxMessageBytes` is the size limit for every reply on this connection.
   */
  subscriber: Subscriber | undefined;
  /** Called once, when the socket is closed. */
  onClose: ((failure: unknown) => void) | undefined;
  readonly #name: string;
  readonly #commands: CommandSocket;
  readonly #watchdog: Timer;
  #waiting: Waiting[] = [];
  #answeredCount = 0;
  #isConnected = false;
  #isClosed = false;
  #silentSeconds = 0;
  #onDrained: ((isAnswered: boolean) => void) | undefined;

  /** Begins to connect. Commands may be sent at once. */
  constructor(address: Address, node: HostAndPort, clock: Clock) {
    this.#name = `the ${address.side} at ${node.host}:${node.port}`;
    this.#commands = new CommandSocket(address, node);
    const { socket } = this.#commands;
    const parser = new ReplyParser(PLAIN_REPLIES, {
      maxBytes: () => this.subscriber?.maxMessageBytes ?? this.#waiting[this.#answeredCount]?.maxBytes ?? 0,
      take: (reply) => this.#take(reply),
    });
    socket.once(address.isTls ? "secureConnect" : "connect", () => {
      this.#isConnected = true;
    });
    socket.on("data", (chunk: Buffer) => this.#read(parser, chunk));
    socket.on("error", (error) => this.#break(`${messageOf(error).trim()}${remedyOf(error, address)}`, error));
    socket.on("close", () => this.#break("it closed the connection"));
    this.#watchdog = every(clock, 1000, () => this.#watch());
  }

  /**
   * Sends a command, and resolves with its reply, which may be an error reply.
   * Resolves with undefined if the reply exceeds `maxBytes`.
   */
  send(command: Command, maxBytes: number): Promise<Reply | undefined> {
    if (this.failure !== undefined) return Promise.reject(this.failure);
    this.#commands.send(command);
    return new Promise((resolve, reject) => this.#waiting.push({ maxBytes, resolve, reject }));
  }

  /**
   * Sends all commands, and resolves with their replies.
   * This is much cheaper than calling `send` for each, because it needs only one promise.
   * It never rejects. If the connection fails, it resolves with the replies received so far.
   */
  sendAll(commands: readonly Command[], maxBytesOf: (index: number) => number): Promise<(Reply | undefined)[]> {
    if (this.failure !== undefined || commands.length === 0) return Promise.resolve([]);
    return new Promise((end) => {
      const replies: (Reply | undefined)[] = [];
      const reject = () => end(replies);
      const resolve = (reply: Reply | undefined) => {
        if (replies.push(reply) === commands.length) end(replies);
      };
      for (let index = 0; index < commands.length; index++) {
        this.#commands.send(commands[index] as Command);
        this.#waiting.push({ maxBytes: maxBytesOf(index), resolve, reject });
      }
    });
  }

  /**
   * Rejects new commands with `failure`, and closes the connection once all pending commands are answered.
   * Resolves with false if the connection closes while replies are still missing.
   */
  drain(failure: unknown): Promise<boolean> {
    if (this.#waiting.length <= this.#answeredCount) this.close(failure);
    if (this.#isClosed) return Promise.resolve(true);
    this.failure = failure;
    return new Promise((resolve) => {
      this.#onDrained = resolve;
    });
  }

  close(failure: unknown): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.failure ??= failure;
    this.#onDrained?.(this.#waiting.length <= this.#answeredCount);
    this.#watchdog.cancel();
    this.#commands.socket.destroy();
    for (const { reject } of this.#waiting.splice(this.#answeredCount)) reject(failure);
    this.onClose?.(failure);
  }

  #read(parser: ReplyParser, chunk: Buffer): void {
    this.#silentSeconds = 0;
    try {
      parser.push(chunk);
    } catch (error) {
      this.close(new OperatingError(codeOf(error) ?? "NotRedis", `${this.#name}: ${messageOf(error)}`));
    }
    // Drop the answered entries, whose promises would keep their replies in memory.
    this.#waiting = this.#waiting.slice(this.#answeredCount);
    this.#answeredCount = 0;
    if (this.#onDrained !== undefined && this.#waiting.length === 0) this.close(this.failure);
  }

  #take(reply: Reply | undefined): void {
    const waiting = this.#waiting[this.#answeredCount];
    if (this.subscriber !== undefined && (reply === undefined || isMessage(reply))) this.subscriber.onMessage(reply);
    else if (waiting === undefined) this.#break("it sent an unexpected reply");
    else {
      this.#answeredCount++;
      waiting.resolve(reply);
    }
  }

  /**
   * Runs once a second, and closes the connection if a reply is overdue.
   * It counts its own calls instead of reading the clock. So if this process is suspended, that time is not blamed on the server.
   */
  #watch(): void {
    this.#silentSeconds = this.#waiting.length === 0 ? 0 : this.#silentSeconds + 1;
    const limit = this.#isConnected ? SILENCE_SECONDS : CONNECT_SECONDS;
    if (this.#silentSeconds > limit) this.#break(`no answer for ${limit} s`);
  }

  #break(reason: string, cause?: unknown): void {
    this.close(new OperatingError("Interrupted", `${this.#name}: ${reason}`, { cause }));
  }
}
