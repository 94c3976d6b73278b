/**
 * WATCH and EXEC of one connection as calls. They all go by the slot of the first watched key, and the EXEC that follows too.
 * Each method writes its reply, or gives a promise of it.
 */

import { SharedLimit } from "../base/shared-limit.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import { commandLimit } from "../resp/limits.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { isErrorReply, isNilReply } from "../resp/reply-scan.ts";
import type { BatchStep } from "../shard/executor.ts";
import type { Lane } from "./lane.ts";
import { errorReply } from "./replies/refusals.ts";
import { render } from "./replies/replies.ts";
import { batchCall, type CallTarget, type SlotCall, watchCall } from "./slot-call.ts";
import type { Tables } from "./tables.ts";
import { Watch, watchedBytesOf } from "./watch.ts";

/** What the keys of one connection's watches may take: a client that watches more is refused. */
const MAX_WATCHED_BYTES = 1024 * 1024;
const TOO_MANY_KEYS = "ERR too many keys are watched: UNWATCH first";
const TOO_MANY_IN_TABLE = "ERR too many keys are watched by the clients of this table at this node: UNWATCH first";

/** The limit for the watched keys of all connections of a node. A short key takes several times what it is counted as. */
export function createWatchLimit(tables: Tables): SharedLimit {
  return new SharedLimit(() =>
    tables.hasSeveral ? Math.max(MAX_WATCHED_BYTES, commandLimit.bytes / 2) : Number.POSITIVE_INFINITY,
  );
}

export class ExecCalls {
  /** The slot of the first watched key; -1 while there are none. */
  watchedSlot = -1;
  readonly #lane: Lane;
  #watch: Watch | undefined;
  #keys: DatabaseKey[] = [];
  #watchedBytes = 0;
  /** The table for which `watchedBytes` count. */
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
    const later = watch.isThere
      ? this.#watchAnew(target, watch)
      : this.#lane.call(watchCall(target, keys, watch), reply)?.whole();
    return later?.then((bytes) => {
      if (isErrorReply(bytes)) {
        this.#watch?.end();
        this.watchedSlot = slotBefore;
      }
      return bytes;
    });
  }

  /** Runs the steps as one under the watch, which ends with that. */
  execute(target: CallTarget, steps: readonly BatchStep[], reply: ReplyWriter): Promise<Buffer> | undefined {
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
    const error = bytes instanceof Promise ? undefined : await this.#lane.world.turn.ended(this.#lane.claim);
    return error === undefined ? bytes : errorReply(error);
  }

  unwatch(): void {
    this.#watch?.end();
    this.#watch = undefined;
    this.watchedSlot = -1;
    this.#keys = [];
    if (this.#table !== undefined) this.#lane.world.watchedBytes.add(this.#table, -this.#watchedBytes);
    this.#table = undefined;
    this.#watchedBytes = 0;
  }

  /** Counts more watched keys, or returns the error. */
  #reserve(table: TableId, sizeBytes: number): string | undefined {
    if (this.#watchedBytes + sizeBytes > MAX_WATCHED_BYTES) return TOO_MANY_KEYS;
    this.#table ??= table;
    if (!this.#lane.world.watchedBytes.take(this.#table, sizeBytes)) return TOO_MANY_IN_TABLE;
    this.#watchedBytes += sizeBytes;
    return undefined;
  }

  /**
   * A watch at a peer takes no more keys. So a new one is made of all keys, and then the former is tried with an empty
   * EXEC: no change between the two is missed.
   */
  async #watchAnew(target: CallTarget, former: Watch): Promise<Buffer> {
    const watch = new Watch(this.#lane.world.routes, target);
    this.#watch = watch;
    const made = await this.#ask(watchCall(target, [...this.#keys], watch));
    const tried = await this.#ask(batchCall(target, [], former));
    if (isErrorReply(tried) || isNilReply(tried)) watch.end();
    former.end();
    return made;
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
