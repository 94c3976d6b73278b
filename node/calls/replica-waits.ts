/**
 * WAIT: how many followers have all that a connection wrote, wherever its slots are led. Each leader is asked about its
 * own slots and waits by itself; the smallest number is the answer. A leader that cannot be asked counts as 0.
 * When a slot is handed over, its new leader is asked. When it may have lost the writes, the answer is 0.
 */

import { Argv } from "../base/argv.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import { headerNumber, isErrorReply } from "../resp/reply-scan.ts";
import type { CallWorld } from "./open-call.ts";
import { Parts } from "./parts.ts";
import { type CallTarget, LED_SLOTS, type TaskCall, taskCall } from "./slot-call.ts";
import type { TableView } from "./tables.ts";

/** How long a link to a leader is waited for. */
const LINK_WAIT_MS = 1000;

interface WaitLimits {
  /** So many followers end the wait; 0 or less: no wait. */
  readonly count: number;
  /** 0: for ever. */
  readonly timeoutMs: number;
}

export interface WaitQuestion extends WaitLimits {
  readonly table: TableId;
  /** Undefined: all slots of the table that this node leads. */
  readonly slots: ReadonlySet<number> | undefined;
  /** The asker left. */
  readonly signal: AbortSignal;
}

interface ClientQuestion extends Omit<WaitQuestion, "table"> {
  /** The oldest epoch by which one of the writes was executed. */
  readonly writeEpoch: number;
}

/** The followers of slots that this node leads. */
export type WaitFollowers = (question: WaitQuestion) => Promise<number>;

export class ReplicaWaits {
  readonly #world: CallWorld;
  readonly #waitFollowers: WaitFollowers;

  constructor(world: CallWorld, waitFollowers: WaitFollowers) {
    this.#world = world;
    this.#waitFollowers = waitFollowers;
  }

  /** Resolves with the number, at the latest when the time is over. Without `slots` it is about the whole table. */
  async wait(table: TableView, { writeEpoch, ...question }: ClientQuestion): Promise<number> {
    const { routes, clock } = this.#world;
    const { slots = [LED_SLOTS], signal, timeoutMs } = question;
    const endMs = clock.monotonicMs() + (timeoutMs || Number.POSITIVE_INFINITY);
    const mayBeLost = () => [...slots].some((slot) => routes.takeoverEpoch(table.id, slot) > writeEpoch);
    for (let asked = question; table.exists && !mayBeLost(); ) {
      const { epoch } = routes;
      const count = await this.#askLeaders(table, asked);
      if (mayBeLost()) break;
      if (count >= asked.count || signal.aborted || !routes.hasFailover) return count;
      if (epoch === routes.epoch) {
        // A timer may fire a moment early.
        if (clock.monotonicMs() >= endMs - 2) return count;
        await new Promise<void>((resolve) => routes.lookAgain(resolve));
      }
      const restMs = Math.ceil(endMs - clock.monotonicMs());
      if (timeoutMs > 0)
        asked = restMs > 0 ? { ...question, timeoutMs: restMs } : { ...question, count: 0, timeoutMs: 1 };
    }
    return 0;
  }

  async #askLeaders(table: TableView, question: Omit<WaitQuestion, "table">): Promise<number> {
    const { self, table: routes } = this.#world.routes;
    const { slots, signal, timeoutMs } = question;
    const targets =
      slots === undefined
        ? (routes?.leaders(table.id) ?? []).map((node) => ({ slot: LED_SLOTS, node }))
        : [...slots].map((slot) => ({ slot, node: routes?.peerOf(table.id, slot) ?? self }));
    const own = targets.filter(({ node }) => node === self).map(({ slot }) => slot);
    const calls = targets
      .filter(({ node }) => node !== self)
      .map(({ slot, node }) => this.callOf({ table, slot, protocol: 2 }, node, question));
    const parts = new Parts(this.#world, Math.min(LINK_WAIT_MS, timeoutMs || LINK_WAIT_MS));
    const leave = () => parts.cancel();
    signal.addEventListener("abort", leave);
    const here = own.length === 0 ? [] : this.#waitHere({ ...question, table: table.id, slots: slots && new Set(own) });
    const replies = (await Promise.all([parts.ask(calls), here])).flat();
    signal.removeEventListener("abort", leave);
    const counts = replies.map((reply) => (reply.length === 0 || isErrorReply(reply) ? 0 : headerNumber(reply, 0)));
    return counts.length === 0 ? 0 : Math.min(...counts);
  }

  /** The call that has a node wait for the followers of one slot, or of all that it leads. */
  callOf(target: CallTarget, node: NodeId, { count, timeoutMs }: WaitLimits): TaskCall {
    const run = () => {
      const leaving = new AbortController();
      const slots = target.slot === LED_SLOTS ? undefined : new Set([target.slot]);
      const question = { table: target.table.id, slots, count, timeoutMs, signal: leaving.signal };
      return { reply: this.#waitHere(question), hurry: () => leaving.abort() };
    };
    // Like a write it is sent only once: a leader that has started again may have lost what is waited for.
    const isWrite = node !== this.#world.routes.self;
    return taskCall(target, { node, argv: Argv.of("WAIT", Math.max(0, count), timeoutMs), isWrite, run });
  }

  async #waitHere(question: WaitQuestion): Promise<Buffer> {
    const { self, table: routes } = this.#world.routes;
    // The routes also name the slots that are between two leaders, which the roles of the replicas would leave out.
    const slots = question.slots ?? new Set(routes?.slotsOf(question.table, self));
    // What this turn wrote has its place in the log then.
    await this.#world.turn.ended();
    return Buffer.from(`:${await this.#waitFollowers({ ...question, slots })}\r\n`);
  }
}
