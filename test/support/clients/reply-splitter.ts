/** Splits a server's byte stream into complete replies. Throws at the first line that is not valid RESP. */

/** A valid line of RESP. Errors may be empty and big numbers may be any text, because a Lua script can make Redis send both. */
const LINE = /^(?:[+(-][^\r\n]*|:-?\d{1,20}|[$*]-1|[$*~>%=]\d{1,10}|_|#[tf]|,(?:nan|-?inf|-?\d[\d.eE+-]*))\r\n$/;
/** The type bytes that exist only in RESP3. */
const RESP3_TYPES = "~>%=_#,(";
const LF = 10;

export class ReplySplitter {
  readonly #protocol: 2 | 3;
  /** The bytes of the current reply that came in earlier chunks. */
  readonly #earlier: Buffer[] = [];
  /** The number of RESP values that must still arrive to complete the current reply. */
  #dueCount = 1;
  #line = "";
  /** The unread bytes of the current bulk string; undefined outside of one. */
  #bulkLeftBytes: number | undefined;

  /** @param protocol 2 accepts only RESP2 replies. 3 accepts both RESP2 and RESP3. */
  constructor(protocol: 2 | 3) {
    this.#protocol = protocol;
  }

  /** Whether the bytes fed so far end exactly at the end of a reply. */
  get isAtEnd(): boolean {
    return this.#earlier.length === 0;
  }

  /** Returns the replies that this chunk completes. Scans each byte only once. @throws Error if the bytes are not RESP. */
  feed(chunk: Buffer): Buffer[] {
    const replies: Buffer[] = [];
    let start = 0;
    for (let at = 0; at < chunk.length;) {
      at = this.#read(chunk, at);
      if (this.#dueCount > 0) continue;
      const last = chunk.subarray(start, at);
      replies.push(this.isAtEnd ? last : Buffer.concat([...this.#earlier.splice(0), last]));
      this.#dueCount = 1;
      start = at;
    }
    if (start < chunk.length) this.#earlier.push(chunk.subarray(start));
    return replies;
  }

  /** Consumes one line or the payload of a bulk string, stopping early at the end of the chunk. Returns the next offset. */
  #read(chunk: Buffer, at: number): number {
    if (this.#bulkLeftBytes) {
      const sizeBytes = Math.min(this.#bulkLeftBytes, chunk.length - at);
      this.#bulkLeftBytes -= sizeBytes;
      return at + sizeBytes;
    }
    const end = chunk.indexOf(LF, at) + 1;
    this.#line += chunk.toString("latin1", at, end || chunk.length);
    if (end > 0) this.#endLine(this.#line);
    return end || chunk.length;
  }

  #endLine(line: string): void {
    this.#line = "";
    if (this.#bulkLeftBytes === 0) {
      if (line !== "\r\n") throw new Error("a bulk string does not end where its length says");
      this.#bulkLeftBytes = undefined;
      this.#dueCount--;
      return;
    }
    const type = line.charAt(0);
    if (!LINE.test(line) || (this.#protocol === 2 && RESP3_TYPES.includes(type))) {
      throw new Error(`no reply of RESP${this.#protocol}: ${JSON.stringify(line.slice(0, 200))}`);
    }
    const count = "$=*~>%".includes(type) ? Number.parseInt(line.slice(1), 10) : -1;
    if (count >= 0 && "$=".includes(type)) this.#bulkLeftBytes = count;
    else this.#dueCount += Math.max(0, type === "%" ? 2 * count : count) - 1;
  }
}
