/** Encodes commands and writes them to the socket of one node. The commands of one event-loop iteration are sent together. */

import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import type { Address, HostAndPort } from "./address.ts";

/** A command's name and arguments. Strings are sent as UTF-8. */
export type Command = readonly (string | number | Buffer)[];

/** Arguments up to this size are copied into the output buffer. Larger arguments are written directly to the socket. */
const COPIED_BYTES = 16 * 1024;
const WORD_BYTES = 24;
const STAR = 0x2a;
const DOLLAR = 0x24;
const ZERO = 0x30;
const CRLF = 0x0d0a;

function dial(address: Address, node: HostAndPort): Socket {
  const { host, port } = address.route?.(node) ?? node;
  if (!address.isTls) return connect({ host, port }).setNoDelay();
  // A cluster announces its nodes by IP address, but its certificate names the host in the user's URL.
  // So verify against that host.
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

export class CommandSocket {
  readonly socket: Socket;
  #out = new ByteWriter();
  /** A flushed buffer, kept for reuse. Allocating a new buffer for each large batch would cost a page fault every 4 KiB. */
  #spare: ByteWriter | undefined;
  #isFlushDue = false;

  /** Begins to connect. Commands may be sent at once. */
  constructor(address: Address, node: HostAndPort) {
    this.socket = dial(address, node);
  }

  send(command: Command): void {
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
      this.socket.write(part);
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

  /**
   * A fast path that copies a short ASCII argument byte by byte, which is cheaper than a native Buffer call.
   * For any other argument, it writes nothing and returns false.
   */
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
    if (out.length === 0 || this.socket.destroyed) return;
    this.#out = this.#spare ?? new ByteWriter();
    this.#spare = undefined;
    this.socket.write(out.written(), () => {
      out.length = 0;
      if (out.buf.length > (this.#spare?.buf.length ?? 0)) this.#spare = out;
    });
  }
}
