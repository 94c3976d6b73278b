/**
 * SCANX, PKSCANRANGE and PKRSCANRANGE over a table. Each leader walks its slots with small SCANs and keeps one page of keys.
 * The client's node merges these pages, and then reads the values of the keys that are left.
 *
 * Invariants
 * 1. A walk holds one page and the keys of one SCAN. Its SCANs take turns with other large work in the backlog.
 * 2. As with SCAN, a key that exists from the beginning to the end is seen. Others may be.
 */

import type { Argv } from "../base/argv.ts";
import type { KeyRange } from "../commands/keys/key-ranges.ts";
import { KeyPage } from "../commands/multi-slot/key-page.ts";
import { commandNamed } from "../commands/registry.ts";
import { slotOf } from "../meta/slot.ts";
import { ERRORS } from "../resp/error-texts.ts";
import { isErrorReply, isNilReply } from "../resp/reply-scan.ts";
import type { CallWorld } from "./open-call.ts";
import { Parts } from "./parts.ts";
import { errorReply } from "./refusals.ts";
import { render } from "./replies.ts";
import { type CallTarget, commandCall, type RunningTask, type SlotCall } from "./slot-call.ts";

/** Values that are read without letting others run in between. */
const STEP_VALUES = 128;
const SCAN = commandNamed("scan");
const GET = commandNamed("get");
const WRONG_TYPE = errorReply(ERRORS.wrongType);
/** The reply of a walk whose client has gone, or whose node is leaving. No client reads it. */
const STOPPED = errorReply("TRYAGAIN the scan was stopped");

/** The slots that one node leads, and the call that has it walk them. */
export interface LeaderShare {
  readonly slots: readonly number[];
  /** Undefined: its slots are walked from here. */
  readonly call: SlotCall | undefined;
}

export class KeyRangeWalk {
  readonly #world: CallWorld;
  readonly #target: Omit<CallTarget, "slot">;
  readonly #argv: Argv;
  readonly #range: KeyRange;
  readonly #page: KeyPage;
  readonly #asking = new Set<Parts>();
  #isStopped = false;

  constructor(world: CallWorld, { table, protocol, argv }: Omit<CallTarget, "slot"> & { argv: Argv }, range: KeyRange) {
    this.#world = world;
    this.#target = { table, protocol };
    this.#argv = argv;
    this.#range = range;
    this.#page = new KeyPage(range);
  }

  /** Makes the reply for the client. */
  overTable(shares: readonly LeaderShare[]): RunningTask {
    return this.#run(async () => {
      const errors = await Promise.all(shares.map((share) => this.#askLeader(share)));
      return errors.find(Boolean) ?? (this.#range.hasValues ? await this.#replyWithValues() : this.#replyKeys());
    });
  }

  /** Makes a leader's page, which never has values. */
  overSlots(slots: readonly number[]): RunningTask {
    return this.#run(async () => (await this.#walk(slots)) ?? this.#replyKeys());
  }

  /** A walk may have minutes to go when its client is killed or its link breaks, so it is stopped then, at the peers too. */
  #run(makeReply: () => Promise<Buffer>): RunningTask {
    const stop = () => {
      this.#isStopped = true;
      for (const parts of this.#asking) parts.cancel();
    };
    return { reply: makeReply().finally(stop), hurry: stop };
  }

  /** Adds a leader's keys to the page, or answers an error. If it goes by another topology or leaves, its slots are walked from here. */
  async #askLeader({ slots, call }: LeaderShare): Promise<Buffer | undefined> {
    const [reply = STOPPED] = call === undefined ? [] : await this.#ask([call]);
    if (reply.equals(STOPPED)) return await this.#walk(slots);
    if (isErrorReply(reply)) return reply;
    this.#page.addPage(reply);
    return undefined;
  }

  /** Adds the keys of the slots to the page, or answers an error. */
  async #walk(slots: readonly number[]): Promise<Buffer | undefined> {
    for (const slot of slots) {
      let cursor = "0";
      do {
        const call = commandCall({ ...this.#target, slot }, SCAN, this.#page.question(this.#argv, cursor));
        const [reply = STOPPED] = await this.#askInTurn([call]);
        if (isErrorReply(reply)) return reply;
        cursor = this.#page.addScan(reply);
      } while (cursor !== "0");
    }
    return undefined;
  }

  #replyKeys(): Buffer {
    return render(this.#target.protocol, (reply) => this.#page.write(reply));
  }

  /** A key that has lost its string since the walk is left out. */
  async #replyWithValues(): Promise<Buffer> {
    const { table, protocol } = this.#target;
    const keys = this.#page.keys();
    const [next = Buffer.alloc(0)] = keys.splice(this.#range.limit);
    // All values come through the same parts, so together they have the limit of one reply.
    const parts = new Parts(this.#world);
    const values: Buffer[] = [];
    for (let from = 0; from < keys.length; from += STEP_VALUES) {
      const calls = keys.slice(from, from + STEP_VALUES).map((key) => {
        const slot = slotOf(key, 0, key.length, table);
        return commandCall({ table, slot, protocol }, GET, this.#argv.derive("GET", key));
      });
      const replies = await this.#askInTurn(calls, parts);
      const error = replies.find((reply) => isErrorReply(reply) && !reply.equals(WRONG_TYPE));
      if (error !== undefined) return error;
      values.push(...replies);
    }
    const isString = (value: Buffer) => !isErrorReply(value) && !isNilReply(value);
    return render(protocol, (reply) => {
      reply.array(2);
      reply.bulk(next);
      reply.array(2 * values.filter(isString).length);
      for (const [i, value] of values.entries()) {
        if (!isString(value)) continue;
        reply.bulk(keys[i] as Buffer);
        reply.raw(value);
      }
    });
  }

  #askInTurn(calls: readonly SlotCall[], parts?: Parts): Promise<readonly Buffer[]> {
    return new Promise((resolve) => this.#world.backlog.add(() => resolve(this.#ask(calls, parts))));
  }

  /** A call that is taken back or handed back answers STOPPED. */
  async #ask(calls: readonly SlotCall[], parts = new Parts(this.#world)): Promise<readonly Buffer[]> {
    if (this.#isStopped) return [STOPPED];
    this.#asking.add(parts);
    const replies = await parts.ask(calls).finally(() => this.#asking.delete(parts));
    return replies.map((reply) => (reply.length > 0 ? reply : STOPPED));
  }
}
