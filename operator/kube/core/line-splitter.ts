/**
 * Splits the byte stream of a watch into lines. Each line is one event in JSON. Pure.
 * A line above `MAX_LINE_BYTES` is refused. No object that the API server stores comes near that size.
 */

import { OperatingError } from "../../../node/base/errors.ts";

/** The size limit of one watch event. It is generous, because etcd refuses objects above 1.5 MiB. */
export const MAX_LINE_BYTES = 16 * 1024 * 1024;
const NEWLINE = 10;

export class LineSplitter {
  #parts: Uint8Array[] = [];
  #sizeBytes = 0;

  /** Returns the non-empty lines that `chunk` completes, without line endings. @throws OperatingError `LineTooLong` */
  push(chunk: Uint8Array): string[] {
    const lines: string[] = [];
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      this.#parts.push(chunk.subarray(start, end));
      const line = Buffer.concat(this.#parts).toString("utf8").trim();
      if (line !== "") lines.push(line);
      this.#parts = [];
      this.#sizeBytes = 0;
      start = end + 1;
    }
    if (start < chunk.length) {
      this.#parts.push(chunk.subarray(start));
      this.#sizeBytes += chunk.length - start;
      if (this.#sizeBytes > MAX_LINE_BYTES) {
        throw new OperatingError("LineTooLong", `a watch event is larger than ${MAX_LINE_BYTES} bytes`);
      }
    }
    return lines;
  }
}
