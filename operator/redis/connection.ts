/**
 * One connection to one server. Commands that are sent in the same turn leave together, and replies come in their order.
 * It is never opened again: once it has failed, all that waits and all that is sent later is rejected with that failure.
 */

import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import { type Clock, every, type Timer } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Address, HostAndPort } from "./address.ts";
import { PLAIN_REPLIES, type Reply, ReplyParser } from "./reply-parser.ts";

/** Strings are UTF-8. */
export type Command = readonly (string | number | Buffer)[];

interface Waiting {
  readonly maxBytes: number;
  resolve(reply: Reply | undefined): void;
  reject(error: unknown): void;
}

/** Takes the messages of a connection that has subscribed to channels, or has tracking in RESP3. */
export interface Subscriber {
  readonly maxMessageBytes: number;
  /** @param message undefined if it had more than `maxMessageBytes`. */
  onMessage(message: readonly Reply[] | undefined): void;
}

const CONNECT_SECONDS = 5;
/** Longer than a node lets a command wait for a new leader, by default. */
const SILENCE_SECONDS = 30;
/** A larger argument goes to the socket as it is, without a copy. */
const COPIED_BYTES = 16 * 1024;
const WORD_BYTES = 24;
const STAR = 0x2a;
const DOLLAR = 0x24;
const ZERO = 0x30;
const CRLF = 0x0d0a;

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

/** Begins to connect to one node of the server at `address`. */
export function dial(address: Address, node: HostAndPort): Socket {
  const { host, port } = address.route?.(node) ?? node;
  if (!address.isTls) return connect({ host, port }).setNoDelay();
  // A cluster announces its nodes by their IP addresses, and its certificate names the host that was given.
  const name = address.tlsServerName ?? [host, address.host].find((candidate) => isIP(candidate) === 0);
  return connectTls({
    host,
    port,
    ...(name === undefined ? {} : { servername: name }),
    ...(address.ca && { ca: address.ca }),
    ...(address.isPinned && { allowPartialTrustChain: true }),
    ...address.identity,
  }).setNoDelay();
}

export class Connection {
  /** An OperatingError with the code `Interrupted` where another connection may fare better. */
  failure: unknown;
  /** Set it before SUBSCRIBE is sent. Its limit then applies to all replies. */
  subscriber: Subscriber | undefined;
  /** Called once, when `failure` is set. */
  onClose: ((failure: unknown) => void) | undefined;
  readonly #name: string;
  readonly #socket: Socket;
  readonly #watchdog: Timer;
  #out = new ByteWriter();
  /** A buffer that the socket has finished with. A new one for each large batch would cost a page fault every 4 KiB. */
  #spare: ByteWriter | undefined;
  #waiting: Waiting[] = [];
  #answeredCount = 0;
  #isFlushDue = false;
  #isConnected = false;
  #silentSeconds = 0;

  /** Begins to connect. Commands may be sent at once. */
  constructor(address: Address, node: HostAndPort, clock: Clock) {
    this.#name = `the ${address.side} at ${node.host}:${node.port}`;
    this.#socket = dial(address, node);
    const parser = new ReplyParser(PLAIN_REPLIES, {
      maxBytes: () => this.subscriber?.maxMessageBytes ?? this.#waiting[this.#answeredCount]?.maxBytes ?? 0,
      take: (reply) => this.#take(reply),
    });
    this.#socket.once(address.isTls ? "secureConnect" : "connect", () => {
      this.#isConnected = true;
    });
    this.#socket.on("data", (chunk: Buffer) => this.#read(parser, chunk));
    this.#socket.on("error", (error) => this.#break(`${messageOf(error).trim()}${remedyOf(error, address)}`, error));
    this.#socket.on("close", () => this.#break("it closed the connection"));
    this.#watchdog = every(clock, 1000, () => this.#watch());
  }

  /** The reply, an error reply too; undefined where it has more than `maxBytes`. */
  send(command: Command, maxBytes: number): Promise<Reply | undefined> {
    if (this.failure !== undefined) return Promise.reject(this.failure);
    this.#write(command);
    return new Promise((resolve, reject) => this.#waiting.push({ maxBytes, resolve, reject }));
  }

  /**
   * Like `send` for each command, but with one promise, which is much cheaper. It never rejects: if the connection fails, it has
   * only the replies that arrived before.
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
        this.#write(commands[index] as Command);
        this.#waiting.push({ maxBytes: maxBytesOf(index), resolve, reject });
      }
    });
  }

  close(failure: unknown): void {
    if (this.failure !== undefined) return;
    this.failure = failure;
    this.#watchdog.cancel();
    this.#socket.destroy();
    for (const { reject } of this.#waiting.splice(this.#answeredCount)) reject(failure);
    this.onClose?.(failure);
  }

  #write(command: Command): void {
    this.#writeHeader(STAR, command.length);
    for (const part of command) this.#writeArgument(part);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    setImmediate(() => this.#flush());
  }

  #writeArgument(part: Command[number]): void {
    if (typeof part !== "object") {
      const text = String(part);
      if (!this.#writeWord(text)) this.#writeText(`$${Buffer.byteLength(text)}\r\n${text}\r\n`);
      return;
    }
    this.#writeHeader(DOLLAR, part.length);
    if (part.length <= COPIED_BYTES) this.#out.raw(part, 0, part.length);
    else {
      this.#flush();
      this.#socket.write(part);
    }
    this.#out.u16(CRLF);
  }

  #writeHeader(type: number, count: number): void {
    const out = this.#out;
    let unit = 1;
    while (10 * unit <= count) unit *= 10;
    out.u8(type);
    for (; unit >= 1; unit /= 10) out.u8(ZERO + (Math.floor(count / unit) % 10));
    out.u16(CRLF);
  }

  /** Writes an argument that is short and ASCII, for which a loop is faster than native calls. False for any other. */
  #writeWord(text: string): boolean {
    if (text.length > WORD_BYTES) return false;
    const out = this.#out;
    const start = out.length;
    this.#writeHeader(DOLLAR, text.length);
    out.reserve(text.length);
    let bits = 0;
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index);
      bits |= code;
      out.buf[out.length++] = code;
    }
    out.u16(CRLF);
    if (bits > 0x7f) out.length = start;
    return bits <= 0x7f;
  }

  #writeText(text: string): void {
    const out = this.#out;
    out.reserve(3 * text.length);
    out.length += out.buf.write(text, out.length);
  }

  #flush(): void {
    this.#isFlushDue = false;
    const out = this.#out;
    if (out.length === 0 || this.failure !== undefined) return;
    this.#out = this.#spare ?? new ByteWriter();
    this.#spare = undefined;
    this.#socket.write(out.written(), () => {
      out.length = 0;
      if (out.buf.length > (this.#spare?.buf.length ?? 0)) this.#spare = out;
    });
  }

  #read(parser: ReplyParser, chunk: Buffer): void {
    this.#silentSeconds = 0;
    try {
      parser.push(chunk);
    } catch (error) {
      this.close(new OperatingError(codeOf(error) ?? "NotRedis", `${this.#name}: ${messageOf(error)}`));
    }
    // What was answered holds its reply through its promise.
    this.#waiting = this.#waiting.slice(this.#answeredCount);
    this.#answeredCount = 0;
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

  /** Counts its own ticks, so that a time in which this process did not run is not taken for the server's silence. */
  #watch(): void {
    this.#silentSeconds = this.#waiting.length === 0 ? 0 : this.#silentSeconds + 1;
    const limit = this.#isConnected ? SILENCE_SECONDS : CONNECT_SECONDS;
    if (this.#silentSeconds > limit) this.#break(`no answer for ${limit} s`);
  }

  #break(reason: string, cause?: unknown): void {
    this.close(new OperatingError("Interrupted", `${this.#name}: ${reason}`, { cause }));
  }
}
