/**
 * Charges a connection's time on the command thread to its table. When the table has used its share of that time, the
 * connection's commands wait.
 */

import type { Clock } from "../../base/clock.ts";
import { ADMINISTRATOR, NEWCOMERS, type TableShare } from "../../base/time/table-shares.ts";
import { type Backlog, MUST_WAIT } from "../../calls/scheduling/backlog.ts";
import type { TableView } from "../../calls/tables.ts";
import type { ClientSession } from "../state/session.ts";

export class TableTime {
  /** The end of the time slice that the last `begin` granted to this connection, in monotonic ms. */
  endMs = 0;
  /**
   * The table whose time budget was checked by the last `begin`. Undefined if the connection belongs to no table yet, in which
   * case `begin` is repeated after each command.
   */
  table: TableView | undefined;
  readonly #session: ClientSession;
  readonly #backlog: Backlog;
  readonly #clock: Clock;
  readonly #resume: () => void;
  #share: TableShare;
  #fromMs = 0;
  #isQueued = false;

  /** @param resume is called when commands that had to wait may run. */
  constructor(session: ClientSession, deps: { readonly backlog: Backlog; readonly clock: Clock }, resume: () => void) {
    this.#session = session;
    this.#backlog = deps.backlog;
    this.#clock = deps.clock;
    this.#resume = resume;
    this.#share = deps.backlog.shares.of(NEWCOMERS);
  }

  /** Who is charged for this connection's time: a table id, ADMINISTRATOR, or NEWCOMERS if it belongs to no table yet. */
  get shareId(): number {
    return this.#share.id;
  }

  /** Starts timing the connection's commands. Returns whether they may run now. If not, the caller can call `wait`. */
  begin(nowMs: number): boolean {
    this.#fromMs = nowMs;
    this.endMs = this.#backlog.admitSmall(this.#findShare(), nowMs);
    this.table = this.#share.id === NEWCOMERS ? undefined : this.#session.access.table;
    return this.endMs !== MUST_WAIT;
  }

  wait(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#backlog.addSmall(this.#onShare, this.#share);
  }

  /**
   * Called when a command may have switched the connection's table. Charges the time so far to the previous table, if any, and
   * begins again with the new table.
   */
  switchTable(nowMs: number): void {
    this.#backlog.shares.chargeInput(this.table === undefined ? this.#findShare() : this.#share, this.#fromMs, nowMs);
    this.begin(nowMs);
  }

  end(nowMs: number): void {
    this.#backlog.shares.chargeInput(this.#findShare(), this.#fromMs, nowMs);
  }

  /** Charges the time since `fromMs`, which was spent writing to the socket. */
  chargeWrite(fromMs: number): void {
    this.#backlog.shares.chargeIndirect(this.#share, fromMs, this.#clock.monotonicMs());
  }

  /** Schedules `write`, which sends the next part of a long reply, so that other connections can run first. */
  deferWrite(write: () => void): void {
    if (this.#backlog.shares.isContended) {
      this.#backlog.addSmall(write, this.#share);
      return;
    }
    setImmediate(() => {
      const fromMs = this.#clock.monotonicMs();
      write();
      this.chargeWrite(fromMs);
    });
  }

  readonly #onShare = (): void => {
    this.#isQueued = false;
    this.#resume();
  };

  #findShare(): TableShare {
    const { access } = this.#session;
    const id = access.owner?.id ?? (access.isAdmin ? ADMINISTRATOR : NEWCOMERS);
    if (id !== this.#share.id) this.#share = this.#backlog.shares.of(id);
    return this.#share;
  }
}
