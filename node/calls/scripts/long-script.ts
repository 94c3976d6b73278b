/** One script of a call that runs in slices (sliced-call.ts): pauses it, and ends it at its time limit or by SCRIPT KILL. */

import { present } from "../../base/assert.ts";
import { type Clock, cpuMsOf } from "../../base/clock.ts";
import type { TableShares } from "../../base/time/table-shares.ts";
import type { CommandRunner } from "../../commands/table/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { PreparedScript } from "../../scripts/attendance.ts";
import { refusal, SHORT_RUN_MS } from "../../scripts/limits.ts";
import type { Pacer, ScriptContext } from "../../scripts/script-context.ts";
import type { ScriptRunner } from "../../scripts/script-runner.ts";
import type { CallOrigin } from "../call-origin.ts";
import { busyText } from "./running-scripts.ts";

/**
 * The CPU time that a script may spend in one Lua library call that cannot be paused, such as `cjson.encode`.
 * The limit applies only if other tables are waiting, or if the stall is about to cause a failover.
 */
const MAX_UNPAUSED_MS = 1_000;
/**
 * While a Lua library call blocks the thread, no sockets are read, so the node cannot see whether other tables have commands
 * waiting. It assumes that a table has, if that table was active within this time before the blocking began.
 */
const RECENT_MS = 1_000;
/**
 * On a node with peers, a script is aborted once one library call has blocked the thread for this long.
 * After 30 s, the node's slots would fail over (peers/busy-peers.ts).
 */
const RISKY_STALL_MS = 20_000;
/** A script's waits for the disk have a limit of their own, because its table waits too. It is this multiple of its time limit. */
const DISK_LIMIT_FACTOR = 10;
/** How often the other nodes are sent the script's CPU time. */
const REPORT_EVERY_MS = 50;
const KILLED: unique symbol = Symbol("killed");
const UNKILLABLE =
  "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.";

export interface Slices {
  /** When the present slice ends, monotonic ms. */
  readonly endMs: number;
  /**
   * Yields the thread, and resolves when the next time slice begins.
   * Rejects if the call must be aborted, for example because it was cancelled.
   */
  pause(): Promise<void>;
}

export interface LongScriptDeps {
  readonly clock: Clock;
  readonly runner: ScriptRunner;
  readonly origin: CallOrigin | undefined;
  readonly slices: Slices;
  /** When the script first began, monotonic ms. */
  readonly sinceMs: number;
  /** Returns how long the script has waited for the disk since then. */
  readonly diskWaitMs: () => number;
  /** Returns the current value of the setting `script-time-limit`. */
  readonly limitMs: () => number;
  readonly shares: Pick<TableShares, "isWantedBeside">;
  readonly peers: { readonly hasPeers: boolean };
  /** Called periodically with the script's CPU time, once the script has run for `SHORT_RUN_MS`. */
  readonly onLong: (usedMs: number) => void;
}

export class LongScript implements Pacer {
  readonly #script: PreparedScript;
  readonly #deps: LongScriptDeps;
  #context: ScriptContext | undefined;
  /**
   * Set when the script's time slice has ended inside a Lua library call, which cannot be paused.
   * Holds the monotonic time and the CPU time of that moment.
   */
  #late: { readonly sinceMs: number; readonly cpuMs: number } | undefined;
  /**
   * `#usedMs` is the CPU time of the script's earlier slices.
   * `#sliceCpuMs` is the thread's CPU time at the start of the current slice.
   */
  #usedMs = 0;
  #sliceCpuMs: number;
  #reportMs: number;
  #isKilled = false;

  constructor(script: PreparedScript, deps: LongScriptDeps) {
    this.#script = script;
    this.#deps = deps;
    this.#sliceCpuMs = cpuMsOf(deps.clock);
    this.#reportMs = deps.sinceMs + SHORT_RUN_MS;
  }

  /**
   * Runs the script to its end and writes its reply. A killed script has no effects, and replies with an error.
   * @param position the script's index among the commands of its call.
   */
  async run(run: CommandRunner, position: number, reply: ReplyWriter): Promise<void> {
    const { runner, origin } = this.#deps;
    const context = runner.createContext(run, this.#script, { pacer: this, origin });
    this.#context = context;
    try {
      await runner.runLong(context, { ...this.#script, position }, reply);
    } catch (thrown) {
      if (thrown !== KILLED) throw thrown;
      context.dropEffects();
      reply.error(`ERR Script killed by user with SCRIPT KILL... script: ${this.#script.name}`);
    }
  }

  /** Handles SCRIPT KILL or FUNCTION KILL. Returns `OK`, or the error text if the script cannot be killed. */
  kill(kind: PreparedScript["kind"]): string {
    if (this.#context?.hasWritten) return UNKILLABLE;
    if (kind !== this.#script.kind) return busyText(this.#script.kind);
    this.#isKilled = true;
    return "OK";
  }

  wantsPause(): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < this.#deps.slices.endMs) return false;
    this.#checkTime(nowMs);
    return true;
  }

  notePauseIsLate(): void {
    const { clock, shares, peers } = this.#deps;
    const [nowMs, cpuMs] = [clock.monotonicMs(), cpuMsOf(clock)];
    this.#late ??= { sinceMs: nowMs, cpuMs };
    if (cpuMs - this.#late.cpuMs < MAX_UNPAUSED_MS) return;
    const { table } = present(this.#context, "the context of a running script");
    const isWanted = shares.isWantedBeside(table, this.#late.sinceMs - RECENT_MS);
    if (!isWanted && !(peers.hasPeers && nowMs - this.#late.sinceMs >= RISKY_STALL_MS)) return;
    const harm = isWanted ? "other tables waited for the node" : "the node was about to lose its slots";
    throw refusal(
      `ERR Script spent more than ${MAX_UNPAUSED_MS} ms on converting one value, and was rolled back, because ${harm}: use smaller values`,
    );
  }

  async pause(): Promise<void> {
    const { clock, slices, onLong } = this.#deps;
    const nowMs = clock.monotonicMs();
    this.#late = undefined;
    this.#usedMs += cpuMsOf(clock) - this.#sliceCpuMs;
    if (nowMs >= this.#reportMs) {
      this.#reportMs = nowMs + REPORT_EVERY_MS;
      onLong(this.#usedMs);
    }
    await slices.pause();
    this.#sliceCpuMs = cpuMsOf(clock);
    if (this.#isKilled) throw KILLED;
    this.#checkTime(clock.monotonicMs());
  }

  #checkTime(nowMs: number): void {
    const [limitMs, diskWaitMs] = [this.#deps.limitMs(), this.#deps.diskWaitMs()];
    if (nowMs - this.#deps.sinceMs - diskWaitMs >= limitMs)
      throw refusal(`ERR Script ran longer than script-time-limit (${limitMs} ms), and was rolled back`);
    if (diskWaitMs < DISK_LIMIT_FACTOR * limitMs) return;
    throw refusal(
      `ERR Script waited for the disk longer than ${DISK_LIMIT_FACTOR * limitMs} ms (${DISK_LIMIT_FACTOR} times script-time-limit), and was rolled back: declare its keys, or read fewer`,
    );
  }
}
