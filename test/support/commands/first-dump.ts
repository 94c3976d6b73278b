/** Builds payloads in the first DUMP format (docs/formats/dump.md), which RESTORE reads and nothing writes any more. */

import { crc32 } from "node:zlib";

/** Returns the payload of an encoded value. @param type the value's record type. */
export function encodeFirstDump(type: number, value: Uint8Array): Buffer {
  const payload = Buffer.concat([Buffer.of(type), value, Buffer.of(0, 1, 0, 0, 0, 0)]);
  payload.writeUInt32BE(crc32(payload.subarray(0, -4)), payload.length - 4);
  return payload;
}
