/**
 * Writes one large value to the target in pieces.
 * - Normally the pieces go to a work key in the same slot, which is renamed at the end. So no client sees a partial value.
 * - If RENAME cannot be used, the pieces go directly to the final key.
 *   A work key then exists alongside, to mark the value as incomplete.
 *
 * After a failure, the whole value is written again, never just one piece.
 * A failover of the target may lose acknowledged pieces. To detect that, the writer checks the value's length at the end, and
 * runs the checks that were registered with `expect`.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Command } from "../command-socket.ts";
import type { Reply } from "../reply-parser.ts";
import { type Result, repliesOf } from "../routed-server.ts";
import { errorReplyOf } from "../server.ts";
import { isAtLeast } from "../survey.ts";
import { type Channel, call } from "./channel.ts";
import { explainRefusal, FieldExpiryWriter } from "./field-expiries.ts";
import type { FailedWrite } from "./oversized-pieces.ts";
import { type Elements, isCoreType, LENGTH_COMMANDS, type TargetPlan, type ValueType } from "./values.ts";
import { workKeyOf } from "./work-keys.ts";

/**
 * A written key or field that turns out to be missing does not count as lost if it was due to expire within this time.
 * It may simply have expired before the check.
 */
export const EXPIRY_MARGIN_MS = 2000;
/** The TTL of a work key. It ensures that the key disappears if an import or restore is interrupted and never resumed. */
const WORK_KEY_SECONDS = 24 * 60 * 60;
const BATCH_COMMANDS = 1000;
const BATCH_BYTES = 512 * 1024;
/**
 * The maximum number of arguments in a batch. Each argument is an object in memory, so BATCH_BYTES alone does not bound the
 * memory of many tiny elements.
 */
const BATCH_ARGUMENTS = 32 * 1024;

interface Placement {
  /** The key that the pieces are written to. */
  readonly into: Buffer;
  /** A key whose existence marks the value as incomplete. Set only if the pieces are written directly to the final key. */
  readonly marker?: Buffer;
}

interface GrowingValue {
  readonly key: Buffer;
  readonly type: ValueType;
  readonly onSent: (sizeBytes: number) => void;
  readonly onFailure: (write: FailedWrite) => void;
  /** The target's time, in ms since 1970. */
  readonly nowMs: () => number;
}

interface Check {
  readonly command: Command;
  /** Whether the reply to `command` passes the check. Data that expires before `untilMs` is allowed to be missing. */
  readonly isRight: (reply: Reply, untilMs: number) => boolean;
}

interface Finish {
  /** The time to live; undefined for no expiry. */
  readonly leftMs: number | undefined;
  /** The absolute expiry in ms since 1970. If set, it is sent to the target instead of the TTL in `leftMs`. */
  readonly atMs: number | undefined;
  readonly isReplacing: boolean;
  /**
   * Called once the value has been verified, just before it is published.
   * Publishing renames the work key, or deletes the marker that says that the value is incomplete.
   */
  readonly onNaming: () => void;
}

export function placeValue(key: Buffer, plan: TargetPlan): Placement {
  if (plan.workKey !== undefined) return { into: plan.workKey };
  if (plan.isClosed) return { into: key };
  const { name, isInSlot } = workKeyOf(key, plan.target.distribution?.ranges);
  return plan.canRename && isInSlot ? { into: name } : { into: key, marker: name };
}

export function isBatchFull(commandCount: number, sizeBytes: number): boolean {
  return commandCount >= BATCH_COMMANDS || sizeBytes >= BATCH_BYTES;
}

export function lostPieces(): OperatingError {
  return new OperatingError("Changed", "the target has lost pieces of it");
}

export class PieceWriter {
  /** The key that pieces must be written to. */
  readonly into: Buffer;
  readonly plan: TargetPlan;
  /**
   * The length that the finished value must have in the target. The caller can set it if it knows the length.
   * If it is undefined, the writer computes the length from the commands that it sent and their replies.
   */
  expectedLength: number | undefined;
  readonly #channel: Channel;
  readonly #value: GrowingValue;
  readonly #marker: Buffer | undefined;
  readonly #expiries: FieldExpiryWriter;
  readonly #checks: Check[] = [];
  #batch: { readonly commands: Command[]; sizeBytes: number; argumentCount: number };
  /**
   * The length of the value written so far, as LLEN, HLEN and the like would report it.
   * NaN if it cannot be computed from the commands and their replies.
   */
  #length = 0;
  #isEmpty = true;
  #batchCount = 0;

  constructor(channel: Channel, plan: TargetPlan, value: GrowingValue) {
    const { into, marker } = placeValue(value.key, plan);
    this.into = into;
    this.plan = plan;
    this.#channel = channel;
    this.#value = value;
    if (!isCoreType(value.type)) this.expectedLength = 1;
    this.#marker = marker;
    this.#expiries = new FieldExpiryWriter(into, value.nowMs);
    this.#batch = { commands: [["DEL", into]], sizeBytes: 0, argumentCount: 0 };
  }

  async begin(): Promise<void> {
    if (this.#marker) await call(this.#channel, ["SET", this.#marker, "unfinished"]);
  }

  /** Checks that the target accepts a small write, and rejects otherwise. Must be called before the first piece. */
  async probe(): Promise<void> {
    await call(this.#channel, ["SETEX", this.into, WORK_KEY_SECONDS, ""]);
  }

  async addElements(elements: Elements): Promise<void> {
    const { target } = this.plan;
    const { type } = this.#value;
    if (type === "document") return void (await this.add(["JSON.SET", this.into, "$", ...elements]));
    const hasLongHset = target.product === "Pika cluster" || (target.product !== "Pika" && isAtLeast(target, 4));
    // Write the first piece of a string with SET if the target is the original Pika server.
    // If APPEND creates a key there, the replicas get an empty string.
    const string = target.product === "Pika" && this.#isEmpty ? "SET" : "APPEND";
    const names = { string, list: "RPUSH", set: "SADD", hash: hasLongHset ? "HSET" : "HMSET", zset: "ZADD" };
    const parts = type === "zset" ? elements.map((_, index) => elements[index ^ 1] as Buffer) : elements;
    await this.add([names[type as keyof typeof names], this.into, ...parts]);
    if (elements.expiries) for (const command of this.#expiries.commandsFor(elements)) await this.add(command);
  }

  /**
   * Queues a command. If the batch is then full, sends it and returns a promise, which the caller must await.
   * The caller must not modify `command` afterwards.
   */
  add(command: Command): Promise<unknown> | undefined {
    const batch = this.#batch;
    this.#isEmpty = false;
    batch.commands.push(command);
    batch.argumentCount += command.length;
    batch.sizeBytes += this.#sizeOf(command);
    const isFull = isBatchFull(batch.commands.length, batch.sizeBytes) || batch.argumentCount >= BATCH_ARGUMENTS;
    return isFull ? this.flush() : undefined;
  }

  /** Adds a check that the finished value must pass. */
  expect(command: Command, isRight: Check["isRight"]): void {
    this.#checks.push({ command, isRight });
  }

  /** Sends the queued commands, and returns the replies to `reads`, which run after them. */
  async flush(reads: readonly Command[] = []): Promise<Reply[]> {
    const { commands, sizeBytes } = this.#batch;
    if (commands.length + reads.length === 0) return [];
    this.#batch = { commands: [], sizeBytes: 0, argumentCount: 0 };
    // The first batch starts with a DEL and the piece that creates the work key.
    // Insert EXPIRE right after those two, so that an interrupted batch does not leave a work key without a TTL.
    if (this.#hasWorkKey) commands.splice(2, 0, ["EXPIRE", this.into, WORK_KEY_SECONDS]);
    const batch = this.#batchCount++;
    const fail = (error: unknown): never => {
      this.#value.onFailure({ batch, sizeBytes: Math.max(...commands.map((one) => this.#sizeOf(one))), error });
      throw error;
    };
    const results = await this.#channel.send(this.into, commands, reads).catch(fail);
    const refused = results.findIndex((result) => result instanceof OperatingError);
    if (refused >= 0) fail(this.#explain(commands[refused], results[refused]));
    for (const [index, command] of commands.entries()) this.#length += growthBy(command, results[index] as Reply);
    this.#value.onSent(sizeBytes);
    return results.slice(commands.length) as Reply[];
  }

  /** Whether nothing is left to copy: either no piece was added, or the value is a hash whose fields have all expired. */
  async isGone(): Promise<boolean> {
    const expiredCount = this.#expiries.countExpired();
    const mayBeGone = expiredCount > 0 && expiredCount >= this.#length;
    return this.#isEmpty || (mayBeGone && (await call(this.#channel, ["EXISTS", this.into])) === 0);
  }

  /**
   * Completes the value after its last `flush`: verifies it, sets its expiry, and renames the work key to the final key.
   * Returns false if the final key already exists and `isReplacing` is false.
   */
  async finish({ leftMs, atMs, isReplacing, onNaming }: Finish): Promise<boolean> {
    const { into } = this;
    const { key, type } = this.#value;
    const send = async (writes: Command[], reads?: Command[]) =>
      repliesOf(await this.#channel.send(into, writes, reads));
    const checks = this.#listChecks();
    // Read the length before setting the expiry, because a short expiry may delete the key at once.
    const ending = [this.#toLengthCommand(), this.#toExpiryCommand(leftMs, atMs)];
    const reads = leftMs === undefined ? [] : [["PTTL", into]];
    const replies = await send([...checks.map(({ command }) => command), ...ending], reads);
    if (!this.#passes(checks, replies) || replies[checks.length + 2] === -1) throw lostPieces();
    onNaming();
    if (this.#marker) await call(this.#channel, ["DEL", this.#marker]);
    if (!this.#hasWorkKey) return true;
    // The target may have failed over since the checks above, and lost pieces or the expiry.
    // So check the length and set the expiry once more, in the same pipeline as the rename.
    // For a Bloom filter, which has no length, repeat all checks.
    const lastChecks = type === "filter" ? checks : [];
    const renaming = [isReplacing ? "RENAME" : "RENAMENX", into, key];
    const lastReplies = await send([...lastChecks.map(({ command }) => command), ...ending, renaming]);
    const renamed = lastReplies.at(-1);
    if (renamed === 0) await this.discard();
    else if (!this.#passes(lastChecks, lastReplies)) {
      await call(this.#channel, ["DEL", key]);
      throw lostPieces();
    }
    return renamed !== 0;
  }

  /**
   * Checks that the target has all pieces of the value, and throws if some were lost. Flush the pieces first.
   * This method neither sets the expiry nor renames the work key. The caller does both.
   */
  async verify(send: (reads: readonly Command[]) => Promise<Result[]>): Promise<void> {
    const checks = this.#listChecks();
    const reads = [...checks.map(({ command }) => command), this.#toLengthCommand()];
    if (!this.#passes(checks, repliesOf(await send(reads)))) throw lostPieces();
  }

  async discard(): Promise<void> {
    await call(this.#channel, ["DEL", this.into]);
    if (this.#marker) await call(this.#channel, ["DEL", this.#marker]);
  }

  get #hasWorkKey(): boolean {
    return this.into !== this.#value.key;
  }

  /**
   * Returns the command that reads the value's length, such as HLEN.
   * JSON documents and Bloom filters use EXISTS instead, so their expected length is 1.
   */
  #toLengthCommand(): Command {
    const { type } = this.#value;
    return [isCoreType(type) ? LENGTH_COMMANDS[type] : "EXISTS", this.into];
  }

  #listChecks(): Check[] {
    return [...this.#checks, ...this.#expiries.listChecks()];
  }

  /** Whether the value passes all checks. @param replies one reply for each check, followed by the value's length. */
  #passes(checks: readonly Check[], replies: readonly Reply[]): boolean {
    const untilMs = this.#value.nowMs() + EXPIRY_MARGIN_MS;
    const isRight = (check: Check, index: number) => check.isRight(replies[index] as Reply, untilMs);
    return this.#isWhole(replies[checks.length]) && checks.every(isRight);
  }

  #explain(command: Command | undefined, refusal: unknown): unknown {
    const isUnknown = errorReplyOf(refusal).startsWith("ERR unknown command");
    if (isUnknown && command?.[0] === "JSON.SET") {
      return new OperatingError("Refused", "it is a JSON document, and the target has no JSON.SET");
    }
    return explainRefusal(command, refusal);
  }

  /** Returns how many bytes of the value's data a command carries. */
  #sizeOf(command: Command): number {
    let sizeBytes = 0;
    for (const part of command) if (typeof part === "object" && part !== this.into) sizeBytes += part.length;
    return sizeBytes;
  }

  #isWhole(length: Reply | undefined): boolean {
    const expected = this.expectedLength ?? this.#length;
    const missingCount = expected - Number(length);
    return Number.isNaN(expected) || (missingCount >= 0 && missingCount <= this.#expiries.countExpired());
  }

  /**
   * Returns the command that sets the key's expiry.
   * For the original Pika server it uses EXPIRE, because PEXPIRE can delete the key there:
   * - Pika 3 rounds the time down to whole seconds, possibly to 0.
   * - Replicas of Pika 4.0 delete the key on every PEXPIRE.
   */
  #toExpiryCommand(leftMs: number | undefined, atMs: number | undefined): Command {
    if (leftMs === undefined) return ["PERSIST", this.into];
    if (atMs !== undefined) return ["PEXPIREAT", this.into, atMs];
    const isInSeconds = this.plan.target.product === "Pika";
    return isInSeconds ? ["EXPIRE", this.into, Math.ceil(leftMs / 1000)] : ["PEXPIRE", this.into, leftMs];
  }
}

/** Returns how much a write command added to the value's length, or NaN if that is unknown. */
function growthBy(command: Command, reply: Reply): number {
  const [name] = command;
  if (name === "APPEND" || name === "SET") return (command[2] as Buffer).length;
  if (name === "RPUSH") return command.length - 2;
  if (name === "SADD" || name === "HSET" || name === "ZADD") return Number(reply);
  return name === "DEL" || name === "EXPIRE" || name === "HPEXPIREAT" ? 0 : Number.NaN;
}
