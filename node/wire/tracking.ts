/**
 * What nodes say to each other about client-side caching, on the bus and back (docs/formats/peer-wire.md).
 *
 *   message = kind:u8  table:u32  id:u64  count:varint  name:bytes × count
 *
 * Example: a client has read `k` in table 1 = `01  00 00 00 01  00 00 00 00 00 00 00 00  01  01 6b`.
 */

import type { TableId } from "../meta/ids.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

/** A kind's number is its position, so this is append only. */
const KINDS = [
  // The node of the clients tells these to the leaders.
  "begin",
  "read",
  "end",
  // A leader tells these back.
  "changed",
  "dropped",
  "scriptRead",
  "flushed",
  "lost",
  // These go to the node of a connection that invalidations are redirected to, which tells the last one back.
  "find",
  "attach",
  "detach",
  "redirect",
  "redirectAll",
  "gone",
] as const;

export type TrackingKind = (typeof KINDS)[number];

export interface TrackingMessage {
  readonly kind: TrackingKind;
  readonly table: TableId;
  /** The number of a lane or the id of a client, or 0. */
  readonly id: number;
  /** Keys or prefixes, one character a byte. */
  readonly names: readonly string[];
}

/** Lanes with numbers from here on belong to clients that track keys. A leader says which of them made a change. */
export const FIRST_TRACKED_LANE = 2 ** 30;

export const trackingCodec: MessageCodec<TrackingMessage> = {
  write(out, { kind, table, id, names }) {
    out.u8(KINDS.indexOf(kind));
    out.u32(table);
    out.u64(id);
    out.varint(names.length);
    for (const name of names) out.bytes(Buffer.from(name, "latin1"), 0, name.length);
  },
  read(input) {
    const kind = KINDS[input.u8()];
    if (kind === undefined) throw protocolError("a tracking message of an unknown kind");
    const table = input.u32() as TableId;
    const id = input.u64();
    return { kind, table, id, names: Array.from({ length: input.count(1) }, () => input.bytes().toString("latin1")) };
  },
};
