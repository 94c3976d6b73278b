/**
 * WAIT: how many followers have all that a connection wrote, wherever its slots are led. Each leader is asked about its
 * own slots and waits by itself; the smallest number is the answer. A leader that cannot be asked counts as 0.
 * WAITAOF is the same with replicas that have synced the writes to disk, and it also asks that of the leaders.
 * When a slot is handed over, its new leader is asked. When it may have lost the writes, the answer is 0.
 */

import { Argv } from "../../base/argv.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { headerNumber, isErrorReply, lineEnd } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../open-call.ts";
import { type CallTarget, LED_SLOTS, type TaskCall, taskCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import { Parts } from "./parts.ts";

/** How long a link to a leader is waited for. */
const LINK_WAIT_MS = 1000;
/** No slot has so many followers, and the number is still written without an exponent. */
const MAX_COUNT = 1e9;

export interface WaitLimits {
  /** So many followers end the wait; 0 or less: no wait. */
  readonly count: number;
  /** 0: for ever. */
  readonly timeoutMs: number;
  /** For WAITAOF. With a `leaderCount` of 1, the wait also lasts until the leaders have synced. */
  readonly sync?: { readonly leaderCount: number } | undefined;
}

interface WaitCounts {
  /** 1 if all leaders have synced. Always 0 for WAIT. */
  readonly leaders: number;
  readonly followers: number;
}

const NOBODY: WaitCounts = { leaders: 0, followers: 0 };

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

/** The followers of slots that this node leads. For a question with `sync`, this node's own count comes before theirs. */
export type WaitFollowers = (question: WaitQuestion) => Promise<number | readonly [leaders: number, followers: number]>;

export class ReplicaWaits {
  readonly #world: CallWorld;
  readonly #waitFollowers: WaitFollowers;

  constructor(world: CallWorld, waitFollowers: WaitFollowers) {
    this.#world = world;
    this.#waitFollowers = waitFollowers;
  }

  /** Resolves with the numbers, at the latest when the time is over. Without `slots` it is about the whole table. */
  async wait(table: TableView, { writeEpoch, ...question }: ClientQuestion): Promise<WaitCounts> {
    const { routes, clock } = this.#world;
    const { slots = [LED_SLOTS], signal, timeoutMs } = question;
    const endMs = clock.monotonicMs() + (timeoutMs || Number.POSITIVE_INFINITY);
    const mayBeLost = () => [...slots].some((slot) => routes.takeoverEpoch(table.id, slot) > writeEpoch);
    for (let asked = question; table.exists && !mayBeLost(); ) {
      const { epoch } = routes;
      const counts = await this.#askLeaders(table, asked);
      if (mayBeLost()) break;
      const isEnough = counts.followers >= asked.count && counts.leaders >= (asked.sync?.leaderCount ?? 0);
      if (isEnough || signal.aborted || !routes.hasFailover) return counts;
      if (epoch === routes.epoch) {
        // A timer may fire a moment early.
        if (clock.monotonicMs() >= endMs - 2) return counts;
        await new Promise<void>((resolve) => routes.lookAgain(resolve));
      }
      const restMs = Math.ceil(endMs - clock.monotonicMs());
      const atOnce = { count: 0, timeoutMs: 1, sync: question.sync && { leaderCount: 0 } };
      if (timeoutMs > 0) asked = { ...question, ...(restMs > 0 ? { timeoutMs: restMs } : atOnce) };
    }
    return NOBODY;
  }

  async #askLeaders(table: TableView, question: Omit<WaitQuestion, "table">): Promise<WaitCounts> {
    const { self, table: routes } = this.#world.routes;
    const { slots, signal, timeoutMs } = question;
    // The leaders of the other slots say nothing of a slot that has none.
    if (slots === undefined && routes?.hasLeaderless(table.id)) return NOBODY;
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
    const counts = replies.map(readCounts);
    const least = (of: keyof WaitCounts) => Math.min(...counts.map((one) => one[of]));
    return counts.length === 0 ? NOBODY : { leaders: least("leaders"), followers: least("followers") };
  }

  /** The call that has a node wait for the followers of one slot, or of all that it leads. */
  callOf(target: CallTarget, node: NodeId, { count, timeoutMs, sync }: WaitLimits): TaskCall {
    const run = () => {
      const leaving = new AbortController();
      const slots = target.slot === LED_SLOTS ? undefined : new Set([target.slot]);
      const question = { table: target.table.id, slots, count, timeoutMs, sync, signal: leaving.signal };
      return { reply: this.#waitHere(question), hurry: () => leaving.abort() };
    };
    // Like a write it is sent only once: a leader that has started again may have lost what is waited for.
    const isWrite = node !== this.#world.routes.self;
    const head = sync === undefined ? ["WAIT"] : ["WAITAOF", sync.leaderCount];
    const argv = Argv.of(...head, Math.min(Math.max(0, count), MAX_COUNT), timeoutMs);
    return taskCall(target, { node, argv, isWrite, run });
  }

  async #waitHere(question: WaitQuestion): Promise<Buffer> {
    const { self, table: routes } = this.#world.routes;
    // The routes also name the slots that are between two leaders, which the roles of the replicas would leave out.
    const slots = question.slots ?? new Set(routes?.slotsOf(question.table, self));
    // What this turn wrote has its place in the log then.
    await this.#world.turn.ended();
    const found = await this.#waitFollowers({ ...question, slots });
    return Buffer.from(typeof found === "number" ? `:${found}\r\n` : `*2\r\n:${found[0]}\r\n:${found[1]}\r\n`);
  }
}

/** The limits of a WAIT or WAITAOF that a peer has sent. Undefined for any other command, and NaN for a bad number. */
export function readWaitLimits(argv: Argv): WaitLimits | undefined {
  const name = argv.count === 3 ? "wait" : argv.count === 4 ? "waitaof" : "";
  if (name === "" || argv.lengthOf(0) !== name.length || argv.text(0).toLowerCase() !== name) return undefined;
  const numberAt = (fromEnd: number) => Number(argv.text(argv.count - fromEnd));
  return {
    count: numberAt(2),
    timeoutMs: numberAt(1),
    ...(argv.count === 4 && { sync: { leaderCount: numberAt(3) } }),
  };
}

const ARRAY = 42;

function readCounts(reply: Buffer): WaitCounts {
  if (reply.length === 0 || isErrorReply(reply)) return NOBODY;
  if (reply[0] !== ARRAY) return { leaders: 0, followers: headerNumber(reply, 0) };
  const first = lineEnd(reply, 0);
  return { leaders: headerNumber(reply, first), followers: headerNumber(reply, lineEnd(reply, first)) };
}
