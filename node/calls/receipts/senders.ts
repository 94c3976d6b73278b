/**
 * Numbers the writes that this node forwards in synchronous and consistent tables (docs/decisions/0112-receipts.md).
 * Invariant: a sender's `lowest` passes no number that is in flight or in doubt.
 */

import { hash } from "node:crypto";
import type { TableId } from "../../meta/ids.ts";
import type { Ticket } from "../../meta/ticket.ts";

/** A sender is replaced when its numbers reach this, so that they stay within V8's small integers. */
const MAX_NUMBER = 2 ** 30 - 1;

/** The ticket of a write that has no outcome yet. Its sender keeps these in a list, in the order of their numbers. */
export class SentTicket implements Ticket {
  readonly number: number;
  readonly term: number;
  /** The write was not executed before this time, on the scale of `Lease.nowMs`. */
  sinceMs: number;
  isOpen = true;
  previous: SentTicket | undefined;
  next: SentTicket | undefined;
  readonly owner: Sender;

  constructor(owner: Sender, term: number, sinceMs: number) {
    this.owner = owner;
    this.number = owner.nextNumber;
    this.term = term;
    this.sinceMs = sinceMs;
  }

  get sender(): number {
    return this.owner.id;
  }

  get lowest(): number {
    return this.owner.lowest;
  }
}

export class Sender {
  readonly id: number;
  nextNumber = 1;
  #first: SentTicket | undefined;
  #last: SentTicket | undefined;

  constructor(id: number) {
    this.id = id;
  }

  get lowest(): number {
    return this.#first?.number ?? this.nextNumber;
  }

  draw(term: number, sinceMs: number): SentTicket {
    const ticket = new SentTicket(this, term, sinceMs);
    this.nextNumber++;
    ticket.previous = this.#last;
    if (this.#last === undefined) this.#first = ticket;
    else this.#last.next = ticket;
    this.#last = ticket;
    return ticket;
  }

  /** Records that nobody will ask about the ticket any more. */
  release(ticket: SentTicket): void {
    const { previous, next } = ticket;
    if (previous === undefined) this.#first = next;
    else previous.next = next;
    if (next === undefined) this.#last = previous;
    else next.previous = previous;
    ticket.previous = ticket.next = undefined;
    ticket.isOpen = false;
  }
}

export class Senders {
  readonly #ofTables = new Map<TableId, Sender>();
  #nextId: number;

  /** @param uniqueText differs from that of every other node, and of this node's earlier processes. */
  constructor(uniqueText: string) {
    this.#nextId = hash("sha256", uniqueText, "buffer").readUIntBE(0, 6);
  }

  ofTable(table: TableId): Sender {
    const known = this.#ofTables.get(table);
    const sender = this.renew(known);
    if (sender !== known) this.#ofTables.set(table, sender);
    return sender;
  }

  /** Returns `sender` if it has numbers left, and otherwise a new one. */
  renew(sender: Sender | undefined): Sender {
    return sender !== undefined && sender.nextNumber < MAX_NUMBER ? sender : new Sender(this.#nextId++);
  }
}
