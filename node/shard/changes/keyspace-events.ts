/**
 * Runs clients' commands, and derives their keyspace events. Only a leader does this, so a replay emits no events.
 * While no table has notifications enabled, the cost per command is one check of `isOn`.
 */

import { findEvents } from "../../commands/events/event-rules.ts";
import type { EventSource, FinishedCommand, KeyEvent } from "../../commands/events/key-events.ts";
import { KeyJournal } from "../../commands/events/key-journal.ts";
import { BLOCK, type DataCommand, type DataContext } from "../../commands/table/command.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { hasClass } from "../../meta/event-classes.ts";
import type { TableId } from "../../meta/ids.ts";
import type { DatabaseKey } from "../../meta/tables/databases.ts";
import type { Announcer } from "./announcer.ts";

/** How much of a reply is inspected to derive events. It is enough for the reply's type, and for an integer. */
export const REPLY_HEAD_BYTES = 24;
const NOTHING = (): void => {};
const NO_EVENTS: readonly KeyEvent[] = [];

export class KeyspaceEvents {
  /** Publishes the events of the last command that was run. Call it only after that command has been committed. */
  announceLast = NOTHING;
  /** The events that `announceLast` would publish. */
  last = NO_EVENTS;
  readonly #node: { readonly announcer: Announcer | undefined };

  constructor(node: { readonly announcer: Announcer | undefined }) {
    this.#node = node;
  }

  get isOn(): boolean {
    return this.#node.announcer?.hasEventClasses === true;
  }

  /** Whether the table publishes `new` or `expired`, which depend on the record that a write replaces. */
  needsOldValues(table: TableId): boolean {
    const classes = this.isOn ? (this.#node.announcer?.heardClassesOf(table) ?? 0) : 0;
    return classes !== 0 && (hasClass(classes, "n") || hasClass(classes, "x"));
  }

  /** Calls `command.execute(context)`, and collects the command's events for `announceLast`. */
  run(table: TableId, command: EventSource & Pick<DataCommand, "execute">, context: DataContext): typeof BLOCK | void {
    const classes = this.#classesFor(table, command);
    this.announceLast = NOTHING;
    this.last = NO_EVENTS;
    if (classes === 0) return command.execute(context);
    const { argv, reply } = context;
    const mark = reply.mark();
    const journal = new KeyJournal(context.tx);
    if (command.execute({ ...context, tx: journal }) === BLOCK) return BLOCK;
    const head = reply.buf.subarray(mark, Math.min(reply.length, mark + REPLY_HEAD_BYTES));
    const events = findEvents({ command, argv, journal, reply: head }, classes);
    this.last = events;
    if (events.length > 0) this.announceLast = () => this.#announce(table, events);
  }

  /**
   * Collects the keyspace events of a long command. Returns undefined if no events are wanted.
   * The command must run on the returned `tx`. Afterwards, pass the first bytes of its reply to `finish`, which returns a
   * function that publishes the events.
   */
  follow(
    table: TableId,
    { command, argv }: Pick<FinishedCommand, "command" | "argv">,
    tx: Transaction,
  ): { readonly tx: Transaction; finish(reply: Buffer): () => void } | undefined {
    const classes = this.#classesFor(table, command);
    if (classes === 0) return undefined;
    const journal = new KeyJournal(tx);
    const finish = (reply: Buffer) => {
      const events = findEvents({ command, argv, journal, reply }, classes);
      return () => this.#announce(table, events);
    };
    return { tx: journal, finish };
  }

  /** Publishes the `expired` event for a key that background expiry has removed from a slot that this node leads. */
  noteExpired(table: TableId, database: number, key: Buffer): void {
    if (!hasClass(this.#node.announcer?.heardClassesOf(table) ?? 0, "x")) return;
    this.#announce(table, [{ event: "expired", database, key: key.toString("latin1") }]);
  }

  /** Publishes `hexpired` and `del` for a hash that background expiry removed after its last field expired. Only leaders call it. */
  noteEmptied(table: TableId, { database, key }: DatabaseKey): void {
    const classes = this.#node.announcer?.heardClassesOf(table) ?? 0;
    const name = { database, key: key.toString("latin1") };
    if (hasClass(classes, "h")) this.#announce(table, [{ event: "hexpired", ...name }]);
    if (hasClass(classes, "g")) this.#announce(table, [{ event: "del", ...name }]);
  }

  /** Returns the table's enabled classes of keyspace events. Returns 0 for a read, unless key-miss events (`m`) are enabled. */
  #classesFor(table: TableId, command: Pick<DataCommand, "flags">): number {
    const classes = this.#node.announcer?.heardClassesOf(table) ?? 0;
    return command.flags.includes("write") || hasClass(classes, "m") ? classes : 0;
  }

  #announce(table: TableId, events: readonly KeyEvent[]): void {
    for (const event of events) this.#node.announcer?.announce(table, event);
  }
}
