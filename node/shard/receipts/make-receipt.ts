/** Decides what a leader logs for a forwarded write besides its commands (docs/decisions/0112-receipts.md). */

import type { BufferRange } from "../../base/bytes/bytes.ts";
import type { Receipt } from "../../binlog/receipts/receipt.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import type { Ticket } from "../../meta/ticket.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { RunSlot } from "../transactions/run-slot.ts";

/** A longer reply is not logged, unless it is a pop's. */
export const MAX_LOGGED_REPLY_BYTES = 64 * 1024;
/** A pop's reply may be the only copy of its elements. This limit fits the largest element, and leaves room for the command. */
const MAX_POP_REPLY_BYTES = 513 * 1024 * 1024;

export interface TicketedWrite {
  readonly ticket: Ticket;
  /** Undefined for an EXEC. */
  readonly command: DataCommand | undefined;
  readonly memory: WorkingMemory;
}

function mayLogReply({ command, memory }: TicketedWrite, sizeBytes: number): boolean {
  if (sizeBytes <= MAX_LOGGED_REPLY_BYTES) return true;
  const isPop = command !== undefined && (command.isBlocking || command.traits.includes("pop"));
  return isPop && sizeBytes <= MAX_POP_REPLY_BYTES && memory.tryMakeRoom(sizeBytes);
}

export function makeReceipt(write: TicketedWrite, { buf, start, end }: BufferRange): Receipt {
  return { ticket: write.ticket, buf, start, end: mayLogReply(write, end - start) ? end : start };
}

/** Collects the reply of a write that passes it on in steps, for as long as it can be logged. */
export class KeptReply {
  readonly #write: TicketedWrite;
  #pieces: Buffer[] | undefined = [];
  #sizeBytes = 0;

  constructor(write: TicketedWrite) {
    this.#write = write;
  }

  add(piece: Buffer): void {
    this.#sizeBytes += piece.length;
    if (this.#pieces && mayLogReply(this.#write, this.#sizeBytes)) this.#pieces.push(Buffer.from(piece));
    else this.#pieces = undefined;
  }

  toReceipt(): Receipt {
    const buf = Buffer.concat(this.#pieces ?? []);
    return makeReceipt(this.#write, { buf, start: 0, end: buf.length });
  }
}

/**
 * Whether a slot that a transaction has only read needs an empty entry in the ring that has the receipt.
 * A failover could otherwise keep the receipt and lose what the transaction has read there, so the reply would show data that
 * never existed. A consistent table needs none, because each of its entries depends on the table's previous one.
 * @param isTimeDue whether a key was found expired at a time that the slot's log has not reached.
 */
export function mustJoinRing(slot: RunSlot, isTimeDue: boolean): boolean {
  return isTimeDue || (!slot.isConsistent && slot.finalIndex < slot.log.index);
}
