/**
 * The calls that one command makes of its own, side by side: the parts of an MGET, the slots of a DBSIZE.
 * Those that this node can run at once do so with nothing between them. Their replies together have the limit of one.
 */

import { replyLimit } from "../../resp/limits.ts";
import { outputLimitPassed, replyTooLong } from "../../resp/reply.ts";
import type { CallOrigin } from "../call-origin.ts";
import { Lane } from "../lane.ts";
import type { CallWorld, OpenCall } from "../open-call.ts";
import { dependencyOf } from "../replies/dependencies.ts";
import { errorReply } from "../replies/refusals.ts";
import { render } from "../replies/replies.ts";
import type { SlotCall } from "../slot-call.ts";

export class Parts {
  readonly #world: CallWorld;
  readonly #waitMs: number;
  readonly #open: OpenCall[] = [];
  /** That of the command whose parts these are. */
  readonly #origin: CallOrigin | undefined;
  #lane: Lane;
  /** When the parts give up waiting for leaders: counted from the first that finds none, and the same for all. */
  #deadlineMs = 0;
  #repliedBytes = 0;
  #outputLimitBytes = Number.POSITIVE_INFINITY;

  constructor(world: CallWorld, waitMs = world.routes.waitMs, origin = world.local.origin) {
    this.#world = world;
    this.#waitMs = waitMs;
    this.#origin = origin;
    this.#lane = new Lane(world, "part");
  }

  /**
   * The replies in the order of the calls. Where all ran at once they are given at once, and are safe to send when this
   * turn is in the log. Else they are safe when they are given. They count against the output limit of the client.
   * @throws OperatingError `CommandRefused`
   */
  run(calls: readonly SlotCall[]): readonly Buffer[] | Promise<readonly Buffer[]> {
    this.#outputLimitBytes = this.#world.local.outputLimitBytes;
    const replies = calls.map((call) => this.#call(call));
    // One dependency cannot stand for the commits of several groups.
    const areDone = !calls[0]?.table.isConsistent && replies.every((reply) => reply instanceof Buffer);
    return areDone ? (replies as Buffer[]) : this.#settle(calls, replies);
  }

  /** As `run`, with replies that are safe to send in any case. */
  async ask(calls: readonly SlotCall[]): Promise<readonly Buffer[]> {
    return await this.#settle(
      calls,
      calls.map((call) => this.#call(call)),
    );
  }

  /** Calls that have no reply yet get an empty one, or hurry to give theirs. */
  cancel(): void {
    for (const open of this.#open.splice(0)) open.cancel();
  }

  #call(call: SlotCall): Buffer | Promise<Buffer> {
    const lane = this.#lane;
    lane.origin = this.#origin;
    lane.askedLimitBytes = this.#outputLimitBytes;
    let open: OpenCall | undefined;
    const bytes = render(call.protocol, (reply) => {
      open = lane.call(call, reply);
    });
    if (open === undefined) {
      this.#count(bytes);
      this.#checkSize();
      return bytes;
    }
    lane.sharedDeadline = this;
    this.#lane = new Lane(this.#world, "part");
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
    if (this.#repliedBytes > Math.min(replyLimit.bytes, this.#outputLimitBytes)) this.cancel();
    return bytes;
  }

  #checkSize(): void {
    if (this.#repliedBytes > replyLimit.bytes) throw replyTooLong();
    if (this.#repliedBytes > this.#outputLimitBytes) throw outputLimitPassed();
  }
}
