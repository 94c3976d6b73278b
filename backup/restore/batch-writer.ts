/**
 * Writes values to the target in pipelined batches, several at a time. A failover can lose writes that were acknowledged, so
 * each batch is read back after a follower has it, and is sent again if anything is missing. Every write replaces its key.
 */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Command } from "../../operator/redis/connection.ts";
import type { Patience } from "../../operator/redis/patience.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { interrupted, type Lane, type Target } from "../../operator/redis/routed-server.ts";
import type { ClusterNode } from "../../operator/redis/server.ts";
import { quote } from "../writer/progress.ts";

const LANES = 4;
const BATCH_COMMANDS = 1000;
const BATCH_BYTES = 512 * 1024;
/** Less than what a node treats as an expensive command. */
const MSET_ARGUMENTS = 800;
const MSET_BYTES = 40 * 1024;
/** A key that expires within this time is not read back. */
const EXPIRY_MARGIN_MS = 2000;
/** A piece can be refused because a failover lost an earlier one. */
const MAX_REFUSALS = 3;

interface Value {
  readonly key: Buffer;
  /** 0: never. */
  readonly expireAtMs: number;
  /** Of a hash that ends with its last field: when the key is gone. */
  readonly endMs?: number;
}

export interface SmallValue extends Value {
  readonly command: Command;
  readonly sizeBytes: number;
}

export interface LargeValue extends Value {
  /** For messages, if it is not a key. */
  readonly label?: string;
  /** Starts from the beginning at each call. */
  readonly build: () => Pieces;
}

/** Yields the commands that create a value, and returns the checks that it is whole. */
export type Pieces = Generator<Command, readonly Check[]>;

export interface Check {
  readonly command: Command;
  /** @param untilMs whatever expires before this time may be missing. */
  readonly isRight: (reply: Reply, untilMs: number) => boolean;
}

export interface BatchWriterDeps {
  readonly target: Target;
  readonly patience: Patience;
  /** Resolves while this process may write to the target. */
  readonly permit: () => Promise<void>;
}

export function isBatchFull(commandCount: number, sizeBytes: number): boolean {
  return commandCount >= BATCH_COMMANDS || sizeBytes >= BATCH_BYTES;
}

export function expectCount(command: Command, count: number): Check {
  return { command, isRight: (reply) => reply === count };
}

export class BatchWriter {
  readonly #deps: BatchWriterDeps;
  /** The lane that has been busy longest comes first. A failure stays in `done`. */
  readonly #lanes: { readonly lane: Lane; done: Promise<void> }[];

  constructor(deps: BatchWriterDeps) {
    this.#deps = deps;
    this.#lanes = Array.from({ length: LANES }, () => ({ lane: deps.target.openLane(), done: Promise.resolve() }));
  }

  /** Resolves once the batch is in flight. One call at a time. */
  async write(database: number, batch: readonly SmallValue[]): Promise<void> {
    if (batch.length > 0) await this.#begin((lane) => this.#writeBatch(lane, database, batch));
  }

  /** Resolves once the target has the value. @param onSent is told the bytes of each batch. */
  async writeLarge(database: number, value: LargeValue, onSent: (sizeBytes: number) => void): Promise<void> {
    let refusalCount = 0;
    await this.#begin((lane) =>
      this.#writePieces(lane, { database, value, onSent }).catch((error: unknown) => {
        if (codeOf(error) !== "Refused") throw error;
        throw ++refusalCount < MAX_REFUSALS ? interrupted(messageOf(error)) : refusal(error, database, value);
      }),
    );
    await this.settled();
  }

  /** Resolves once the target has all values that were given so far. */
  async settled(): Promise<void> {
    await Promise.all(this.#lanes.map(({ done }) => done));
  }

  async #begin(work: (lane: Lane) => Promise<void>): Promise<void> {
    const { patience } = this.#deps;
    const oldest = this.#lanes[0] as { readonly lane: Lane; done: Promise<void> };
    const { lane } = oldest;
    await oldest.done;
    oldest.done = patience.insist(() => lane.attempt(() => work(lane)));
    oldest.done.catch(() => {});
    this.#lanes.push(...this.#lanes.splice(0, 1));
  }

  async #writeBatch(lane: Lane, database: number, batch: readonly SmallValue[]): Promise<void> {
    const { target, permit } = this.#deps;
    await permit();
    const writeTo = async (node: ClusterNode, values: readonly SmallValue[]) => {
      const untilMs = target.nowMs() + EXPIRY_MARGIN_MS;
      const keys = values.filter((value) => lastsUntil(value, untilMs)).map(({ key }) => key);
      const joined = joinSets(values);
      const writes = joined.map(({ command }) => command);
      const reads = keys.length === 0 ? [] : [["EXISTS", ...keys]];
      const [found = 0] = await lane.replicate(node, { writes, reads }, database).catch((error: unknown) => {
        if (!(error instanceof OperatingError) || error.code !== "Refused") throw error;
        throw refusal(error, database, joined[Number(error.data.index)]?.first ?? (values[0] as SmallValue));
      });
      if (found !== keys.length) throw interrupted("the target has lost keys that it had acknowledged");
    };
    const byLeader = Map.groupBy(batch, ({ key }) => target.leaderOf(key));
    await Promise.all([...byLeader].map(([node, values]) => writeTo(node, values)));
  }

  async #writePieces(
    lane: Lane,
    { database, value, onSent }: { database: number; value: LargeValue; onSent: (sizeBytes: number) => void },
  ): Promise<void> {
    const { target, permit } = this.#deps;
    const { key, expireAtMs } = value;
    const node = target.leaderOf(key);
    const pieces = value.build();
    let next = pieces.next();
    while (!next.done) {
      const writes: Command[] = [];
      let sizeBytes = 0;
      for (; !next.done && !isBatchFull(writes.length, sizeBytes); next = pieces.next()) {
        writes.push(next.value);
        for (const part of next.value) if (typeof part !== "number") sizeBytes += part.length;
      }
      await permit();
      await lane.replicate(node, { writes, reads: [] }, database);
      onSent(sizeBytes);
    }
    const hasExpiry: Check = { command: ["PTTL", key], isRight: (reply) => reply !== -1 };
    const checks = expireAtMs === 0 ? next.value : [...next.value, hasExpiry];
    const writes = expireAtMs === 0 ? [] : [["PEXPIREAT", key, expireAtMs]];
    const due = lastsUntil(value, target.nowMs() + EXPIRY_MARGIN_MS)
      ? checks
      : checks.filter((one) => one === hasExpiry);
    const replies = await lane.replicate(node, { writes, reads: due.map(({ command }) => command) }, database);
    const untilMs = target.nowMs() + EXPIRY_MARGIN_MS;
    if (!due.every(({ isRight }, index) => isRight(replies[index] as Reply, untilMs))) {
      throw interrupted(`the target has lost a part of ${describe(database, value)}`);
    }
  }
}

/** Joins the plain SETs into MSETs, which cost the target about half as much. `first` is for messages. */
function joinSets(values: readonly SmallValue[]): { readonly command: Command; readonly first: SmallValue }[] {
  const joined: { readonly command: Command; readonly first: SmallValue }[] = [];
  let mset: Command[number][] = [];
  let sizeBytes = MSET_BYTES;
  for (const value of values) {
    const [name, key, text, option] = value.command;
    if (name !== "SET" || option !== undefined) {
      joined.push({ command: value.command, first: value });
      continue;
    }
    if (sizeBytes >= MSET_BYTES || mset.length >= MSET_ARGUMENTS) {
      mset = ["MSET"];
      sizeBytes = 0;
      joined.push({ command: mset, first: value });
    }
    mset.push(key as Buffer, text as Buffer);
    sizeBytes += value.sizeBytes;
  }
  return joined;
}

function lastsUntil({ expireAtMs, endMs = expireAtMs }: Value, timeMs: number): boolean {
  return endMs === 0 || endMs > timeMs;
}

function describe(database: number, value: SmallValue | LargeValue): string {
  return ("label" in value && value.label) || `the key ${quote(value.key)} of database ${database}`;
}

function refusal(cause: unknown, database: number, value: SmallValue | LargeValue): OperatingError {
  const message = `cannot restore ${describe(database, value)}: ${messageOf(cause)}`;
  return new OperatingError("KeyRefused", message, { cause });
}
