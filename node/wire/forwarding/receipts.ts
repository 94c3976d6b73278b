/**
 * What a forwarding node and a leader exchange to find out the outcome of writes (docs/formats/peer-wire.md, "Receipts").
 * The question travels as the argument of the internal command RECEIPTS, and the answer as its reply.
 *
 * Example: a question in term 3 about number 7 of sender 9, which was routed in term 2 =
 * `03  01  00 00 00 00 00 00 00 09  00 00 00 07  02`. The answer `+OK`, by an index that is complete for 100 ms =
 * `2b  64  01  00 05 2b 4f 4b 0d 0a`.
 */

import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import type { TicketFate } from "../../meta/ticket.ts";
import { BYTES, type Layout, list, oneOf, record, TABLE_ID, U16, U32, U64, VARINT, type ValueOf } from "../layout.ts";
import { readerOf } from "../pieces.ts";

/** The most tickets in one question. */
export const MAX_ASKED_TICKETS = 1024;
/** The reply to a numbered write that was executed, but that its leader can no longer confirm. No RESP reply is this short. */
export const IN_DOUBT = Buffer.from("?");

/** The ticket of a Forward. */
export const TICKET = record({ sender: U64, number: U32, lowest: U32, term: VARINT });

export const RECEIPT_QUESTION = record({
  /** The slot's term in the asker's routes. A leader of an earlier term does not answer. */
  term: VARINT,
  tickets: list(record({ sender: U64, number: U32, term: VARINT }), MAX_ASKED_TICKETS),
});
export type ReceiptQuestion = ValueOf<typeof RECEIPT_QUESTION>;

const FATE_KIND = oneOf("fate of a write", ["executed", "absent", "unknown", "later"]);

const FATE: Layout<TicketFate> = {
  leastBytes: 1,
  write(out, fate) {
    FATE_KIND.write(out, fate.kind);
    if (fate.kind === "executed") BYTES.write(out, fate.reply);
  },
  read(input) {
    const kind = FATE_KIND.read(input);
    return kind === "executed" ? { kind, reply: BYTES.read(input) } : { kind };
  },
};

export const RECEIPT_ANSWER = record({
  /** The byte `+`, which tells an answer from an error reply. */
  kind: oneOf("answer about receipts", ["answer"], "+".charCodeAt(0)),
  completeMs: VARINT,
  fates: list(FATE, MAX_ASKED_TICKETS),
});
export type ReceiptAnswer = ValueOf<typeof RECEIPT_ANSWER>;

export function encodeBy<T>(layout: Layout<T>, value: T): Buffer {
  const out = new ByteWriter();
  layout.write(out, value);
  return out.written();
}

/** @throws OperatingError PeerProtocolError */
export function decodeBy<T>(layout: Layout<T>, bytes: Buffer): T {
  const input = readerOf(bytes);
  const value = layout.read(input);
  input.finish();
  return value;
}

/** LaterTerm: the leader has refused a write, because the slot has a later term than the write was routed by. */
export const laterTermCodec = record({ table: TABLE_ID, slot: U16, term: VARINT });
export type LaterTerm = ValueOf<typeof laterTermCodec>;

/** Unexecuted: the ids of the link's Forward messages that were still waiting when UnexecutedAsk arrived. */
export const unexecutedCodec = record({ ids: list(VARINT) });
export type Unexecuted = ValueOf<typeof unexecutedCodec>;
