/**
 * Runs commands of clients so that their keyspace events are known. Only a leader does; a replay has no events.
 * While no table has notifications switched on, a command pays one test of `isOn`.
 */

import { BLOCK, type DataCommand, type DataContext } from "../commands/command.ts";
import { findEvents } from "../commands/event-rules.ts";
import type { KeyEvent } from "../commands/key-events.ts";
import { KeyJournal } from "../commands/key-journal.ts";
import { hasClass } from "../meta/event-classes.ts";
import type { TableId } from "../meta/ids.ts";
import type { Announcer } from "./announcer.ts";

/** Enough of a reply for its kind, and for an integer. */
const REPLY_HEAD_BYTES = 24;
const NOTHING = (): void => {};

export class KeyspaceEvents {
  /** Announces the events of the command that was run last. To be called after its commit, and not if there is none. */
  announceLast = NOTHING;
  /** How many these are. */
  lastCount = 0;
  readonly #node: { readonly announcer: Announcer | undefined };

  constructor(node: { readonly announcer: Announcer | undefined }) {
    this.#node = node;
  }

  get isOn(): boolean {
    return this.#node.announcer?.hasEventClasses === true;
  }

  /** In place of `command.execute(context)`. */
  run(
    table: TableId,
    command: Pick<DataCommand, "name" | "flags" | "keys" | "execute">,
    context: DataContext,
  ): typeof BLOCK | void {
    const classes = this.#node.announcer?.heardClassesOf(table) ?? 0;
    this.announceLast = NOTHING;
    this.lastCount = 0;
    if (classes === 0 || !(command.flags.includes("write") || hasClass(classes, "m"))) return command.execute(context);
    const { argv, reply } = context;
    const mark = reply.mark();
    const journal = new KeyJournal(context.tx);
    if (command.execute({ ...context, tx: journal }) === BLOCK) return BLOCK;
    const head = reply.buf.subarray(mark, Math.min(reply.length, mark + REPLY_HEAD_BYTES));
    const events = findEvents({ command, argv, journal, reply: head }, classes);
    this.lastCount = events.length;
    if (events.length > 0) this.announceLast = () => this.#announce(table, events);
  }

  /** The expirer has removed a key of a slot that is led here. */
  noteExpired(table: TableId, database: number, key: Buffer): void {
    if (!hasClass(this.#node.announcer?.heardClassesOf(table) ?? 0, "x")) return;
    this.#announce(table, [{ event: "expired", database, key: key.toString("latin1") }]);
  }

  #announce(table: TableId, events: readonly KeyEvent[]): void {
    for (const event of events) this.#node.announcer?.announce(table, event);
  }
}
