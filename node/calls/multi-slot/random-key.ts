/**
 * Implements RANDOMKEY for a Range table. Its slots can differ widely in size, so a slot is chosen with a probability
 * proportional to its key count. Counting the keys makes the command as expensive as DBSIZE.
 */

import type { Argv } from "../../base/argv.ts";
import type { Prng } from "../../base/prng.ts";
import { drawByWeight } from "../../base/weighted-draw.ts";
import { commandNamed } from "../../commands/registry.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { headerNumber, isErrorReply, isNilReply } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { renderShort } from "../replies/replies.ts";
import { type CallTarget, commandCall } from "../slot-call.ts";
import { Parts } from "./parts.ts";

const DBSIZE = commandNamed("dbsize");
/** The number of slots that are counted before other work may run. */
const SLOTS_A_SLICE = 128;

interface KeyRequest extends Omit<CallTarget, "slot"> {
  readonly command: DataCommand;
  readonly argv: Argv;
}

export async function askRandomKey(world: CallWorld, request: KeyRequest, random: Prng): Promise<Buffer> {
  const { table, protocol, command, argv } = request;
  const parts = new Parts(world);
  const dbsize = argv.derive("DBSIZE");
  const keyCounts: number[] = [];
  for (let from = 0; from < table.slots; from += SLOTS_A_SLICE) {
    const length = Math.min(SLOTS_A_SLICE, table.slots - from);
    const replies = await parts.ask(
      Array.from({ length }, (_, i) => commandCall({ table, slot: from + i, protocol }, DBSIZE, dbsize)),
    );
    const error = replies.find(isErrorReply);
    if (error !== undefined) return error;
    keyCounts.push(...replies.map((reply) => headerNumber(reply, 0)));
  }
  for (;;) {
    const slot = drawByWeight(keyCounts, random.nextFloat());
    if (slot === undefined) return renderShort(protocol, (reply) => reply.nil());
    const [reply] = (await parts.ask([commandCall({ table, slot, protocol }, command, argv)])) as [Buffer];
    if (!isNilReply(reply)) return reply;
    // The slot's keys have expired or were deleted since they were counted. Draw another slot.
    keyCounts[slot] = 0;
  }
}
