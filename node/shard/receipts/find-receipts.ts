/** Looks up forwarded writes in a leader's log. The results are not final until that log is confirmed (calls/receipts). */

import type { Binlog } from "../../binlog/binlog.ts";
import type { SlotLog } from "../../binlog/log-index.ts";
import type { EntryBytes } from "../../binlog/reader.ts";
import { hasReceipt, readReply, readTicket } from "../../binlog/receipts/receipt.ts";
import type { TicketFate, TicketId } from "../../meta/ticket.ts";

/** Once the replies that were found reach this size, the remaining tickets get `later`. */
const MAX_FOUND_BYTES = 1024 * 1024;

export interface FoundReceipts {
  readonly fates: readonly TicketFate[];
  /** `absent` holds only for a write that was sent within this time. */
  readonly completeMs: number;
}

/** Every turn that may have executed one of the writes must have ended. @throws OperatingError BinlogCorrupt */
export async function findReceipts(binlog: Binlog, log: SlotLog, tickets: readonly TicketId[]): Promise<FoundReceipts> {
  const { receipts } = binlog;
  const completeMs = receipts.completeMs(log);
  const indexes = new Map<number, ReadonlyMap<number, number>>();
  for (const [sender, its] of Map.groupBy(tickets, (ticket) => ticket.sender))
    indexes.set(sender, receipts.find(log, sender, new Set(its.map(({ number }) => number))));
  const fates: TicketFate[] = [];
  const reader = {};
  let foundBytes = 0;
  for (const ticket of tickets) {
    const index = indexes.get(ticket.sender)?.get(ticket.number);
    let fate: TicketFate = { kind: index === undefined ? "absent" : "later" };
    if (index !== undefined && foundBytes < MAX_FOUND_BYTES)
      fate = await readFate(binlog, log, { ticket, index, reader });
    if (fate.kind === "executed") foundBytes += fate.reply.length;
    fates.push(fate);
  }
  return { fates, completeMs };
}

async function readFate(
  binlog: Binlog,
  log: SlotLog,
  { ticket, index, reader }: { readonly ticket: TicketId; readonly index: number; readonly reader: object },
): Promise<TicketFate> {
  for (;;) {
    if (index > binlog.writer.writtenIndex(log)) return { kind: "absent" };
    let fate: TicketFate = { kind: "unknown" };
    let loaded: Promise<void> | undefined;
    const onLoading = (loading: Promise<void>): void => {
      loaded = loading;
    };
    binlog.reader.read(log, { from: index, to: index, wait: { reader, whenAhead: "overtake", onLoading } }, (entry) => {
      fate = fateIn(entry, ticket);
      return false;
    });
    if (loaded === undefined) return fate;
    await loaded;
  }
}

/** The entry is another one if the receipt's was cut from the log. */
function fateIn({ buf, start, end }: EntryBytes, { sender, number }: TicketId): TicketFate {
  const body = buf.subarray(start, end);
  const logged = hasReceipt(body) ? readTicket(body) : undefined;
  const isSame = logged?.sender === sender && logged.number === number;
  return isSame ? { kind: "executed", reply: Buffer.from(readReply(body)) } : { kind: "absent" };
}
