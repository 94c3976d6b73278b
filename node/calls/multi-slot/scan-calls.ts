/**
 * Runs the SCANs of clients on the slots' records. A call that spans small slots of other nodes asks them in rounds
 * (commands/multi-slot/scan-rounds.ts). It leaves the slots' sizes for the call that continues at its cursor.
 */

import type { Argv } from "../../base/argv.ts";
import { ScanJoin, type SlotQuestion } from "../../commands/multi-slot/scan-join.ts";
import { ScanRounds } from "../../commands/multi-slot/scan-rounds.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { CallWorld } from "../call-world.ts";
import { render } from "../replies/replies.ts";
import { type CallTarget, commandCall, type RunningTask, type SlotCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import { Parts } from "./parts.ts";
import { SlotSizes } from "./slot-sizes.ts";
import { STOPPED, WalkCalls } from "./walk-calls.ts";

/** How long the sizes of slots are passed from call to call. Outdated sizes can make a round read more than the page needs. */
const KEPT_SIZES_MS = 2_000;

interface AskedScan extends Omit<CallTarget, "slot"> {
  readonly command: DataCommand;
  readonly argv: Argv;
}

/** The records that remain in the slots from `cursor` on. */
interface KeptSizes {
  readonly database: number;
  readonly cursor: number;
  readonly sizes: Map<number, number>;
  readonly untilMs: number;
}

export class ScanCalls {
  readonly #world: CallWorld;
  /** One entry for each table. Concurrent scans replace each other's entry, and then fetch the sizes again. */
  readonly #kept = new WeakMap<TableView, KeptSizes>();

  constructor(world: CallWorld) {
    this.#world = world;
  }

  /**
   * Runs a SCAN. Most SCANs need only one slot, which answers at once.
   * The reply is then written directly, and no task is returned.
   */
  run(what: AskedScan, reply: ReplyWriter): RunningTask | undefined {
    const join = new ScanJoin(what.argv, what.table.slots);
    if (this.#findKept(what, join) !== undefined) return this.start(what, join);
    const parts = new Parts(this.#world);
    const first = join.isDone ? [] : parts.run([questionOf(what, join)]);
    if (first instanceof Promise) {
      const asked = {
        reply: first.then(([answer]) => (answer?.length ? answer : STOPPED)),
        finishNow: () => parts.cancel(),
      };
      const calls = new WalkCalls(this.#world, what.table.id);
      return calls.run(async () => {
        join.add(await calls.follow(() => asked));
        return await this.#finish(what, join, calls);
      });
    }
    for (const answer of first) join.add(answer);
    // The SCAN needs more slots, so restart it as an asynchronous task. Discard the first slot's answer.
    // It may show writes that are not logged yet, and only a reply sent in this turn is withheld if logging them fails.
    if (!join.isDone) return this.start(what, new ScanJoin(what.argv, what.table.slots));
    join.write(reply);
    return undefined;
  }

  /** Runs a SCAN as a task. */
  start(what: AskedScan, join: ScanJoin): RunningTask {
    const calls = new WalkCalls(this.#world, what.table.id);
    return calls.run(() => this.#finish(what, join, calls));
  }

  async #finish(what: AskedScan, join: ScanJoin, calls: WalkCalls): Promise<Buffer> {
    const sizes = new SlotSizes(this.#world, calls, what);
    if (!join.isDone && sizes.costsRoundTrips(join.slotsAhead())) await this.#askInRounds(what, join, { calls, sizes });
    while (!join.isDone) join.add((await calls.ask([questionOf(what, join)], sizes.parts))[0] as Buffer);
    return render(this.#world.memory, what.protocol, (reply) => join.write(reply));
  }

  async #askInRounds(
    what: AskedScan,
    join: ScanJoin,
    { calls, sizes }: { readonly calls: WalkCalls; readonly sizes: SlotSizes },
  ): Promise<void> {
    const kept = this.#findKept(what, join);
    if (kept !== undefined) this.#kept.delete(what.table);
    const untilMs = kept?.untilMs ?? this.#world.clock.monotonicMs() + KEPT_SIZES_MS;
    const rounds = new ScanRounds(join, kept?.sizes);
    while (!join.isDone) {
      const unsized = rounds.findUnsized();
      if (unsized.length > 0) rounds.noteSizes(unsized, await sizes.count(unsized));
      else {
        const questions = rounds.next();
        const asked = questions.map((question) => questionOf(what, join, question));
        rounds.add(questions, await calls.ask(asked, sizes.parts));
      }
    }
    if (rounds.sizes.size === 0 || join.cursor === 0) return;
    this.#kept.set(what.table, { database: what.argv.database, cursor: join.cursor, sizes: rounds.sizes, untilMs });
  }

  #findKept({ table, argv }: AskedScan, join: ScanJoin): KeptSizes | undefined {
    const kept = this.#kept.get(table);
    if (kept?.cursor !== join.cursor || kept.database !== argv.database) return undefined;
    return this.#world.clock.monotonicMs() < kept.untilMs ? kept : undefined;
  }
}

function questionOf({ table, protocol, command }: AskedScan, join: ScanJoin, question?: SlotQuestion): SlotCall {
  return commandCall({ table, slot: question?.slot ?? join.slot, protocol }, command, join.question(question));
}
