/**
 * Turns one connection's WATCH and EXEC commands into calls. Every WATCH and the following EXEC are routed by the slot of the
 * first watched key. Each method either writes its reply or returns a promise of the reply.
 */

import { present } from "../base/assert.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { isErrorReply, isNilReply } from "../resp/reply-scan.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { BatchStep } from "../shard/executor.ts";
import type { Lane } from "./lane.ts";
import { errorReply } from "./replies/refusals.ts";
import { render } from "./replies/replies.ts";
import { batchCall, type CallTarget, type SlotCall, type WatchCall, watchCall } from "./slot-call.ts";
import { Watch } from "./watch.ts";
import { watchedBytesOf } from "./watch-limit.ts";

/**
 * If a peer leads the slot, each further WATCH command creates an extra watch there (`#added`).
 * A connection may have one extra watch per this many watched keys. Beyond that, all its watches are merged into one.
 */
const KEYS_PER_ADDED = 16;

export class ExecCalls {
  /** The slot of the first watched key; -1 while there are none. */
  watchedSlot = -1;
  readonly #lane: Lane;
  #watch: Watch | undefined;
  /**
   * The watches of later WATCH commands, until they are merged into `#watch`.
   * They are needed because keys cannot be added to a watch at a peer.
   */
  readonly #added: Watch[] = [];
  #keys: DatabaseKey[] = [];
  #watchedBytes = 0;
  /** The table whose watch limit is charged with `#watchedBytes`. */
  #table: TableId | undefined;

  constructor(lane: Lane) {
    this.#lane = lane;
  }

  get watchedKeys(): readonly Buffer[] {
    return this.#keys.map(({ key }) => key);
  }

  /** Whether the next EXEC depends on a WATCH, even on one that has failed. */
  get hasWatch(): boolean {
    return this.#watch !== undefined;
  }

  /** Runs a WATCH. If it fails, the next EXEC replies nil, because the client may have pipelined that EXEC already. */
  watch(target: CallTarget, keys: readonly DatabaseKey[], reply: ReplyWriter): Promise<Buffer> | undefined {
    this.#watch ??= new Watch(this.#lane.world.routes, target);
    const watch = this.#watch;
    const refusal = this.#reserve(target.table.id, watchedBytesOf(keys));
    if (refusal !== undefined) {
      watch.end();
      reply.error(refusal);
      return undefined;
    }
    const slotBefore = this.watchedSlot;
    this.watchedSlot = target.slot;
    for (const key of keys) this.#keys.push(key);
    return this.#extend(watchCall(target, keys, watch), reply)?.then((bytes) => {
      if (isErrorReply(bytes)) {
        this.#watch?.end();
        this.watchedSlot = slotBefore;
      }
      return bytes;
    });
  }

  /** Runs an EXEC: executes the steps atomically if the watch is intact, and then ends the watch. */
  execute(target: CallTarget, steps: readonly BatchStep[], reply: ReplyWriter): Promise<Buffer> | undefined {
    if (this.#added.length > 0) return this.#executeMerged(target, steps);
    const watch = this.#watch;
    this.#watch = undefined;
    this.unwatch();
    const later = this.#lane.call(batchCall(target, steps, watch), reply)?.whole();
    if (later === undefined) watch?.end();
    return later?.finally(() => watch?.end());
  }

  /** Like `execute`, for a caller that processes the reply further. Resolves with the reply once the transaction is in the log. */
  async executeLogged(target: CallTarget, steps: readonly BatchStep[]): Promise<Buffer> {
    const bytes = replyOf(this.#lane.world.memory, target, (reply) => this.execute(target, steps, reply));
    const error = bytes instanceof Promise ? undefined : await this.#lane.world.turn.ended(this.#lane.dependency);
    return error === undefined ? bytes : errorReply(error);
  }

  unwatch(): void {
    this.#watch?.end();
    this.#watch = undefined;
    for (const added of this.#added.splice(0)) added.end();
    this.watchedSlot = -1;
    this.#keys = [];
    if (this.#table !== undefined) this.#lane.world.watchLimit.release(this.#table, this.#watchedBytes);
    this.#table = undefined;
    this.#watchedBytes = 0;
  }

  /** Charges more watched keys to the watch limit. Returns the error text if they exceed it. */
  #reserve(table: TableId, sizeBytes: number): string | undefined {
    this.#table ??= table;
    const refusal = this.#lane.world.watchLimit.take(this.#table, sizeBytes, this.#watchedBytes);
    if (refusal === undefined) this.#watchedBytes += sizeBytes;
    return refusal;
  }

  /**
   * Adds the call's keys to the connection's watched keys. If a peer leads the slot, each further WATCH creates a separate watch
   * there. These are sometimes merged into one, which resends all keys.
   * Merges become rarer as the key count grows, so the total cost stays linear.
   */
  #extend(call: WatchCall, reply: ReplyWriter): Promise<Buffer> | undefined {
    const { table, slot, protocol, keys, watch } = call;
    if (!watch.isThere) return this.#lane.call(call, reply)?.whole();
    const target = { table, slot, protocol };
    if ((this.#added.length + 1) * KEYS_PER_ADDED > this.#keys.length) return this.#merge(target);
    const added = new Watch(this.#lane.world.routes, target);
    this.#added.push(added);
    return this.#lane.call(watchCall(target, keys, added), reply)?.whole();
  }

  /**
   * Replaces the connection's watches with one new watch of all keys.
   * Each old watch is then checked with an empty EXEC, so that no change before the new watch is missed.
   */
  async #merge(target: CallTarget): Promise<Buffer> {
    const formers = [present(this.#watch, "a watch to be merged"), ...this.#added.splice(0)];
    const watch = new Watch(this.#lane.world.routes, target);
    this.#watch = watch;
    const made = await this.#ask(watchCall(target, [...this.#keys], watch));
    const tried = await Promise.all(formers.map((former) => this.#ask(batchCall(target, [], former))));
    if (isErrorReply(made) || tried.some((bytes) => isErrorReply(bytes) || isNilReply(bytes))) watch.end();
    for (const former of formers) former.end();
    return made;
  }

  /**
   * Merges the connection's watches into one, and then runs the EXEC. The merge is asynchronous, so the reply cannot leave with
   * the turn in which the EXEC arrived. This method must therefore wait itself until the transaction is in the log.
   */
  async #executeMerged(target: CallTarget, steps: readonly BatchStep[]): Promise<Buffer> {
    const merging = this.#merge(target);
    const watch = this.#watch;
    await merging;
    // If the connection closed during the `await`, its watch was ended and `#watch` was cleared.
    // Put the watch back, because the transaction would otherwise run without any check of its watched keys.
    this.#watch = watch;
    return this.executeLogged(target, steps);
  }

  #ask(call: SlotCall): Buffer | Promise<Buffer> {
    return replyOf(this.#lane.world.memory, call, (reply) => this.#lane.call(call, reply)?.whole());
  }
}

/**
 * Calls `run` with a temporary reply writer. If `run` returns a promise of the reply, returns that promise.
 * Otherwise returns the bytes that `run` wrote.
 */
function replyOf(
  memory: WorkingMemory,
  target: CallTarget,
  run: (reply: ReplyWriter) => Promise<Buffer> | undefined,
): Buffer | Promise<Buffer> {
  let later: Promise<Buffer> | undefined;
  const bytes = render(memory, target.protocol, (reply) => {
    later = run(reply);
  });
  return later ?? bytes;
}
