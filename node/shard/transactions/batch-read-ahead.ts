/** Starts the disk reads of an EXEC's later commands, so that they overlap on a remote disk. */

import { beginShortTry, endShortTry } from "../../commands/steps/in-steps.ts";
import { needOf } from "../../commands/table/command.ts";
import { slotOfKey } from "../../commands/table/key-slots.ts";
import type { Loads } from "../../engine/transactions/loads.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import type { BatchStep } from "../executor.ts";
import { dryRun } from "../misses/dry-run.ts";
import type { ShardNode } from "../shard-node.ts";
import type { SlotData } from "../slot-data.ts";

/** A command with more arguments is too expensive to try ahead. */
const MAX_ARGUMENTS = 8;
/** How many commands are read ahead. */
export const STEPS_AHEAD = 256;
/** The time that the dry runs after one miss may take. */
const DRY_RUNS_MS = 10;

export interface BatchSlots {
  readonly layout: SlotLayout;
  readonly dataOf: (slot: number) => SlotData | undefined;
}

/** Prefetches the records of the commands that have one key. A command with more keys loads them together when it misses. */
export function readRecordsAhead(steps: readonly BatchStep[], slots: BatchSlots): void {
  for (const step of steps) {
    const { argv } = step;
    const at = onlyKeyOf(step);
    if (at === undefined) continue;
    const key = { buf: argv.buf, start: argv.start(at), end: argv.end(at) };
    slots
      .dataOf(slotOfKey(argv, at, slots.layout))
      ?.readAhead({ database: argv.database, key, need: needOf(step.command, argv) });
  }
}

/** Loads the next page that each small command on a collection lacks, and returns the loads. No transaction may be open. */
export function readPagesAhead(
  { stamp, deps }: ShardNode,
  steps: readonly BatchStep[],
  { layout, dataOf, reply, loads }: BatchSlots & { readonly reply: ReplyWriter; readonly loads: Loads },
): Promise<void>[] {
  const endMs = deps.clock.monotonicMs() + DRY_RUNS_MS;
  const loading: Promise<void>[] = [];
  for (const step of steps) {
    const { command, argv } = step;
    const at = onlyKeyOf(step);
    if (at === undefined || !command.isQuick || command.isRandom || argv.count > MAX_ARGUMENTS) continue;
    const data = dataOf(slotOfKey(argv, at, layout));
    if (data === undefined || command.group === "string" || command.group === "generic") continue;
    data.begin(stamp, loads);
    beginShortTry();
    if (dryRun(step, { tx: data.tx, stamp, reply })) data.rollback();
    else loading.push(data.rollbackMiss());
    endShortTry();
    if (deps.clock.monotonicMs() > endMs) break;
  }
  return loading;
}

function onlyKeyOf({ command: { hasOneKey, keys }, argv }: BatchStep): number | undefined {
  return hasOneKey && keys.kind === "range" && keys.first < argv.count ? keys.first : undefined;
}
