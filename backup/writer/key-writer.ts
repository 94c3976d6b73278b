/**
 * Writes one key to the target, by RESTORE or piece by piece, wherever its value comes from. Many keys are written at
 * once, which pipelines their commands. A write may be repeated after any failure. It rejects as a Server's commands do.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { errorReplyOf, type Server, unlessRefused } from "../../operator/redis/server.ts";
import { cutsKeysAtZero, isAtLeast, isPikaBefore4 } from "../../operator/redis/survey.ts";
import type { TargetPlan } from "../import/preflight.ts";
import type { ValueType } from "../import/value-reader.ts";
import { PieceWriter, planWorkKey } from "./piece-writer.ts";

/** `kept`: the target had the key already. `gone`: it has expired or was deleted since it was listed. */
export type CopyOutcome = "copied" | "kept" | "gone";

/** One key through all tries to copy it. */
export interface KeyTask {
  readonly key: Buffer;
  readonly isReplacing: boolean;
  /** An earlier try may have made the key without our hearing of it. */
  mayBeWritten: boolean;
}

/**
 * When a key expires; undefined for never. A time of this process's monotonic clock is sent as the remaining time, so the
 * clocks of the two ends need not agree. A time since 1970 is sent as it is, if the target takes that.
 */
export type Expiry = { readonly monotonicMs: number } | { readonly wallMs: number } | undefined;

export interface PiecewiseValue {
  readonly type: ValueType;
  /** Adds all pieces. A value without any counts as gone. */
  fill(writer: PieceWriter): Promise<void>;
  /** Called after the last piece. */
  readExpiry(): Expiry | Promise<Expiry>;
}

/** Pika 3 keeps an expiry as seconds in 32 bits. */
const PIKA_3_LAST_END_MS = (2 ** 31 - 2) * 1000;

export class KeyWriter {
  /** Of the values that were sent to the target. */
  sentBytes = 0;
  readonly #target: Server;
  readonly #plan: TargetPlan;
  readonly #clock: Clock;
  readonly #takesWallTimes: boolean;

  constructor(target: Server, plan: TargetPlan, clock: Clock) {
    this.#target = target;
    this.#plan = plan;
    this.#clock = clock;
    const { product } = plan.target;
    this.#takesWallTimes =
      product === "Pika cluster" || (["Redis", "Valkey"].includes(product) && isAtLeast(plan.target, 5));
  }

  /** Whether the target has the key, and all of it. */
  async isInTarget(key: Buffer): Promise<boolean> {
    const target = this.#target;
    const isStream = async () =>
      isPikaBefore4(this.#plan.target) && Number(await unlessRefused(target.call(["XLEN", key]))) > 0;
    if ((await target.call(["EXISTS", key])) === 0 && !(await isStream())) return false;
    return !(await this.#isUnfinished(key));
  }

  /** Whether an earlier try has left a part of the value under its own name. */
  async #isUnfinished(key: Buffer): Promise<boolean> {
    if (this.#plan.canRename && this.#plan.target.distribution === undefined) return false;
    const { name, canRename } = planWorkKey(key, this.#plan);
    return !canRename && (await this.#target.call(["EXISTS", name])) !== 0;
  }

  /** Undefined where the target does not take the payload. */
  async restore(task: KeyTask, payload: Buffer, expiry: Expiry): Promise<CopyOutcome | undefined> {
    const leftMs = this.#leftMs(expiry);
    if (leftMs === 0) return "gone";
    const { key, isReplacing, mayBeWritten } = task;
    const atMs = this.#wallMs(expiry);
    const options = [...(isReplacing ? ["REPLACE"] : []), ...(atMs === undefined ? [] : ["ABSTTL"])];
    try {
      await this.#target.call(["RESTORE", key, atMs ?? leftMs ?? 0, payload, ...options]);
    } catch (error) {
      // Redis 2.8 has no code word for it.
      if (/^BUSYKEY|key name is busy/.test(errorReplyOf(error))) {
        if (await this.#isUnfinished(key)) return undefined;
        return mayBeWritten ? "copied" : "kept";
      }
      if (errorReplyOf(error).startsWith("OOM")) return undefined;
      if (codeOf(error) === "Interrupted") task.mayBeWritten = true;
      return toOtherWay(error);
    }
    this.sentBytes += payload.length;
    return "copied";
  }

  async writePieces(task: KeyTask, value: PiecewiseValue): Promise<CopyOutcome> {
    const { key, isReplacing } = task;
    if (cutsKeysAtZero(this.#plan.target) && key.includes(0) && key.at(-1) !== 0) {
      throw new OperatingError("Refused", "this Pika would lose what follows the key's last zero byte");
    }
    const onSent = (sizeBytes: number) => {
      this.sentBytes += sizeBytes;
    };
    const nowMs = () => this.#clock.wallMs();
    const writer = new PieceWriter(this.#target, this.#plan, { key, type: value.type, onSent, nowMs });
    if (!isReplacing && (await this.isInTarget(key))) return task.mayBeWritten ? "copied" : "kept";
    await writer.begin();
    try {
      await value.fill(writer);
      const expiry = await value.readExpiry();
      const leftMs = this.#leftMs(expiry);
      if (leftMs === 0 || writer.isEmpty || (await writer.hasExpired())) {
        await writer.discard();
        return "gone";
      }
      if (leftMs !== undefined) this.#refuseUnkeptExpiry(leftMs, value.type);
      const onNaming = () => {
        task.mayBeWritten = true;
      };
      return (await writer.finish({ leftMs, atMs: this.#wallMs(expiry), isReplacing, onNaming })) ? "copied" : "kept";
    } catch (error) {
      if (codeOf(error) !== "Interrupted") await writer.discard();
      throw error;
    }
  }

  /** Pika would take these, and then lose the expiry or the key. */
  #refuseUnkeptExpiry(leftMs: number, type: ValueType): void {
    const { target } = this.#plan;
    if (target.product === "Pika" && type === "stream") {
      throw new OperatingError("Refused", "a stream of Pika cannot expire");
    }
    if (isPikaBefore4(target) && this.#clock.wallMs() + leftMs > PIKA_3_LAST_END_MS) {
      throw new OperatingError("Refused", "this Pika keeps no expiry that ends after January 2038");
    }
  }

  /** 0 where that time has come, and undefined where it never does. */
  #leftMs(expiry: Expiry): number | undefined {
    if (expiry === undefined) return undefined;
    const clock = this.#clock;
    const leftMs = "wallMs" in expiry ? expiry.wallMs - clock.wallMs() : expiry.monotonicMs - clock.monotonicMs();
    return Math.min(Math.max(0, Math.ceil(leftMs)), Number.MAX_SAFE_INTEGER);
  }

  /** Undefined unless the expiry is sent as a time since 1970. */
  #wallMs(expiry: Expiry): number | undefined {
    if (expiry === undefined || !("wallMs" in expiry) || !this.#takesWallTimes) return undefined;
    return Math.min(expiry.wallMs, Number.MAX_SAFE_INTEGER);
  }
}

/** A value that one way refuses is tried by the next, which says why if it cannot be copied at all. */
export function toOtherWay(error: unknown): undefined {
  if (codeOf(error) === "Refused" || codeOf(error) === "TooLarge") return undefined;
  throw error;
}
