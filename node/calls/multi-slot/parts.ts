/**
 * The concurrent sub-calls (parts) of one command, such as the per-slot calls of an MGET or a DBSIZE. The parts that this node
 * can execute at once run with no other command between them, unless they run in a client's lane, which may have to yield.
 * The size limit of one reply applies to all their replies together.
 */

import { outputLimitPassed, replyTooLong } from "../../resp/reply.ts";
import type { CallOrigin } from "../call-origin.ts";
import type { CallWorld } from "../call-world.ts";
import { Lane } from "../lane.ts";
import type { OpenCall } from "../open-call.ts";
import { dependencyOf } from "../replies/dependencies.ts";
import { errorReply } from "../replies/refusals.ts";
import { render } from "../replies/replies.ts";
import type { SlotCall } from "../slot-call.ts";

export class Parts {
  readonly #world: CallWorld;
  readonly #waitMs: number;
  readonly #open: OpenCall[] = [];
  /** The client that sent the parent command, for CLIENT TRACKING. Each part runs on its behalf. */
  readonly #origin: CallOrigin | undefined;
  /** The lane for the next part. It is replaced once a part has to wait in it. */
  #lane: Lane | undefined;
  /** The deadline at which all parts stop waiting for leaders. It is set when the first part finds no leader. */
  #deadlineMs = 0;
  #repliedBytes = 0;
  #onHeld: ((changeBytes: number) => void) | undefined;
  #outputLimitBytes = Number.POSITIVE_INFINITY;

  constructor(world: CallWorld, waitMs = world.routes.waitMs, origin = world.local.origin) {
    this.#world = world;
    this.#waitMs = waitMs;
    this.#origin = origin;
  }

  /**
   * Runs the calls, and returns their replies in order. The replies count against the client's output limit.
   * Replies that are returned synchronously are safe to send once this turn is in the log.
   * If a promise is returned, the replies are safe to send when it resolves.
   * @throws OperatingError `CommandRefused`
   */
  run(calls: readonly SlotCall[]): readonly Buffer[] | Promise<readonly Buffer[]> {
    this.#outputLimitBytes = this.#world.local.outputLimitBytes;
    const replies = calls.map((call) => this.#call(call));
    // The joined reply could wait for the commit of only one slot, but the slots may commit independently.
    // So if any part may have to wait, `#settle` waits for each part's commit.
    const { local } = this.#world;
    const mayWait = ({ table, isIndependent }: SlotCall) =>
      table.isConsistent || (!isIndependent && local.isSynchronous(table.id));
    const areDone = replies.every((reply) => reply instanceof Buffer) && !calls.some(mayWait);
    return areDone ? (replies as Buffer[]) : this.#settle(calls, replies);
  }

  /**
   * Runs the calls, and resolves with their replies once they are safe to send to the client.
   * `run`, in contrast, may return replies synchronously, before the turn is in the log.
   */
  async ask(calls: readonly SlotCall[]): Promise<readonly Buffer[]> {
    return await this.#settle(
      calls,
      calls.map((call) => this.#call(call)),
    );
  }

  /**
   * Like `ask`, but the calls run in a client's lane, in order with that client's other calls.
   * @param onHeld is called with the size of each reply that arrives, and at the end with the negated sum of those sizes.
   */
  async askInLane(
    calls: readonly SlotCall[],
    lane: Lane,
    onHeld: (changeBytes: number) => void,
  ): Promise<readonly Buffer[]> {
    this.#outputLimitBytes = lane.outputLimitBytes;
    this.#onHeld = onHeld;
    try {
      const replies = calls.map((call) => this.#callIn(lane, call));
      if (calls[0]?.isWrite) lane.keepWrites();
      return await this.#settle(calls, replies);
    } finally {
      this.#onHeld = undefined;
      onHeld(-this.#repliedBytes);
    }
  }

  /** Cancels the unanswered parts. Each gets an empty reply, or finishes as soon as it can. */
  cancel(): void {
    for (const open of this.#open.splice(0)) open.cancel();
  }

  #call(call: SlotCall): Buffer | Promise<Buffer> {
    this.#lane ??= new Lane(this.#world, "part");
    const lane = this.#lane;
    lane.origin = this.#origin;
    lane.askedLimitBytes = this.#outputLimitBytes;
    lane.sharedDeadline = this;
    const reply = this.#callIn(lane, call);
    if (reply instanceof Promise) this.#lane = undefined;
    return reply;
  }

  #callIn(lane: Lane, call: SlotCall): Buffer | Promise<Buffer> {
    let open: OpenCall | undefined;
    const bytes = render(this.#world.memory, call.protocol, (reply) => {
      open = lane.call(call, reply);
    });
    if (open === undefined) {
      this.#count(bytes);
      this.#checkSize();
      return bytes;
    }
    this.#open.push(open);
    return open.whole().then((later) => this.#count(later));
  }

  waitEndMs(nowMs: number): number {
    this.#deadlineMs ||= nowMs + this.#waitMs;
    return this.#deadlineMs;
  }

  async #settle(
    calls: readonly SlotCall[],
    replies: readonly (Buffer | Promise<Buffer>)[],
  ): Promise<readonly Buffer[]> {
    const safe = replies.map((reply, i) => {
      if (reply instanceof Promise) return reply;
      const ended = this.#world.turn.ended(dependencyOf(calls[i] as SlotCall));
      return ended.then((error) => (error === undefined ? reply : errorReply(error)));
    });
    const all = await Promise.all(safe);
    this.#checkSize();
    return all;
  }

  #count(bytes: Buffer): Buffer {
    this.#repliedBytes += bytes.length;
    this.#onHeld?.(bytes.length);
    if (this.#repliedBytes > Math.min(this.#world.memory.maxReplyBytes, this.#outputLimitBytes)) this.cancel();
    return bytes;
  }

  #checkSize(): void {
    if (this.#repliedBytes > this.#world.memory.maxReplyBytes) throw replyTooLong(this.#world.memory);
    if (this.#repliedBytes > this.#outputLimitBytes) throw outputLimitPassed();
  }
}
