/**
 * Gives a long script or EXEC exclusive use of its table on this node. This is called a hold.
 * Other calls to the table wait until the hold ends, or get BUSY if a script runs too long.
 *
 * A hold is acquired in two steps, `reserve` and `take`, and other work may run between them.
 * If several calls want the same table, the one that has waited longest gets the reservation.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { TableId } from "../../meta/ids.ts";
import type { HeldTable, ScriptRuns } from "../../shard/transactions/script-runs.ts";
import type { SlotCall } from "../slot-call.ts";
import type { LongScript } from "./long-script.ts";
import { busyText, type RunningScript, type RunningScripts } from "./running-scripts.ts";

/** The polling interval of waiting calls. They poll because the script may have passed the BUSY threshold meanwhile. */
const RECHECK_MS = 100;

export interface Hold {
  readonly call: SlotCall;
  readonly table: HeldTable;
  readonly pace: Pace;
  script: LongScript | undefined;
  /**
   * Set once `script` has run long enough to be reported, after which it can cause BUSY replies.
   * A long EXEC without a script never sets it, so other calls just wait, as in Redis.
   */
  running: RunningScript | undefined;
}

export class TableHolds {
  /** Whether any table is held or reserved. If not, calls skip `check`. */
  isAny = false;
  readonly #clock: Clock;
  readonly #account: TimeAccount;
  readonly #running: RunningScripts;
  readonly #runs: () => ScriptRuns;
  readonly #holds = new Map<TableId, Hold>();
  readonly #reserved = new Map<TableId, SlotCall>();
  /** Numbers the scripts and transactions in the order in which they first waited for a table or asked for it. */
  readonly #tickets = new WeakMap<SlotCall, number>();
  #ticketCount = 0;
  /** The callbacks of the waiting calls. Each lane has at most one. */
  #waiters: (() => void)[] = [];
  #timer: Timer | undefined;

  constructor(
    { clock, account }: { clock: Clock; account: TimeAccount },
    running: RunningScripts,
    runs: () => ScriptRuns,
  ) {
    this.#clock = clock;
    this.#account = account;
    this.#running = running;
    this.#runs = runs;
  }

  get count(): number {
    return this.#holds.size;
  }

  find(table: TableId): Hold | undefined {
    return this.#holds.get(table);
  }

  /**
   * Returns undefined if the call may run, `held` if it must wait, or the BUSY error.
   * A task always passes, because each of its parts is checked separately.
   */
  check(call: SlotCall): string | undefined {
    const hold = this.#holds.get(call.table.id);
    if (hold === undefined) return this.#isBehindReservation(call) ? "held" : undefined;
    if (hold.call === call || call.kind === "task" || call.kind === "watch") return undefined;
    if (call.kind === "batch" || call.command.program !== undefined) this.#giveTicket(call);
    const { running } = hold;
    return running !== undefined && this.#running.isBusy(running) ? busyText(running.kind) : "held";
  }

  /** Calls `again` once, when the result of `check` may have changed for a waiting call. */
  wait(table: TableId, again: () => void): void {
    const hold = this.#holds.get(table);
    this.#waiters.push(again);
    const delayMs = hold === undefined && !this.#reserved.has(table) ? 1 : RECHECK_MS;
    this.#timer ??= this.#clock.after(delayMs, () => this.#wake());
  }

  /**
   * Reserves the call's table. Returns false if the table is held, or reserved by an older call.
   * The reservation lasts until `take` or `unreserve`, or until an older call reserves the table.
   */
  reserve(call: SlotCall): boolean {
    this.#giveTicket(call);
    if (this.#holds.has(call.table.id) || this.#isBehindReservation(call)) return false;
    this.#reserved.set(call.table.id, call);
    this.isAny = true;
    return true;
  }

  hasReserved(call: SlotCall): boolean {
    return this.#reserved.get(call.table.id) === call;
  }

  /**
   * Gives up the call's reservation of its table, so that waiting calls can continue.
   * Does nothing if the call has no reservation.
   */
  unreserve(call: SlotCall): void {
    if (!this.hasReserved(call)) return;
    this.#reserved.delete(call.table.id);
    this.#noteFreed();
  }

  take(call: SlotCall): Hold {
    assert(this.hasReserved(call), "a call takes only a table that it has reserved");
    const table = this.#runs().hold({ table: call.table.id, slot: call.slot }, call.table);
    const pace = new Pace(this.#account, "script", call.table.id);
    const hold = { call, table, pace, script: undefined, running: undefined };
    this.#holds.set(call.table.id, hold);
    this.#reserved.delete(call.table.id);
    return hold;
  }

  /**
   * Registers `running` as the long script of the call that holds the table, in place of the previous one.
   * Pass undefined when the script has ended.
   */
  setRunning(hold: Hold, running: RunningScript | undefined): void {
    if (hold.running !== undefined) this.#running.remove(hold.running.node, hold.running.table);
    if (running !== undefined) this.#running.add(running);
    hold.running = running;
  }

  release(hold: Hold): void {
    this.#holds.delete(hold.call.table.id);
    hold.table.release();
    this.#noteFreed();
  }

  #giveTicket(call: SlotCall): void {
    if (!this.#tickets.has(call)) this.#tickets.set(call, this.#ticketCount++);
  }

  /**
   * Whether an older call has reserved the table for its exclusive use. Age is the number in `#tickets`.
   * A call that has no number yet is never held back, because it may finish without exclusive use.
   */
  #isBehindReservation(call: SlotCall): boolean {
    const first = this.#reserved.get(call.table.id);
    return first !== undefined && (this.#tickets.get(call) ?? 0) > (this.#tickets.get(first) ?? 0);
  }

  #noteFreed(): void {
    this.isAny = this.#holds.size + this.#reserved.size > 0;
    queueMicrotask(() => this.#wake());
  }

  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const again of waiters) again();
  }
}
