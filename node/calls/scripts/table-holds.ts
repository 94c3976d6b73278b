/** The tables that a long script or EXEC holds on this node. Other calls to them wait until it ends, or until they are answered BUSY. */

import type { Clock, Timer } from "../../base/clock.ts";
import { Pace } from "../../base/time/pace.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import type { TableId } from "../../meta/ids.ts";
import type { HeldTable, ScriptRuns } from "../../shard/transactions/script-runs.ts";
import type { SlotCall } from "../slot-call.ts";
import type { LongScript } from "./long-script.ts";
import { busyText, type RunningScript, type RunningScripts } from "./running-scripts.ts";

/** Waiting calls look again at least so often, since the threshold may be changed meanwhile. */
const LOOK_AGAIN_MS = 100;

export interface Hold {
  readonly call: SlotCall;
  readonly table: HeldTable;
  readonly pace: Pace;
  script: LongScript | undefined;
  /** That script, once it has run long. As in Redis, only a script makes others BUSY; for an EXEC they wait. */
  running: RunningScript | undefined;
}

export class TableHolds {
  /** The one test that every call pays for. */
  isAny = false;
  readonly #clock: Clock;
  readonly #account: TimeAccount;
  readonly #running: RunningScripts;
  readonly #runs: () => ScriptRuns;
  readonly #holds = new Map<TableId, Hold>();
  /** A lane has at most one here. */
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

  /** Undefined where the call may run; else `held`, or its error. The parts of a task are asked about by themselves. */
  check(call: SlotCall): string | undefined {
    const hold = this.#holds.get(call.table.id);
    if (hold === undefined || hold.call === call || call.kind === "task" || call.kind === "watch") return undefined;
    const { running } = hold;
    return running === undefined || this.#running.msUntilBusy(running) > 0 ? "held" : busyText(running.kind);
  }

  /** Calls `again` once, when a held call may get another answer. */
  wait(table: TableId, again: () => void): void {
    const hold = this.#holds.get(table);
    this.#waiters.push(again);
    const untilBusyMs = hold?.running === undefined ? LOOK_AGAIN_MS : this.#running.msUntilBusy(hold.running);
    const delayMs = hold === undefined ? 0 : Math.min(LOOK_AGAIN_MS, untilBusyMs);
    this.#timer ??= this.#clock.after(Math.max(1, delayMs), () => this.#wake());
  }

  take(call: SlotCall): Hold {
    const table = this.#runs().hold({ table: call.table.id, slot: call.slot }, call.table);
    const pace = new Pace(this.#account, "script", call.table.id);
    const hold = { call, table, pace, script: undefined, running: undefined };
    this.#holds.set(call.table.id, hold);
    this.isAny = true;
    return hold;
  }

  /** Says which script of the hold is running long, if any. */
  setRunning(hold: Hold, running: RunningScript | undefined): void {
    if (hold.running !== undefined) this.#running.remove(hold.running.node, hold.running.table);
    if (running !== undefined) this.#running.add(running);
    hold.running = running;
  }

  release(hold: Hold): void {
    this.#holds.delete(hold.call.table.id);
    hold.table.release();
    this.isAny = this.#holds.size > 0;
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
