/**
 * Asks slots how many records they have, so that a walk can read many small slots in one round trip, and large slots one by one.
 * A count needs no disk read. It is only a hint: the walk still reads every slot, also one that seems empty.
 */

import type { Argv } from "../../base/argv.ts";
import { ROUND_RECORDS, ROUND_SLOTS } from "../../commands/multi-slot/scan-join.ts";
import { commandNamed } from "../../commands/registry.ts";
import { headerNumber, isErrorReply } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { commandCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import { Parts } from "./parts.ts";
import type { WalkCalls } from "./walk-calls.ts";

const DBSIZE = commandNamed("dbsize");

export class SlotSizes {
  /** The walk must use these for its own calls too. It then waits only once for a slot that has no leader. */
  readonly parts: Parts;
  readonly #world: CallWorld;
  readonly #calls: WalkCalls;
  readonly #table: TableView;
  readonly #argv: Argv;

  /** @param argv the walk's command, which names the database. */
  constructor(world: CallWorld, calls: WalkCalls, { table, argv }: { table: TableView; argv: Argv }) {
    this.parts = new Parts(world);
    this.#world = world;
    this.#calls = calls;
    this.#table = table;
    this.#argv = argv;
  }

  /** Whether reading the slots one by one would cost round trips: to their leaders, or for the commits of the table's writes. */
  costsRoundTrips(slots: readonly number[]): boolean {
    const { id, isConsistent } = this.#table;
    const { local, routes } = this.#world;
    return (
      isConsistent || local.isSynchronous(id) || slots.some((slot) => routes.table?.peerOf(id, slot) !== undefined)
    );
  }

  /** Returns the slots' record counts, in one round trip. A slot that cannot be reached or gives an error counts as infinite. */
  async count(slots: readonly number[]): Promise<number[]> {
    const argv = this.#argv.derive("DBSIZE");
    const asked = slots.filter((slot) => this.#isReachable(slot));
    const calls = asked.map((slot) => commandCall({ table: this.#table, slot, protocol: 2 }, DBSIZE, argv));
    const replies = await this.#calls.ask(calls, this.parts);
    const replyOf = new Map(asked.map((slot, i) => [slot, replies[i]]));
    return slots.map((slot) => {
      const reply = replyOf.get(slot);
      return reply === undefined || isErrorReply(reply) ? Number.POSITIVE_INFINITY : headerNumber(reply, 0);
    });
  }

  /** Yields all slots in order, in groups that may be read at the same time. A group is one slot, or has at most ROUND_RECORDS. */
  async *groups(slots: readonly number[]): AsyncGenerator<readonly number[]> {
    for (let from = 0; from < slots.length; from += ROUND_SLOTS) {
      const slice = slots.slice(from, from + ROUND_SLOTS);
      const sizes = slice.length > 1 && this.costsRoundTrips(slice) ? await this.count(slice) : [];
      let group: number[] = [];
      let recordCount = 0;
      for (const [i, slot] of slice.entries()) {
        const size = sizes[i] ?? Number.POSITIVE_INFINITY;
        if (group.length > 0 && recordCount + size > ROUND_RECORDS) {
          yield group;
          group = [];
          recordCount = 0;
        }
        group.push(slot);
        recordCount += size;
      }
      yield group;
    }
  }

  #isReachable(slot: number): boolean {
    const { routes, forwardingClient } = this.#world;
    const { id, isConsistent } = this.#table;
    const node = routes.table?.peerOf(id, slot);
    return node === undefined ? routes.isLocal(id, slot) : forwardingClient.find(node, isConsistent) !== undefined;
  }
}
