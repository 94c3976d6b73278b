/**
 * The bus messages that implement MONITOR across nodes (docs/formats/peer-wire.md).
 *
 *   message = 00                                               the sender has no MONITOR clients left
 *           | 01  isAdmin:u8  count:varint  table:u32 × count  the tables whose commands the sender wants
 *           | 02  count:varint  line × count                   monitored commands
 *   line    = table:u32  micros:u64  database:u8  source:text  command:text
 *
 * Message 01 also subscribes to all open tables, which need no password.
 * Example: the sender's MONITOR clients are logged in to table 7 = `01  00  01  00 00 00 07`.
 */

import { BOOLEAN, list, oneOf, record, TABLE_ID, TEXT, U8, U64, type ValueOf } from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";

const KIND = oneOf("kind of monitor message", ["none", "interest", "lines"]);

const INTEREST = record({ isAdmin: BOOLEAN, tables: list(TABLE_ID) });
export type MonitorInterest = { readonly kind: "interest" } & ValueOf<typeof INTEREST>;

const LINE = record({
  /** 0 for a command that only the administrator sees. */
  table: TABLE_ID,
  /** Microseconds since 1970. */
  micros: U64,
  database: U8,
  /** The client's address, or `lua`. */
  source: TEXT,
  /** The command and its arguments, each in quotes, as MONITOR prints them. */
  command: TEXT,
});
export type MonitorLine = ValueOf<typeof LINE>;

const LINES = list(LINE);

export type MonitorMessage =
  { readonly kind: "none" } | MonitorInterest | { readonly kind: "lines"; readonly lines: readonly MonitorLine[] };

export const monitorCodec: MessageCodec<MonitorMessage> = {
  write(out, message) {
    KIND.write(out, message.kind);
    if (message.kind === "interest") INTEREST.write(out, message);
    if (message.kind === "lines") LINES.write(out, message.lines);
  },
  read(input) {
    const kind = KIND.read(input);
    if (kind === "interest") return { kind, ...INTEREST.read(input) };
    return kind === "lines" ? { kind, lines: LINES.read(input) } : { kind };
  },
};
