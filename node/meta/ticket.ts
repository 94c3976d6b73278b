/** The ids under which a node forwards writes, so that it can find out their outcome later (docs/decisions/0112-receipts.md). Pure. */

/** Names one send of a write. A write that is sent again gets a new number. */
export interface TicketId {
  /** A random id. A node has one for each table, and one for the blocking pops of each connection. */
  readonly sender: number;
  readonly number: number;
}

/** What the log keeps of a ticket. */
export interface LoggedTicket extends TicketId {
  /** The sender's lowest unanswered number. It will never ask about a lower one. */
  readonly lowest: number;
}

export interface Ticket extends LoggedTicket {
  /** The slot's term by which the write was routed. The write must not run in a later one. */
  readonly term: number;
}

/**
 * What a leader knows of a ticket.
 * - `executed`: the write has run, with this reply. The reply is empty if it was too large to be logged.
 * - `absent`: the write has had no effect, and never will.
 * - `unknown`: nobody can tell any more.
 * - `later`: the leader cannot say yet.
 */
export type TicketFate =
  { readonly kind: "executed"; readonly reply: Buffer } | { readonly kind: "absent" | "unknown" | "later" };
