/**
 * ApplyAsk: before a leader fences slots, it asks their successor to execute what its log has. Applied, which has no
 * fields, answers under the same id (docs/formats/peer-wire.md).
 *
 * Example: slot 3 of table 1 = `01  00 00 00 01  00 03`.
 */

import type { MessageCodec } from "./message-codec.ts";

export interface ApplyAsk {
  readonly slots: readonly { readonly table: number; readonly slot: number }[];
}

const SLOT_BYTES = 6;

export const applyAskCodec: MessageCodec<ApplyAsk> = {
  write(out, m) {
    out.varint(m.slots.length);
    for (const { table, slot } of m.slots) {
      out.u32(table);
      out.u16(slot);
    }
  },
  read: (input) => ({
    slots: Array.from({ length: input.count(SLOT_BYTES) }, () => ({ table: input.u32(), slot: input.u16() })),
  }),
};
