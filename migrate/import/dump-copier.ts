/**
 * Copies keys with DUMP and RESTORE, in batches. A batch takes three round trips:
 * 1. MEMORY USAGE, so that no large value is dumped.
 * 2. DUMP, and reading the expiry.
 * 3. Writing to the target.
 *
 * Batches overlap, so the source, the target and this process work at the same time.
 *
 * The value and its expiry are not read atomically.
 * If a client writes in between, the copy has the old value with the new expiry.
 * With `--follow`, that is corrected, because the write causes the key to be copied again.
 */

import { RDB_TYPE } from "../../node/base/bytes/rdb-payload.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import type { Command } from "../../operator/redis/command-socket.ts";
import { SMALL_REPLY_BYTES } from "../../operator/redis/link.ts";
import { isDocumentPayload } from "../../operator/redis/writer/documents.ts";
import type { CopyOutcome, KeyTask, KeyWriter } from "../../operator/redis/writer/key-writer.ts";
import type { Expiry } from "../../operator/redis/writer/values.ts";
import { ByteBudget } from "./byte-budget.ts";
import { isDisputedPayload } from "./disputed-entries.ts";
import type { EndClocks } from "./end-clocks.ts";
import { type Ends, MEMORY_SAMPLES, type Plan } from "./preflight.ts";

export interface DumpCopierDeps {
  readonly clocks: EndClocks;
  readonly writer: KeyWriter;
  /** Limits the memory of the values in flight. */
  readonly budget: ByteBudget;
  /** Copies a key that DUMP cannot copy. */
  readonly copyByType: (task: KeyTask) => Promise<CopyOutcome>;
  readonly onStream: ((key: Buffer) => void) | undefined;
  readonly onCopied: ((key: Buffer, sizeBytes: number) => void) | undefined;
}

interface Copy {
  readonly task: KeyTask;
  readonly resolve: (outcome: CopyOutcome | Promise<CopyOutcome>) => void;
  readonly reject: (error: unknown) => void;
  estimateBytes: number;
}

interface Dumped {
  readonly copy: Copy;
  readonly payload: Buffer;
  readonly expiry: Expiry;
}

/**
 * The largest value that is copied with one DUMP and RESTORE. Larger values are copied in pieces, because those commands block
 * the server. Also, a node with the minimum memory accepts no larger payload.
 */
export const WHOLE_BYTES = 4 * 1024 * 1024;
const BATCH_KEYS = 125;
/** The limit on the estimated size of a batch. A larger value gets a batch of its own. */
const BATCH_BYTES = 256 * 1024;
/**
 * Limits the total size of the DUMPs in flight. Redis runs all pipelined DUMPs before it serves another client, so more would
 * stall the source. A value above this limit is dumped alone.
 */
const DUMPING_BYTES = 1024 * 1024;
/** The size limit of a DUMP reply is twice the key's MEMORY USAGE, plus this many bytes. */
const SPARE_BYTES = 64 * 1024;
const SAMPLES = String(MEMORY_SAMPLES);

const { stream1, stream2, stream3, stream4, stream5 } = RDB_TYPE;
const STREAM_TYPES: readonly number[] = [stream1, stream2, stream3, stream4, stream5];

export class DumpCopier {
  readonly #ends: Ends;
  readonly #isFromTable: boolean;
  readonly #isIntoTable: boolean;
  readonly #deps: DumpCopierDeps;
  readonly #dumping = new ByteBudget(DUMPING_BYTES);
  #queued: Copy[] = [];

  constructor(ends: Ends, plan: Plan, deps: DumpCopierDeps) {
    this.#ends = ends;
    this.#isFromTable = plan.source.product === "Pika cluster";
    this.#isIntoTable = plan.target.product === "Pika cluster";
    this.#deps = deps;
  }

  /** Copies one key. Calls in the same event-loop iteration are batched, but each key succeeds or fails separately. */
  copy(task: KeyTask): Promise<CopyOutcome> {
    return new Promise((resolve, reject) => {
      const count = this.#queued.push({ task, resolve, reject, estimateBytes: 0 });
      if (count === BATCH_KEYS) this.#flush();
      else if (count === 1) process.nextTick(() => this.#flush());
    });
  }

  #flush(): void {
    const batch = this.#queued;
    if (batch.length === 0) return;
    this.#queued = [];
    this.#measure(batch).catch((error: unknown) => rejectAll(batch, error));
  }

  async #measure(copies: readonly Copy[]): Promise<void> {
    const commands = copies.map(({ task }) => ["MEMORY", "USAGE", task.key, "SAMPLES", SAMPLES]);
    const estimates = await this.#ends.source.callEach(commands);
    let batch: Copy[] = [];
    let batchBytes = 0;
    for (const [index, copy] of copies.entries()) {
      const estimate = estimates[index];
      if (estimate === null) copy.resolve("gone");
      else if (estimate instanceof OperatingError) this.#failRead(copy, estimate);
      else if (Number(estimate) <= WHOLE_BYTES) {
        copy.estimateBytes = Number(estimate);
        if (batchBytes + copy.estimateBytes > BATCH_BYTES) {
          this.#start(batch, batchBytes);
          batch = [];
          batchBytes = 0;
        }
        batch.push(copy);
        batchBytes += copy.estimateBytes;
      } else this.#copyByType(copy);
    }
    this.#start(batch, batchBytes);
  }

  #start(batch: readonly Copy[], estimateBytes: number): void {
    if (batch.length === 0) return;
    const maxBytes = batch.reduce((sum, copy) => sum + maxBytesOf(copy), 0);
    const dump = () => this.#dumping.within(Math.min(estimateBytes, DUMPING_BYTES), () => this.#dump(batch));
    this.#deps.budget
      .within(maxBytes, async () => await this.#write(await dump()))
      .catch((error: unknown) => rejectAll(batch, error));
  }

  async #dump(batch: readonly Copy[]): Promise<Dumped[]> {
    const expiries = await this.#deps.clocks.read();
    const commands: Command[] = [];
    for (const { task } of batch) commands.push(["DUMP", task.key], [expiries.command, task.key]);
    const limitOf = (index: number) => (index % 2 === 0 ? maxBytesOf(batch[index / 2] as Copy) : SMALL_REPLY_BYTES);
    const replies = await this.#ends.source.callEach(commands, limitOf);
    const dumped: Dumped[] = [];
    for (const [index, copy] of batch.entries()) {
      const payload = replies[2 * index];
      const expiry = replies[2 * index + 1];
      if (expiry instanceof OperatingError) copy.reject(expiry);
      else if (payload instanceof OperatingError) this.#failRead(copy, payload);
      else if (payload === null) copy.resolve("gone");
      else if (!Buffer.isBuffer(payload) || !this.#maySend(payload)) this.#copyByType(copy);
      else dumped.push({ copy, payload, expiry: expiries.toExpiry(expiry ?? null) });
    }
    const { onStream } = this.#deps;
    if (onStream !== undefined) await this.#reportStreams(dumped, onStream);
    return dumped;
  }

  /**
   * Returns whether the target can safely RESTORE this payload.
   * - A value of a core type is safe, unless Redis could misread its listpack (disputed-entries.ts).
   * - A module's value is safe between two tables of Pika cluster, and between two other servers.
   * - A JSON document is also safe from any other server into a table.
   */
  #maySend(payload: Buffer): boolean {
    if (payload[0] !== RDB_TYPE.module) return this.#isIntoTable || !isDisputedPayload(payload);
    return this.#isFromTable === this.#isIntoTable || (this.#isIntoTable && isDocumentPayload(payload));
  }

  /** Calls `onStream` for each stream in the batch. Asks TYPE about unknown RDB types, which a newer source may use for streams. */
  async #reportStreams(batch: readonly Dumped[], onStream: (key: Buffer) => void): Promise<void> {
    const unknown: Buffer[] = [];
    for (const { copy, payload } of batch) {
      const type = payload[0] as number;
      if (type > stream5) unknown.push(copy.task.key);
      else if (STREAM_TYPES.includes(type)) onStream(copy.task.key);
    }
    if (unknown.length === 0) return;
    const names = await this.#ends.source.callEach(unknown.map((key) => ["TYPE", key]));
    for (const [index, key] of unknown.entries()) {
      if (names[index] === "stream" || names[index] instanceof OperatingError) onStream(key);
    }
  }

  async #write(batch: readonly Dumped[]): Promise<void> {
    const { writer } = this.#deps;
    const sent: { readonly copy: Copy; readonly sizeBytes: number }[] = [];
    const commands: Command[] = [];
    for (const { copy, payload, expiry } of batch) {
      const command = writer.prepare(copy.task, payload, expiry);
      if (command === undefined) this.#copyByType(copy);
      else if (command === "gone") copy.resolve("gone");
      else {
        commands.push(command);
        sent.push({ copy, sizeBytes: payload.length });
      }
    }
    const results = await this.#ends.target.callEach(commands);
    for (const [index, { copy, sizeBytes }] of sent.entries()) {
      const outcome = writer.conclude(copy.task, sizeBytes, results[index] ?? null);
      if (outcome instanceof Promise) outcome.then((late) => this.#settle(copy, late, sizeBytes)).catch(copy.reject);
      else this.#settle(copy, outcome, sizeBytes);
    }
  }

  #settle(copy: Copy, outcome: CopyOutcome | undefined, sizeBytes: number): void {
    if (outcome === "copied") this.#deps.onCopied?.(copy.task.key, sizeBytes);
    if (outcome === undefined) this.#copyByType(copy);
    else copy.resolve(outcome);
  }

  #failRead(copy: Copy, error: OperatingError): void {
    if (hasOtherWay(error)) this.#copyByType(copy);
    else copy.reject(error);
  }

  #copyByType(copy: Copy): void {
    copy.resolve(this.#deps.copyByType(copy.task));
  }
}

/**
 * A `catch` handler that turns the errors `Refused` and `TooLarge` into undefined, and rethrows all others.
 * The caller then reads the value with other commands, which report the problem if it persists.
 */
export function toOtherWay(error: unknown): undefined {
  if (hasOtherWay(error)) return undefined;
  throw error;
}

function hasOtherWay(error: unknown): boolean {
  return codeOf(error) === "Refused" || codeOf(error) === "TooLarge";
}

function maxBytesOf({ estimateBytes }: Copy): number {
  return Math.min(2 * estimateBytes + SPARE_BYTES, WHOLE_BYTES);
}

/** Rejects the batch's pending copies. This does not affect copies that have finished or were passed to `copyByType`. */
function rejectAll(batch: readonly Copy[], error: unknown): void {
  for (const { reject } of batch) reject(error);
}
