/** One script of a call that runs in slices (sliced-call.ts): pauses it, and ends it at its time limit or by SCRIPT KILL. */

import type { Clock } from "../../base/clock.ts";
import type { CommandRunner } from "../../commands/table/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { PreparedScript } from "../../scripts/attendance.ts";
import { refusal, SHORT_RUN_MS } from "../../scripts/limits.ts";
import type { Pacer, ScriptContext } from "../../scripts/script-context.ts";
import type { ScriptRunner } from "../../scripts/script-runner.ts";
import type { CallOrigin } from "../call-origin.ts";
import { busyText } from "./running-scripts.ts";

/** A library function such as `cjson.encode` cannot be paused. One that holds the node up for longer ends its script. */
const MAX_UNPAUSED_MS = 1_000;
const KILLED: unique symbol = Symbol("killed");
const UNKILLABLE =
  "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.";

export interface Slices {
  /** When the present slice ends, monotonic ms. */
  readonly endMs: number;
  /** Resolves when the next slice begins. Rejects where the call cannot go on. */
  pause(): Promise<void>;
}

export interface LongScriptDeps {
  readonly clock: Clock;
  readonly runner: ScriptRunner;
  readonly origin: CallOrigin | undefined;
  readonly slices: Slices;
  /** When the script first began, monotonic ms. */
  readonly sinceMs: number;
  /** `script-time-limit`. */
  readonly limitMs: () => number;
  /** Called once, when it has run for longer than a short script does. */
  readonly onLong: () => void;
}

export class LongScript implements Pacer {
  readonly #script: PreparedScript;
  readonly #deps: LongScriptDeps;
  #context: ScriptContext | undefined;
  #lateSinceMs: number | undefined;
  #isLong = false;
  #isKilled = false;

  constructor(script: PreparedScript, deps: LongScriptDeps) {
    this.#script = script;
    this.#deps = deps;
  }

  /**
   * Runs the script to its end and writes its reply. A killed one has done nothing, and its reply says so.
   * @param position its place among the commands of its call.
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

  /** SCRIPT KILL or FUNCTION KILL: gives `OK` or the error. */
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
    const nowMs = this.#deps.clock.monotonicMs();
    this.#lateSinceMs ??= nowMs;
    if (nowMs - this.#lateSinceMs < MAX_UNPAUSED_MS) return;
    throw refusal(`ERR Script spent more than ${MAX_UNPAUSED_MS} ms on converting one value, and was rolled back`);
  }

  async pause(): Promise<void> {
    const { clock, slices, sinceMs, onLong } = this.#deps;
    this.#lateSinceMs = undefined;
    if (!this.#isLong && clock.monotonicMs() - sinceMs >= SHORT_RUN_MS) {
      this.#isLong = true;
      onLong();
    }
    await slices.pause();
    if (this.#isKilled) throw KILLED;
    this.#checkTime(clock.monotonicMs());
  }

  #checkTime(nowMs: number): void {
    const limitMs = this.#deps.limitMs();
    if (nowMs - this.#deps.sinceMs < limitMs) return;
    throw refusal(`ERR Script ran longer than script-time-limit (${limitMs} ms), and was rolled back`);
  }
}
