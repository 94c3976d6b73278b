/**
 * Lets identical slow reads from closed connections share one execution. A client that times out typically reconnects and repeats
 * its read. Executing every copy would keep the node busy long after those clients have gone. The reads cannot simply be dropped,
 * because a closed connection looks the same as a half-closed one whose client still waits for the reply.
 *
 * Identical reads form a group. Only the newest one, the runner, executes. The others are stopped, and get the runner's reply.
 *
 * Invariants
 * 1. No reply is stale: a stopped read gets the reply of an execution that began after the read did.
 * 2. A read on an open connection is never stopped, but it may be the runner for others.
 * 3. Endless repeats cannot starve a group. After MAX_SHARED_WAIT_MS its runner is no longer replaced, and newer reads form a
 *    second group. There is never a third, so closed connections cause at most two concurrent executions of the same read.
 */

import { assert } from "../base/assert.ts";
import { type Clock, nextTurn } from "../base/clock.ts";
import { sizeOfPieces } from "../wire/pieces.ts";
import type { Reply } from "./replies/replies.ts";
import { isBlocking, LARGE_BYTES, nameOfArguments, type SlotCall } from "./slot-call.ts";

export const MAX_SHARED_WAIT_MS = 10_000;

export interface SharedRead {
  readonly call: SlotCall;
  readonly outputLimitBytes: number;
  /** The number that `nextNumber` gave the read when its execution began. A newer read has a higher number. */
  readonly readNumber: number;
  /** Whether the read's client has closed its sending side, and this read is the connection's only unfinished call. */
  readonly isAbandoned: boolean;
  /** Stops executing the read. The read keeps its place in its lane. */
  stop(): StoppedRead;
}

export interface StoppedRead {
  /**
   * Answers the stopped read with the reply of the identical read that ran in its place.
   * Does nothing if the connection has closed.
   */
  answer(reply: Reply): void;
  /** Executes the stopped read again. Returns the new execution, or undefined if the read's connection is gone. */
  restart(): SharedRead | undefined;
}

interface Group {
  readonly name: string;
  readonly sinceMs: number;
  /** The identical reads that were stopped, and will get the reply of `runner`. Each connection has at most one. */
  readonly stopped: StoppedRead[];
  runner: SharedRead;
}

/** Whether the call is a read whose work may grow with the data, and whose reply depends only on its arguments and the data. */
export function isShareable(call: SlotCall): boolean {
  if (call.isWrite || (call.kind !== "command" && call.kind !== "task")) return false;
  const command = call.kind === "task" ? call.dataCommand : call.command;
  return command?.isQuick === false && !command.isRandom && !isBlocking(call) && call.weightBytes <= LARGE_BYTES;
}

export class AbandonedReads {
  readonly #clock: Clock;
  /**
   * Groups of identical reads that share one execution, keyed by `nameOf`.
   * In these groups, a newer identical read may still become the `runner`, the read that executes on behalf of all.
   */
  readonly #joinable = new Map<string, Group>();
  /**
   * Groups of identical reads that have already waited `MAX_SHARED_WAIT_MS`, keyed by `nameOf`.
   * Their current execution is allowed to finish, and is no longer replaced by a newer read.
   */
  readonly #finishing = new Map<string, Group>();
  readonly #byRunner = new Map<SharedRead, Group>();
  #lastNumber = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  nextNumber(): number {
    return ++this.#lastNumber;
  }

  /**
   * Adds the read to the group of identical reads, if it can share an execution with them.
   * Call this when the read begins, and again if its client closes its sending side.
   */
  note(read: SharedRead): void {
    if ((this.#joinable.size === 0 && !read.isAbandoned) || this.#byRunner.has(read)) return;
    const name = nameOf(read);
    this.#finishIfOverdue(name);
    const group = this.#joinable.get(name);
    const newer = [this.#finishing.get(name), group].find((one) => one && one.runner.readNumber > read.readNumber);
    if (newer !== undefined) {
      if (read.isAbandoned) newer.stopped.push(read.stop());
    } else if (group !== undefined) {
      const former = group.runner;
      if (!former.isAbandoned && !read.isAbandoned) return;
      this.#setRunner(group, read);
      if (former.isAbandoned) group.stopped.push(former.stop());
    } else if (read.isAbandoned) {
      const created: Group = { name, sinceMs: this.#clock.monotonicMs(), stopped: [], runner: read };
      this.#joinable.set(name, created);
      this.#byRunner.set(read, created);
    }
  }

  /**
   * Called with a read's reply. If the read was executing on behalf of identical reads, they all get that reply.
   * An empty reply means that it was cancelled. One of the other reads is then restarted, and executes for the rest.
   */
  onReply(read: SharedRead, reply: Reply): void {
    const group = this.#byRunner.get(read);
    if (group === undefined) return;
    while (reply.length === 0 && group.stopped.length > 0) {
      const next = group.stopped.pop()?.restart();
      if (next === undefined) continue;
      this.#setRunner(group, next);
      return;
    }
    this.#byRunner.delete(read);
    (this.#joinable.get(group.name) === group ? this.#joinable : this.#finishing).delete(group.name);
    void deliver(group.stopped, reply);
  }

  isRunner(read: SharedRead): boolean {
    return this.#byRunner.has(read);
  }

  #finishIfOverdue(name: string): void {
    const group = this.#joinable.get(name);
    if (group === undefined || this.#finishing.has(name)) return;
    if (this.#clock.monotonicMs() - group.sinceMs < MAX_SHARED_WAIT_MS) return;
    this.#joinable.delete(name);
    this.#finishing.set(name, group);
  }

  #setRunner(group: Group, read: SharedRead): void {
    assert(read.readNumber > group.runner.readNumber, "a shared read is replaced only by a newer one");
    this.#byRunner.delete(group.runner);
    this.#byRunner.set(read, group);
    group.runner = read;
  }
}

/**
 * Sends the shared reply to each stopped read. A large reply goes to only a few reads per turn.
 * Each delivery counts towards the memory of client buffers, until the node notices that the socket is closed.
 */
async function deliver(reads: readonly StoppedRead[], reply: Reply): Promise<void> {
  const countPerTurn = Math.ceil(LARGE_BYTES / Math.max(1, sizeOfPieces(reply)));
  for (const [i, read] of reads.entries()) {
    if (i % countPerTurn === 0) await nextTurn();
    read.answer(reply);
  }
}

function nameOf({ call, outputLimitBytes }: SharedRead): string {
  assert(call.kind === "command" || call.kind === "task", "a shared read has arguments");
  return `${call.protocol} ${outputLimitBytes} ${nameOfArguments(call)}`;
}
