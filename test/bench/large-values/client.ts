/** A client that uses little CPU, so that it does not compete with the servers. It counts replies, and keeps only the errors. */

import { connect, type Socket } from "node:net";

/** An encoded command, as a list of buffers to write. Commands share the buffers of large values instead of copying them. */
export type Request = readonly Buffer[];

export function request(parts: readonly (string | Buffer)[]): Request {
  const pieces: Buffer[] = [];
  let text = `*${parts.length}\r\n`;
  for (const part of parts) {
    text += `$${part.length}\r\n`;
    if (typeof part === "string") text += `${part}\r\n`;
    else {
      pieces.push(Buffer.from(text, "latin1"), part);
      text = "\r\n";
    }
  }
  return [...pieces, Buffer.from(text, "latin1")];
}

const [LF, DOLLAR, STAR, MINUS, ZERO] = [10, 36, 42, 45, 48];
const READ_BUFFER = Buffer.allocUnsafeSlow(1024 * 1024);

export class CountingClient {
  /** The error replies, plus "no reply" for each request that was pending when the connection closed. */
  readonly errors: string[] = [];
  readonly #socket: Socket;
  readonly #waiting: (() => void)[] = [];
  /** The number of RESP values that remain to be read for the current reply. */
  #valuesLeft = 1;
  #skipBytes = 0;
  /** The RESP line being parsed: its type byte (0 between lines), its numeric value, and its text if it is an error. */
  #type = 0;
  #number = 0;
  #text = "";

  constructor(port: number) {
    const onread = { buffer: READ_BUFFER, callback: (sizeBytes: number) => this.#scan(sizeBytes) };
    this.#socket = connect({ port, host: "127.0.0.1", noDelay: true, onread });
    this.#socket.on("error", () => {});
    this.#socket.on("close", () => this.#abandon());
  }

  /** Writes the request immediately. Resolves when its reply arrives or the connection closes. */
  send(pieces: Request): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      if (this.#socket.destroyed) this.#abandon();
      else for (const piece of pieces) this.#socket.write(piece);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #abandon(): void {
    for (const resolve of this.#waiting.splice(0)) {
      this.errors.push("no reply");
      resolve();
    }
  }

  #scan(end: number): boolean {
    for (let at = 0; at < end;) {
      if (this.#skipBytes === 0) this.#takeByte(READ_BUFFER[at++] as number);
      else {
        const skipped = Math.min(this.#skipBytes, end - at);
        at += skipped;
        this.#skipBytes -= skipped;
        if (this.#skipBytes === 0) this.#endValue();
      }
    }
    return true;
  }

  #takeByte(byte: number): void {
    if (this.#type === 0) this.#type = byte;
    else if (byte === LF) this.#endLine();
    else if (this.#type === MINUS) this.#text += String.fromCharCode(byte);
    else if (byte === MINUS) this.#number = Number.NEGATIVE_INFINITY;
    else if (byte >= ZERO) this.#number = 10 * this.#number + byte - ZERO;
  }

  #endLine(): void {
    if (this.#type === MINUS) this.errors.push(this.#text.trim());
    if (this.#type === STAR && this.#number > 0) this.#valuesLeft += this.#number;
    if (this.#type === DOLLAR && this.#number >= 0) this.#skipBytes = this.#number + 2;
    else this.#endValue();
    this.#type = 0;
    this.#number = 0;
    this.#text = "";
  }

  #endValue(): void {
    if (--this.#valuesLeft > 0) return;
    this.#valuesLeft = 1;
    this.#waiting.shift()?.();
  }
}
