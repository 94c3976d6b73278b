/**
 * Runs SCANX, PKSCANRANGE and PKRSCANRANGE on a table without an ordered index. Each leader reads all its slots with small SCANs,
 * and keeps only the first page of keys in the requested order. The client's node merges these pages into one, and then reads the
 * values of that page's keys.
 *
 * Invariants
 * 1. A walk keeps only one page in memory, and the keys of one SCAN or of one group of small slots (slot-sizes.ts).
 *    Its SCANs queue in the backlog, like other heavy work.
 * 2. As with SCAN, a key that exists during the whole command is seen. A key that is added or deleted meanwhile may be missed.
 */

import type { Argv } from "../../base/argv.ts";
import { KeyList } from "../../commands/keys/key-list.ts";
import type { KeyRange } from "../../commands/keys/key-ranges.ts";
import { takeNextKey } from "../../commands/keys/scan-pages.ts";
import { KeyPage } from "../../commands/multi-slot/key-page.ts";
import { commandNamed } from "../../commands/registry.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { CallWorld } from "../call-world.ts";
import { render } from "../replies/replies.ts";
import { type CallTarget, commandCall, type RunningTask, type SlotCall } from "../slot-call.ts";
import { SlotSizes } from "./slot-sizes.ts";
import { STOPPED, WalkCalls } from "./walk-calls.ts";

const SCAN = commandNamed("scan");

/** The slots that one node leads, and the call that asks the node to walk them. */
export interface LeaderShare {
  readonly slots: readonly number[];
  /** The call that asks the leader to scan `slots`. If undefined, this node scans them itself. */
  readonly call: SlotCall | undefined;
}

export class KeyRangeWalk {
  readonly #world: CallWorld;
  readonly #calls: WalkCalls;
  readonly #target: Omit<CallTarget, "slot">;
  readonly #argv: Argv;
  readonly #range: KeyRange;
  readonly #page: KeyPage;
  readonly #memory: WorkingMemory;

  constructor(world: CallWorld, { table, protocol, argv }: Omit<CallTarget, "slot"> & { argv: Argv }, range: KeyRange) {
    this.#world = world;
    this.#memory = world.memory;
    this.#calls = new WalkCalls(world, table.id);
    this.#target = { table, protocol };
    this.#argv = argv;
    this.#range = range;
    this.#page = new KeyPage(this.#memory, range);
  }

  /** Starts the walk over the whole table. The task's reply is the client's reply. */
  overTable(shares: readonly LeaderShare[]): RunningTask {
    return this.#calls.run(async () => {
      const errors = await Promise.all(shares.map((share) => this.#askLeader(share)));
      return errors.find(Boolean) ?? (this.#range.hasValues ? await this.#replyWithValues() : this.#replyKeys());
    });
  }

  /**
   * Starts the part of a range scan that a leader runs over its own slots.
   * The task replies with one page of keys, without their values.
   */
  overSlots(slots: readonly number[]): RunningTask {
    return this.#calls.run(async () => (await this.#walk(slots)) ?? this.#replyKeys());
  }

  /**
   * Adds a leader's keys to the page, or returns an error reply. If the leader has another topology or is stopping, this node
   * walks the leader's slots itself.
   */
  async #askLeader({ slots, call }: LeaderShare): Promise<Buffer | undefined> {
    const [reply = STOPPED] = call === undefined ? [] : await this.#calls.ask([call]);
    if (reply.equals(STOPPED)) return await this.#walk(slots);
    if (isErrorReply(reply)) return reply;
    this.#page.addPage(reply);
    return undefined;
  }

  /** Adds the keys of the slots to the page, or returns an error reply. */
  async #walk(slots: readonly number[]): Promise<Buffer | undefined> {
    const sizes = new SlotSizes(this.#world, this.#calls, { table: this.#target.table, argv: this.#argv });
    for await (const group of sizes.groups(slots)) {
      let unfinished = group.map((slot) => ({ slot, cursor: "0" }));
      while (unfinished.length > 0) {
        const calls = unfinished.map(({ slot, cursor }) =>
          commandCall({ ...this.#target, slot }, SCAN, this.#page.question(this.#argv, cursor)),
        );
        const replies = await this.#calls.askInTurn(calls);
        const error = replies.find(isErrorReply);
        if (error !== undefined) return error;
        unfinished = unfinished
          .map(({ slot }, i) => ({ slot, cursor: this.#page.addScan(replies[i] as Buffer) }))
          .filter(({ cursor }) => cursor !== "0");
      }
    }
    return undefined;
  }

  #replyKeys(): Buffer {
    return render(this.#memory, this.#target.protocol, (reply) => this.#page.write(reply));
  }

  #replyWithValues(): Promise<Buffer> {
    const keys = new KeyList(this.#memory);
    for (const key of this.#page.keys()) keys.push(key.toString("latin1"));
    return this.#calls.readValues({ ...this.#target, argv: this.#argv }, keys, takeNextKey(keys, this.#range.limit));
  }
}
