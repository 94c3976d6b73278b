/**
 * A script that takes longer than a turn, run in slices while its call holds the table.
 *
 * The engine has no transaction that outlasts a turn. So each slice opens one, repeats what the call has written so far, lets
 * the script go on, and takes everything back. What remains is the script's journal, which the call's last try commits.
 *
 * Invariant: a slice begins in a callback of its own, and ends before any other callback. Only its own promises settle in
 * between, so nothing else meets its open transaction.
 */

import type { Clock } from "../../base/clock.ts";
import { type Protocol, ReplyWriter } from "../../resp/reply.ts";
import type { PreparedScript } from "../../scripts/attendance.ts";
import { Journal } from "../../scripts/journal.ts";
import { refusal } from "../../scripts/limits.ts";
import type { Pacer, ScriptContext } from "../../scripts/script-context.ts";
import type { ScriptRunner } from "../../scripts/script-runner.ts";
import type { TrialRun } from "../../shard/script-runs.ts";
import type { CallOrigin } from "../call-origin.ts";
import { errorReply } from "../refusals.ts";
import { busyText } from "./running-scripts.ts";

const SLICE_MS = 5;
/** A library function such as `cjson.encode` cannot be paused. One that holds the node up for longer ends its script. */
const MAX_UNPAUSED_MS = 1_000;
/** A slice takes twice what its writes so far take. With more, peers would give this node's links up. */
const MAX_REPEAT_MS = 1_500;
const KILLED: unique symbol = Symbol("killed");
const UNKILLABLE =
  "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.";

export interface LongScriptDeps {
  readonly clock: Clock;
  readonly runner: ScriptRunner;
  readonly protocol: Protocol;
  readonly origin: CallOrigin | undefined;
  /** Resolves when the next slice may begin. */
  readonly nextSlice: () => Promise<void>;
  /** Opens a transaction in which all that precedes the script in its call has run. It throws where the script must end. */
  readonly open: () => TrialRun;
  /** Throws once the call has run for longer than `scriptLimitMs`. */
  readonly checkTime: (nowMs: number) => void;
}

export class LongScript implements Pacer {
  readonly #script: PreparedScript;
  readonly #deps: LongScriptDeps;
  readonly #journal = new Journal();
  #context: ScriptContext | undefined;
  #trial: TrialRun | undefined;
  #sliceEndMs = 0;
  #lateSinceMs: number | undefined;
  #isKilled = false;

  constructor(script: PreparedScript, deps: LongScriptDeps) {
    this.#script = script;
    this.#deps = deps;
  }

  /** Runs the script to its end. A killed one has done nothing, and its reply says so. */
  async run(): Promise<Journal> {
    const { runner, protocol, origin, nextSlice } = this.#deps;
    const reply = new ReplyWriter();
    reply.protocol = protocol;
    reply.begin();
    try {
      await nextSlice();
      this.#context = runner.createContext(this.#beginSlice(), this.#script, {
        pacer: this,
        journal: this.#journal,
        origin,
      });
      await runner.runLong(this.#context, this.#script, reply);
      this.#journal.reply = reply.buf.subarray(0, reply.length);
      return this.#journal;
    } catch (thrown) {
      if (thrown !== KILLED) throw thrown;
      const nothing = new Journal();
      nothing.reply = errorReply(`ERR Script killed by user with SCRIPT KILL... script: ${this.#script.name}`);
      return nothing;
    } finally {
      this.#endSlice();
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
    if (nowMs < this.#sliceEndMs) return false;
    this.#deps.checkTime(nowMs);
    return true;
  }

  notePauseIsLate(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#lateSinceMs ??= nowMs;
    if (nowMs - this.#lateSinceMs < MAX_UNPAUSED_MS) return;
    throw refusal(`ERR Script spent more than ${MAX_UNPAUSED_MS} ms on converting one value, and was rolled back`);
  }

  async pause(): Promise<void> {
    this.#lateSinceMs = undefined;
    this.#endSlice();
    await this.#deps.nextSlice();
    (this.#context as ScriptContext).run = this.#beginSlice();
  }

  #beginSlice(): TrialRun {
    if (this.#isKilled) throw KILLED;
    const { clock, open } = this.#deps;
    const fromMs = clock.monotonicMs();
    this.#trial = open();
    this.#journal.repeat(this.#trial);
    const nowMs = clock.monotonicMs();
    if (nowMs - fromMs > MAX_REPEAT_MS) {
      throw refusal(
        `ERR Script's writes take more than ${MAX_REPEAT_MS} ms together, and it was rolled back: let each call write less`,
      );
    }
    // The script gets as long as the repeating took, so all slices together take a small multiple of its own time.
    this.#sliceEndMs = nowMs + Math.max(SLICE_MS, nowMs - fromMs);
    return this.#trial;
  }

  #endSlice(): void {
    this.#trial?.rollback();
    this.#trial = undefined;
  }
}
