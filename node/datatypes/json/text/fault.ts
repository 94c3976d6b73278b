/** The errors with which an invalid or oversized JSON text is rejected. */

import { MAX_DEPTH, MAX_DOCUMENT_BYTES, MAX_SCANNED_BYTES } from "../limits.ts";

export class JsonFault {
  /** The error message, without the prefix `ERR`. */
  readonly message: string;

  constructor(message: string) {
    this.message = message;
  }
}

export const TOO_LARGE = new JsonFault(`a JSON document may have at most ${MAX_DOCUMENT_BYTES} bytes`);
export const TOO_DEEP = new JsonFault(`recursion limit exceeded: a JSON document may have at most ${MAX_DEPTH} levels`);
export const TOO_MUCH_WORK = new JsonFault(
  `the command would scan more than ${MAX_SCANNED_BYTES} bytes of JSON: use a path with fewer matches, or a smaller value`,
);
