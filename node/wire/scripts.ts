/**
 * What nodes tell and ask each other about scripts, on the bus (docs/formats/peer-wire.md).
 *
 *   u8 kind · u32 table · varint count × bytes · varint count × varint
 *
 * Example: `find` of `ab` in table 7 = `02  00 00 00 07  01 02 61 62  00`.
 */

import type { TableId } from "../meta/ids.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

/** By their numbers, which are never reused. */
const KINDS = ["keep", "flush", "find", "exists", "functionsChanged", "running", "ended", "kill"] as const;

export interface ScriptMessage {
  readonly kind: (typeof KINDS)[number];
  readonly table: TableId;
  /** One character for each byte. */
  readonly texts: readonly string[];
  readonly numbers: readonly number[];
}

export const scriptMessageCodec: MessageCodec<ScriptMessage> = {
  write(out, { kind, table, texts, numbers }) {
    out.u8(KINDS.indexOf(kind));
    out.u32(table);
    out.varint(texts.length);
    for (const text of texts) out.bytes(Buffer.from(text, "latin1"), 0, text.length);
    out.varint(numbers.length);
    for (const number of numbers) out.varint(number);
  },
  read(input) {
    const kind = KINDS[input.u8()];
    if (kind === undefined) throw protocolError("a message about scripts of an unknown kind");
    const table = input.u32() as TableId;
    const texts = Array.from({ length: input.count(1) }, () => input.bytes().toString("latin1"));
    return { kind, table, texts, numbers: Array.from({ length: input.count(1) }, () => input.varint()) };
  },
};
