/**
 * The keys that this node's clients wait for in commands over several slots (spread-wait.ts). All who wait for the same
 * thing share one lookout: a blocking READY at the key's leader, which takes nothing and reports how much there is.
 *
 * Invariants
 * 1. While a key has a waiter that is not busy, its READY is in flight or takers that it woke are. READY answers whenever
 *    there is something, not only when it comes, so no wake-up is lost.
 * 2. It wakes only as many waiters as there are elements for, the longest waiting first.
 */

import { SharedLimit } from "../../base/shared-limit.ts";
import { parseReadiness, readyCommand } from "../../commands/blocking/ready.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import { MAX_IN_FLIGHT } from "../forwarding/forward-room.ts";
import { Lane } from "../lane.ts";
import type { CallWorld, OpenCall } from "../open-call.ts";
import { joined } from "../replies/replies.ts";
import type { CommandCall } from "../slot-call.ts";

export const READY = readyCommand;
/** Tables share this limit. The lookouts may all be at one peer, and must leave room there for other calls. */
export const MAX_LOOKOUTS = MAX_IN_FLIGHT / 2;
/** Waiters that one answer wakes. The next answer comes when these are served. */
const MAX_WOKEN = 256;

export interface KeyWaiter {
  /** It takes from one of its keys just now. Once it has found nothing there, it calls `watch` of all its lookouts. */
  readonly isBusy: boolean;
  /** How many elements it takes at most. */
  readonly appetite: number;
  /** Resolves when it has tried the key. */
  wake(): Promise<void>;
  /** Its wait ends with this error. */
  fail(reply: Buffer): void;
}

/** Makes a call in a lane of its own. It begins in a microtask, so never inside another command. */
export function beginAlone(
  world: CallWorld,
  call: CommandCall,
  hangUp: (why: string) => void = () => {},
): { open: OpenCall; reply: Promise<Buffer> } {
  const open = new Lane(world, "part").enqueue(call);
  return { open, reply: new Promise((resolve) => open.begin({ answer: (reply) => resolve(joined(reply)), hangUp })) };
}

/** Whether a call was not executed for want of a leader. One that is blocked already waits on then. */
export function isUnserved(reply: Buffer): boolean {
  return reply.length === 0 || /^-(CLUSTERDOWN|TRYAGAIN) /.test(reply.toString("latin1", 0, 16));
}

export class Lookouts {
  readonly #world: CallWorld;
  readonly #byName = new Map<string, Lookout>();
  readonly #room = new SharedLimit(MAX_LOOKOUTS);

  constructor(world: CallWorld) {
    this.#world = world;
  }

  /** Adds a waiter to the lookout that asks `call`, without beginning to watch. Undefined if the table has too many. */
  join(call: CommandCall, waiter: KeyWaiter): Lookout | undefined {
    const { table, argv } = call;
    const lengths = Array.from({ length: argv.count }, (_, i) => argv.lengthOf(i));
    const name = `${table.id} ${argv.database} ${lengths} ${argv.buf.toString("latin1")}`;
    let lookout = this.#byName.get(name);
    if (lookout === undefined) {
      if (!this.#room.take(table.id)) return undefined;
      lookout = new Lookout(this.#world, call, () => {
        this.#byName.delete(name);
        this.#room.add(table.id, -1);
      });
      this.#byName.set(name, lookout);
    }
    lookout.waiters.add(waiter);
    return lookout;
  }
}

export class Lookout {
  /** In the order of their arrival. */
  readonly waiters = new Set<KeyWaiter>();
  readonly #world: CallWorld;
  readonly #call: CommandCall;
  readonly #onUnused: () => void;
  #asking: OpenCall | undefined;
  #isWatching = false;

  constructor(world: CallWorld, call: CommandCall, onUnused: () => void) {
    this.#world = world;
    this.#call = call;
    this.#onUnused = onUnused;
  }

  watch(): void {
    if (!this.#isWatching) void this.#watch();
  }

  leave(waiter: KeyWaiter): void {
    if (!this.waiters.delete(waiter) || this.waiters.size > 0) return;
    this.#onUnused();
    this.#asking?.cancel();
  }

  async #watch(): Promise<void> {
    this.#isWatching = true;
    while (!this.#idle().next().done) {
      const { open, reply } = beginAlone(this.#world, this.#call);
      this.#asking = open;
      const answer = await reply;
      this.#asking = undefined;
      if (this.waiters.size === 0) break;
      if (isUnserved(answer)) await new Promise<void>((resolve) => this.#world.routes.lookAgain(resolve));
      else if (isErrorReply(answer)) for (const waiter of [...this.#idle()]) waiter.fail(answer);
      else await this.#wake(parseReadiness(answer).count);
    }
    this.#isWatching = false;
  }

  #idle(): IteratorObject<KeyWaiter> {
    return this.waiters.values().filter(({ isBusy }) => !isBusy);
  }

  async #wake(count: number): Promise<void> {
    const woken: Promise<void>[] = [];
    let left = count;
    for (const waiter of this.#idle()) {
      woken.push(waiter.wake());
      left -= waiter.appetite;
      if (left <= 0 || woken.length === MAX_WOKEN) break;
    }
    await Promise.all(woken);
  }
}
