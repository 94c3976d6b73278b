/**
 * What nodes say to each other about MONITOR, on the bus (docs/formats/peer-wire.md).
 *
 *   message = 00                                               no monitor is left at the sender
 *           | 01  isAdmin:u8  count:varint  table:u32 × count  what its monitors see beside the open tables
 *           | 02  count:varint  line × count
 *   line    = table:u32  micros:u64  database:u8  source:text  command:text
 *
 * Example: monitors that have entered table 7 = `01  00  01  00 00 00 07`.
 */

import type { ByteReader } from "../base/byte-reader.ts";
import type { TableId } from "../meta/ids.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

const LEAST_LINE_BYTES = 15;

export interface MonitorInterest {
  readonly kind: "interest";
  readonly isAdmin: boolean;
  readonly tables: readonly TableId[];
}

export interface MonitorLine {
  /** 0 for a command that only the administrator sees. */
  readonly table: TableId;
  /** Since 1970. */
  readonly micros: number;
  readonly database: number;
  /** The client's address, or `lua`. */
  readonly source: string;
  /** The arguments, quoted. */
  readonly command: string;
}

export type MonitorMessage =
  | { readonly kind: "none" }
  | MonitorInterest
  | { readonly kind: "lines"; readonly lines: readonly MonitorLine[] };

export const monitorCodec: MessageCodec<MonitorMessage> = {
  write(out, message) {
    if (message.kind === "none") out.u8(0);
    else if (message.kind === "interest") {
      out.u8(1);
      out.u8(message.isAdmin ? 1 : 0);
      out.varint(message.tables.length);
      for (const table of message.tables) out.u32(table);
    } else {
      out.u8(2);
      out.varint(message.lines.length);
      for (const line of message.lines) {
        out.u32(line.table);
        out.u64(line.micros);
        out.u8(line.database);
        out.text(line.source);
        out.text(line.command);
      }
    }
  },
  read(input) {
    const kind = input.u8();
    if (kind === 0) return { kind: "none" };
    if (kind === 1) {
      const isAdmin = input.u8() === 1;
      return {
        kind: "interest",
        isAdmin,
        tables: Array.from({ length: input.count(4) }, () => input.u32() as TableId),
      };
    }
    if (kind !== 2) throw protocolError("a monitor message of an unknown kind");
    return { kind: "lines", lines: Array.from({ length: input.count(LEAST_LINE_BYTES) }, () => readLine(input)) };
  },
};

function readLine(input: ByteReader): MonitorLine {
  const table = input.u32() as TableId;
  return { table, micros: input.u64(), database: input.u8(), source: input.text(), command: input.text() };
}
