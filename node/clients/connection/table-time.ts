/** One connection's use of its table's share of the thread: whom it charges, and when its commands have to wait. */

import type { Clock } from "../../base/clock.ts";
import { ADMINISTRATOR, NEWCOMERS, type TableShare } from "../../base/time/table-shares.ts";
import { type Backlog, MUST_WAIT } from "../../calls/scheduling/backlog.ts";
import type { TableView } from "../../calls/tables.ts";
import type { ClientSession } from "../state/session.ts";

export class TableTime {
  /** Until when the commands that were admitted last may run, monotonic ms. */
  endMs = 0;
  /** The table that they were admitted for. A newcomer has none, and is admitted again after each command. */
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

  /** Whom it charges. */
  get shareId(): number {
    return this.#share.id;
  }

  /** Starts to time its commands, and returns whether they may run now. If not, it can `wait`. */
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

  /** A command may have changed its table. The former one, if any, pays up to here, and the new one admits what follows. */
  switchTable(nowMs: number): void {
    this.#backlog.shares.chargeInput(this.table === undefined ? this.#findShare() : this.#share, this.#fromMs, nowMs);
    this.begin(nowMs);
  }

  end(nowMs: number): void {
    this.#backlog.shares.chargeInput(this.#findShare(), this.#fromMs, nowMs);
  }

  /** It has written to its socket since `fromMs`. */
  chargeWrite(fromMs: number): void {
    this.#backlog.shares.chargeIndirect(this.#share, fromMs, this.#clock.monotonicMs());
  }

  /** Lets others run before the next part of a long reply is written. */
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
