/**
 * Wakes blocking commands over several slots (spread-wait.ts) when one of their keys has data. For each key, a lookout sends the
 * internal command READY to the key's leader. READY blocks until the key has elements, and then reports their number without
 * popping any. Waiters that would send the same READY share one lookout.
 *
 * Invariants
 * 1. No wake-up is lost. While a command waits for a key, either a READY is in flight, or woken waiters are trying the key.
 *    Data that arrives between two READYs is not missed, because READY answers at once if the key already has data.
 * 2. A lookout wakes the oldest waiters first, and only as many as the elements can serve.
 */

import { SharedLimit } from "../../base/shared-limit.ts";
import { parseReadiness, readyCommand } from "../../commands/blocking/ready.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { MAX_IN_FLIGHT } from "../forwarding/forward-room.ts";
import { Lane } from "../lane.ts";
import type { OpenCall } from "../open-call.ts";
import { joined } from "../replies/replies.ts";
import type { CommandCall, SlotCall } from "../slot-call.ts";

export const READY = readyCommand;
/**
 * The most lookouts on one node, shared among tables. Each keeps one READY call in flight, and all could go to the same peer.
 * So they may take only half of a link's limit on calls.
 */
export const MAX_LOOKOUTS = MAX_IN_FLIGHT / 2;
/** The most waiters that one answer of READY wakes. READY is sent again once they have tried the key. */
const MAX_WOKEN = 256;

export interface KeyWaiter {
  /**
   * Whether the blocked command is trying to read or pop one of its keys right now.
   * If it finds nothing, it resumes waiting by calling `Lookout.watch` for each key.
   */
  readonly isBusy: boolean;
  /** The most elements that the waiter takes. */
  readonly appetite: number;
  /** Makes the blocked command try to read or pop this key. Resolves when that attempt has ended. */
  wake(): Promise<void>;
  /** Ends the wait with this error reply. */
  fail(reply: Buffer): void;
}

/** Makes a call in a lane of its own. It begins in a microtask, so never inside another command. */
export function beginAlone(
  world: CallWorld,
  call: SlotCall,
  hangUp: (why: string) => void = () => {},
): { open: OpenCall; reply: Promise<Buffer> } {
  const open = new Lane(world, "part").enqueue(call);
  return { open, reply: new Promise((resolve) => open.begin({ answer: (reply) => resolve(joined(reply)), hangUp })) };
}

/**
 * Whether the reply means that the call was not executed because its slot had no leader.
 * A command that is already blocked keeps waiting in that case.
 */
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

  /**
   * Adds a waiter to the lookout that sends `call`, but does not start watching.
   * Returns the lookout, or undefined if the table has too many lookouts.
   */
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
  /** The blocked commands that wait for this key, oldest first. */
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
      if (isUnserved(answer)) await new Promise<void>((resolve) => this.#world.routes.scheduleRetry(resolve));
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
