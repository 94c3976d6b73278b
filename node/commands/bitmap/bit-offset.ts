/** The argument of SETBIT, GETBIT and BITFIELD that names a bit of a string. */

import type { Argv } from "../../base/argv.ts";
import { MAX_STRING_BYTES } from "../../datatypes/string/string.ts";
import { parseInteger, readInteger } from "../argument-reader.ts";

export const BAD_BIT_OFFSET = "ERR bit offset is not an integer or out of range";

const HASH_SIGN = "#".charCodeAt(0);

/** Returns argument `index` as a bit offset, or undefined if it is invalid or beyond the maximum string size. */
export function readBitOffset(argv: Argv, index: number): number | undefined {
  return checkOffset(readInteger(argv, index));
}

/** Like `readBitOffset`, but also accepts `#n`, the offset of the n-th field of `width` bits. */
export function readFieldOffset(argv: Argv, index: number, width: number): number | undefined {
  const start = argv.start(index);
  if (argv.lengthOf(index) === 0 || argv.buf[start] !== HASH_SIGN) return readBitOffset(argv, index);
  const position = parseInteger(argv.buf, start + 1, argv.end(index));
  // The product wraps around at 64 bits, as it does in Redis.
  return position === undefined ? undefined : checkOffset(BigInt.asIntN(64, BigInt(position) * BigInt(width)));
}

function checkOffset(offset: number | bigint | undefined): number | undefined {
  return offset !== undefined && offset >= 0 && offset < 8 * MAX_STRING_BYTES ? Number(offset) : undefined;
}
