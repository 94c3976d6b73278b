/**
 * Builds one value in the target from pieces. It grows under a work key of the same slot and gets its name last, so nobody
 * sees half of it. Where no key can be renamed to it, it grows under its own name, and the work key marks it as unfinished.
 *
 * No piece is ever sent again: after a failure the whole value is begun anew. A failover may drop pieces that were
 * acknowledged, so the length is compared with what the replies add up to, less the fields that may have expired.
 */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import type { Command } from "../../operator/redis/connection.ts";
import type { Server } from "../../operator/redis/server.ts";
import { isAtLeast } from "../../operator/redis/survey.ts";
import type { TargetPlan } from "../import/preflight.ts";
import { type Elements, LENGTH_COMMANDS, type ValueType } from "../import/value-reader.ts";
import { FieldExpiryWriter } from "./field-expiries.ts";
import { workKeyOf } from "./work-keys.ts";

/** What an import that is never resumed leaves behind goes by itself after this time. */
const WORK_KEY_SECONDS = 24 * 60 * 60;

/** The work key of a key in this target, and whether the value grows there. Otherwise it only marks the value as unfinished. */
export function planWorkKey(key: Buffer, plan: TargetPlan): { readonly name: Buffer; readonly canRename: boolean } {
  const { name, isInSlot } = workKeyOf(key, plan.target.distribution?.ranges);
  return { name, canRename: plan.canRename && isInSlot };
}

interface GrowingValue {
  readonly key: Buffer;
  readonly type: ValueType;
  /** Called with the size of each batch of pieces that the target has taken. */
  readonly onSent?: (sizeBytes: number) => void;
  /** Milliseconds since 1970. */
  readonly nowMs: () => number;
}

interface Finish {
  /** Undefined for no expiry. */
  readonly leftMs: number | undefined;
  /** The same expiry as a time since 1970, which is then sent instead. */
  readonly atMs?: number | undefined;
  readonly isReplacing: boolean;
  /** Called before the value may appear under its name. */
  readonly onNaming: () => void;
}

export class PieceWriter {
  /** The key that pieces are written to. */
  readonly into: Buffer;
  readonly #target: Server;
  readonly #plan: TargetPlan;
  readonly #key: Buffer;
  readonly #workKey: Buffer;
  readonly #canRename: boolean;
  readonly #type: ValueType;
  readonly #onSent: GrowingValue["onSent"];
  readonly #expiries: FieldExpiryWriter;
  /** NaN where the replies do not tell. */
  #length = 0;
  #isMade = false;

  constructor(target: Server, plan: TargetPlan, value: GrowingValue) {
    this.#target = target;
    this.#plan = plan;
    this.#key = value.key;
    this.#type = value.type;
    this.#onSent = value.onSent;
    const { name, canRename } = planWorkKey(value.key, plan);
    this.#workKey = name;
    this.#canRename = canRename;
    this.into = canRename ? name : value.key;
    this.#expiries = new FieldExpiryWriter(target, this.into, value.nowMs);
  }

  async begin(): Promise<void> {
    if (!this.#canRename) await this.#target.call(["SET", this.#workKey, "unfinished"]);
    await this.#target.call(["DEL", this.into]);
  }

  async addElements(elements: Elements): Promise<void> {
    const { target } = this.#plan;
    const hasLongHset = target.product === "Pika cluster" || (target.product !== "Pika" && isAtLeast(target, 4));
    // The replicas of a Pika get an empty string for an APPEND that makes the key.
    const string = target.product === "Pika" && !this.#isMade ? "SET" : "APPEND";
    const names = { string, list: "RPUSH", set: "SADD", hash: hasLongHset ? "HSET" : "HMSET", zset: "ZADD" };
    const parts = this.#type === "zset" ? elements.map((_, index) => elements[index ^ 1] as Buffer) : elements;
    await this.add([[names[this.#type as keyof typeof names], this.into, ...parts]]);
    if (elements.expiries !== undefined) await this.#expiries.add(elements);
  }

  async add(commands: readonly Command[]): Promise<void> {
    const sent = commands.map((command) => this.#target.call(command));
    const results = await Promise.allSettled(sent);
    for (const [index, result] of results.entries()) {
      if (result.status === "rejected") throw findCause(results);
      this.#length += growthBy(commands[index] as Command, Number(result.value));
    }
    this.#onSent?.(commands.reduce((sum, command) => sum + sizeOfArguments(command), 0));
    this.#isMade = true;
    if (this.#canRename) await this.#target.call(["EXPIRE", this.into, WORK_KEY_SECONDS]);
  }

  /** Gives the value its expiry and its name. False where the key exists and may not be replaced. */
  async finish(options: Finish): Promise<boolean> {
    const target = this.#target;
    const { leftMs, atMs, isReplacing } = options;
    const prepare = async () => {
      const expiry = leftMs === undefined ? ["PERSIST", this.into] : this.#expiryAfter(leftMs, atMs);
      const [length] = await Promise.all([target.call([LENGTH_COMMANDS[this.#type], this.into]), target.call(expiry)]);
      const missingCount = this.#length - Number(length);
      return Number.isNaN(this.#length) || (missingCount >= 0 && missingCount <= this.#expiries.countExpired());
    };
    if (!(await this.#expiries.areKept()) || !(await prepare())) throw lostPieces();
    options.onNaming();
    if (!this.#canRename) {
      await target.call(["DEL", this.#workKey]);
      return true;
    }
    // The leader may have changed since, so both are sent once more, together with the renaming.
    const rename = [isReplacing ? "RENAME" : "RENAMENX", this.into, this.#key];
    const [isWhole, renamed] = await Promise.all([prepare(), target.call(rename)]);
    if (renamed === 0) await this.discard();
    else if (!isWhole) {
      await target.call(["DEL", this.#key]);
      throw lostPieces();
    }
    return renamed !== 0;
  }

  get isEmpty(): boolean {
    return !this.#isMade;
  }

  /** Whether it is a hash all of whose fields have expired. */
  async hasExpired(): Promise<boolean> {
    const expiredCount = this.#expiries.countExpired();
    const mayBeGone = expiredCount > 0 && expiredCount >= this.#length;
    return mayBeGone && (await this.#target.call(["EXISTS", this.into])) === 0;
  }

  async discard(): Promise<void> {
    await this.#target.call(["DEL", this.into]);
    if (!this.#canRename) await this.#target.call(["DEL", this.#workKey]);
  }

  /** Pika 3 rounds a PEXPIRE down to seconds, which may delete the key, and the replicas of Pika 4.0 always delete it. */
  #expiryAfter(leftMs: number, atMs: number | undefined): Command {
    if (atMs !== undefined) return ["PEXPIREAT", this.into, atMs];
    const isInSeconds = this.#plan.target.product === "Pika";
    return isInSeconds ? ["EXPIRE", this.into, Math.ceil(leftMs / 1000)] : ["PEXPIRE", this.into, leftMs];
  }
}

function lostPieces(): OperatingError {
  return new OperatingError("Changed", "the target has lost pieces of it");
}

/** Commands that follow an interrupted one may be refused for that alone. */
function findCause(results: readonly PromiseSettledResult<unknown>[]): unknown {
  const reasons = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  return reasons.find((reason) => codeOf(reason) !== "Refused") ?? reasons[0];
}

function sizeOfArguments([, , ...parts]: Command): number {
  return parts.reduce<number>((sum, part) => sum + (Buffer.isBuffer(part) ? part.length : 0), 0);
}

function growthBy([name, , ...parts]: Command, reply: number): number {
  if (name === "APPEND" || name === "SET") return (parts[0] as Buffer).length;
  if (name === "RPUSH") return parts.length;
  if (name === "XADD") return 1;
  return String(name).startsWith("X") ? 0 : reply;
}
