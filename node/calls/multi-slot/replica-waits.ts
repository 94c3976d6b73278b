/**
 * WAIT and WAITAOF across leaders. WAIT counts the followers that have all of a connection's writes. Each leader waits for the
 * followers of its own slots, and the smallest count is the reply. An unreachable leader counts as 0.
 * WAITAOF counts the replicas that have synced the writes to disk, and also reports whether the leaders have.
 * After a hand-over, the slot's new leader is asked. If a slot may have lost the writes, the reply is 0.
 */

import { Argv } from "../../base/argv.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { headerNumber, isErrorReply, lineEnd } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { type CallTarget, LED_SLOTS, type TaskCall, taskCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import { Parts } from "./parts.ts";

/** How long WAIT or WAITAOF waits for a link to a leader that this node is not connected to. */
const LINK_WAIT_MS = 1000;
/** Caps the follower count that is sent to a peer. The cap exceeds any real count, and still prints without an exponent. */
const MAX_COUNT = 1e9;

export interface WaitLimits {
  /** The number of followers to wait for. With 0 or less, no follower is waited for. */
  readonly count: number;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /**
   * Set only for WAITAOF. `leaderCount` is its `numlocal` argument.
   * If that is 1, the leaders must also have synced the writes to disk.
   */
  readonly sync?: { readonly leaderCount: number } | undefined;
}

export interface WaitCounts {
  /** The first number of WAITAOF's reply: 1 if all leaders have synced the writes to disk, otherwise 0. Always 0 for WAIT. */
  readonly leaders: number;
  readonly followers: number;
}

const NOBODY: WaitCounts = { leaders: 0, followers: 0 };

export interface WaitQuestion extends WaitLimits {
  readonly table: TableId;
  /** The slots to wait for. Undefined means all slots of the table that this node leads. */
  readonly slots: ReadonlySet<number> | undefined;
  /** Aborts when the waiting client or peer has left. */
  readonly signal: AbortSignal;
}

interface ClientQuestion extends Omit<WaitQuestion, "table"> {
  /** The oldest topology epoch under which any of the awaited writes was executed. */
  readonly writeEpoch: number;
}

/**
 * Waits until followers have the writes of slots that this node leads. For WAIT, resolves with the number of such followers. For
 * WAITAOF (`sync`), resolves with both numbers of its reply: whether this node has synced (1 or 0), and how many followers have.
 */
export type WaitFollowers = (question: WaitQuestion) => Promise<number | readonly [leaders: number, followers: number]>;

export class ReplicaWaits {
  readonly #world: CallWorld;
  readonly #waitFollowers: WaitFollowers;

  constructor(world: CallWorld, waitFollowers: WaitFollowers) {
    this.#world = world;
    this.#waitFollowers = waitFollowers;
  }

  /**
   * Runs a client's WAIT or WAITAOF. Resolves with the numbers for its reply, once enough replicas have the writes or the timeout
   * has passed. Without `slots`, it waits for all slots of the table.
   */
  async wait(table: TableView, { writeEpoch, ...question }: ClientQuestion): Promise<WaitCounts> {
    const { routes, clock } = this.#world;
    const { slots = [LED_SLOTS], signal, timeoutMs } = question;
    const endMs = clock.monotonicMs() + (timeoutMs || Number.POSITIVE_INFINITY);
    const mayBeLost = () => [...slots].some((slot) => routes.takeoverEpoch(table.id, slot) > writeEpoch);
    for (let asked = question; table.exists && !mayBeLost() && !signal.aborted;) {
      const { epoch } = routes;
      const counts = await this.#askLeaders(table, asked);
      if (mayBeLost()) break;
      if (isEnough(counts, asked) || signal.aborted || !routes.hasFailover) return counts;
      if (epoch === routes.epoch) {
        // Treat the timeout as reached 2 ms early, because the timer that ended the leaders' wait may have fired slightly early.
        if (clock.monotonicMs() >= endMs - 2) return counts;
        await new Promise<void>((resolve) => routes.scheduleRetry(resolve));
      }
      const restMs = Math.ceil(endMs - clock.monotonicMs());
      if (timeoutMs > 0)
        asked = { ...question, ...(restMs <= 0 && withoutWaiting(question)), timeoutMs: Math.max(1, restMs) };
    }
    return NOBODY;
  }

  async #askLeaders(table: TableView, question: Omit<WaitQuestion, "table">): Promise<WaitCounts> {
    const { self, table: routes } = this.#world.routes;
    const { slots, signal, timeoutMs } = question;
    // A wait for the whole table counts 0 if any slot has no leader, because no node can report on that slot.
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

  /** Returns the call that asks `node` to wait for the followers of one slot, or of all slots that it leads. */
  callOf(target: CallTarget, node: NodeId, { count, timeoutMs, sync }: WaitLimits): TaskCall {
    const run = () => {
      const leaving = new AbortController();
      const slots = target.slot === LED_SLOTS ? undefined : new Set([target.slot]);
      const question = { table: target.table.id, slots, count, timeoutMs, sync, signal: leaving.signal };
      return { reply: this.#waitHere(question), finishNow: () => leaving.abort() };
    };
    // Mark a forwarded WAIT as a write, so that it is not resent after a broken link.
    // The leader may have restarted and lost the client's writes, and a repeated WAIT would wrongly confirm them.
    const isWrite = node !== this.#world.routes.self;
    const head = sync === undefined ? ["WAIT"] : ["WAITAOF", sync.leaderCount];
    const argv = Argv.of(...head, Math.min(Math.max(0, count), MAX_COUNT), timeoutMs);
    return taskCall(target, { node, argv, isWrite, run });
  }

  async #waitHere(question: WaitQuestion): Promise<Buffer> {
    const { self, table: routes } = this.#world.routes;
    // By default, wait for all slots that the route table assigns to this node.
    // Do not use the local replicas' roles for that, because they would omit a slot whose leadership is just changing.
    const slots = question.slots ?? new Set(routes?.slotsOf(question.table, self));
    // Wait until this turn's writes are in the log.
    await this.#world.turn.ended();
    const found = await this.#waitFollowers({ ...question, slots });
    return Buffer.from(typeof found === "number" ? `:${found}\r\n` : `*2\r\n:${found[0]}\r\n:${found[1]}\r\n`);
  }
}

export function isEnough(counts: WaitCounts, { count, sync }: WaitLimits): boolean {
  return counts.followers >= count && counts.leaders >= (sync?.leaderCount ?? 0);
}

/** Returns the limits with which the same command reports the current counts, and waits for no replica. */
export function withoutWaiting({ timeoutMs, sync }: WaitLimits): WaitLimits {
  return { count: 0, timeoutMs, sync: sync && { leaderCount: 0 } };
}

/** Parses the arguments of a WAIT or WAITAOF from a peer. Returns undefined for any other command. An invalid number becomes NaN. */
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
