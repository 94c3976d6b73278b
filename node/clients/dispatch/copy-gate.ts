/**
 * Runs PKRESTORE COPY, by which a restore loads a copy of a whole slot into the slot's leader.
 * The step `seed` is handled elsewhere.
 *
 * Invariants
 * 1. Beginning a copy requires the restore token, and the managers' confirmation that the table's `spec.restore` requests the
 *    restore. These checks are needed because a copy contains raw pages, which no command has validated.
 * 2. A table has at most one open copy on this node. The copy ends when its connection closes, when a step fails, or when the
 *    next copy begins.
 * 3. The steps of one copy never run concurrently.
 */

import { OperatingError } from "../../base/errors.ts";
import type { TableView } from "../../calls/tables.ts";
import type { CopyRequest, RestoredCopy, RestoredSlots } from "../../shard/standby/restored-copy.ts";
import type { SessionCopies } from "../commands/restore-port.ts";
import type { ClientSession } from "../state/session.ts";

export interface CopyGateDeps {
  readonly slots: RestoredSlots;
  /** Asks the managers whether the table's `spec.restore` requests the restore. @throws if no manager answers. */
  readonly isDeclared: (table: TableView) => Promise<boolean>;
}

interface OpenCopy {
  readonly session: ClientSession;
  readonly copy: RestoredCopy;
  readonly ended: AbortController;
  /** Resolves when the latest call on the copy has finished. It never rejects. */
  lastCall: Promise<unknown>;
}

export class CopyGate {
  readonly #deps: CopyGateDeps;
  readonly #open = new Map<TableView, OpenCopy>();

  constructor(deps: CopyGateDeps) {
    this.#deps = deps;
  }

  viewOf(session: ClientSession): SessionCopies {
    const { table } = session.access;
    return {
      begin: (request) => this.#begin(session, request),
      write: (chunk) => this.#use(session, ({ copy }) => copy.write(chunk)),
      apply: () => this.#use(session, (open) => open.copy.apply(open.ended.signal).then(() => this.#end(table, open))),
      confirm: (place, timeoutMs) => this.#deps.slots.confirm(table.id, place, timeoutMs),
    };
  }

  async #begin(session: ClientSession, request: CopyRequest): Promise<number> {
    const { leaving, access } = session;
    const { table } = access;
    if (!(await this.#deps.isDeclared(table))) {
      throw new OperatingError("OutOfStep", "the table was not created with spec.restore");
    }
    const { copy, term } = await this.#deps.slots.open(table.id, request);
    const open: OpenCopy = { session, copy, ended: new AbortController(), lastCall: Promise.resolve() };
    const earlier = this.#open.get(table);
    if (earlier !== undefined) this.#end(table, earlier);
    this.#open.set(table, open);
    if (leaving.aborted) this.#end(table, open);
    leaving.addEventListener("abort", () => this.#end(table, open), { signal: open.ended.signal });
    return term;
  }

  async #use(session: ClientSession, call: (open: OpenCopy) => Promise<void>): Promise<void> {
    const { table } = session.access;
    const open = this.#open.get(table);
    if (open?.session !== session) throw new OperatingError("NotLeading", "this connection has no open copy");
    const result = call(open);
    open.lastCall = result.catch(() => this.#end(table, open));
    await result;
  }

  #end(table: TableView, open: OpenCopy): void {
    if (this.#open.get(table) !== open) return;
    this.#open.delete(table);
    open.ended.abort();
    void open.lastCall.then(() => open.copy.abort());
  }
}
