/**
 * WATCH and EXEC of one connection as calls. They all go by the slot of the first watched key, and the EXEC that follows too.
 * Each method writes its reply, or gives a promise of it.
 */

import { present } from "../base/assert.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { isErrorReply, isNilReply } from "../resp/reply-scan.ts";
import type { BatchStep } from "../shard/executor.ts";
import type { Lane } from "./lane.ts";
import { errorReply } from "./replies/refusals.ts";
import { render } from "./replies/replies.ts";
import { batchCall, type CallTarget, type SlotCall, type WatchCall, watchCall } from "./slot-call.ts";
import { Watch } from "./watch.ts";
import { watchedBytesOf } from "./watch-limit.ts";

/** A peer keeps at most one added watch for so many keys of a connection. */
const KEYS_PER_ADDED = 16;

export class ExecCalls {
  /** The slot of the first watched key; -1 while there are none. */
  watchedSlot = -1;
  readonly #lane: Lane;
  #watch: Watch | undefined;
  /** A watch at a peer takes no more keys, so later ones get watches of their own until all are merged. */
  readonly #added: Watch[] = [];
  #keys: DatabaseKey[] = [];
  #watchedBytes = 0;
  /** The table for which `#watchedBytes` count. */
  #table: TableId | undefined;

  constructor(lane: Lane) {
    this.#lane = lane;
  }

  get watchedKeys(): readonly Buffer[] {
    return this.#keys.map(({ key }) => key);
  }

  /** A WATCH that fails makes the next EXEC answer nil, since the client may have sent that already. */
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

  /** Runs the steps as one under the watch, which ends with that. */
  execute(target: CallTarget, steps: readonly BatchStep[], reply: ReplyWriter): Promise<Buffer> | undefined {
    if (this.#added.length > 0) return this.#executeMerged(target, steps);
    const watch = this.#watch;
    this.#watch = undefined;
    this.unwatch();
    const later = this.#lane.call(batchCall(target, steps, watch), reply)?.whole();
    if (later === undefined) watch?.end();
    return later?.finally(() => watch?.end());
  }

  /** As `execute`, for a caller that goes on with the reply: it is given when it is in the log. */
  async executeLogged(target: CallTarget, steps: readonly BatchStep[]): Promise<Buffer> {
    const bytes = replyOf(target, (reply) => this.execute(target, steps, reply));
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

  /** Counts more watched keys, or returns the error. */
  #reserve(table: TableId, sizeBytes: number): string | undefined {
    this.#table ??= table;
    const refusal = this.#lane.world.watchLimit.take(this.#table, sizeBytes, this.#watchedBytes);
    if (refusal === undefined) this.#watchedBytes += sizeBytes;
    return refusal;
  }

  /** Merging sends all keys again. It becomes rarer as they grow, so that many WATCHes take linear time. */
  #extend(call: WatchCall, reply: ReplyWriter): Promise<Buffer> | undefined {
    const { table, slot, protocol, keys, watch } = call;
    if (!watch.isThere) return this.#lane.call(call, reply)?.whole();
    const target = { table, slot, protocol };
    if ((this.#added.length + 1) * KEYS_PER_ADDED > this.#keys.length) return this.#merge(target);
    const added = new Watch(this.#lane.world.routes, target);
    this.#added.push(added);
    return this.#lane.call(watchCall(target, keys, added), reply)?.whole();
  }

  /** Makes one watch of all keys, and then tries each former one with an empty EXEC: no change between them is missed. */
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

  /** Its reply is given when it is in the log, since the turn in which the EXEC came is over. */
  async #executeMerged(target: CallTarget, steps: readonly BatchStep[]): Promise<Buffer> {
    const merging = this.#merge(target);
    const watch = this.#watch;
    await merging;
    // If the connection has closed meanwhile, that has ended the watch. The steps must not run without it.
    this.#watch = watch;
    return this.executeLogged(target, steps);
  }

  #ask(call: SlotCall): Buffer | Promise<Buffer> {
    return replyOf(call, (reply) => this.#lane.call(call, reply)?.whole());
  }
}

/** What `run` writes, or promises. */
function replyOf(
  target: CallTarget,
  run: (reply: ReplyWriter) => Promise<Buffer> | undefined,
): Buffer | Promise<Buffer> {
  let later: Promise<Buffer> | undefined;
  const bytes = render(target.protocol, (reply) => {
    later = run(reply);
  });
  return later ?? bytes;
}
