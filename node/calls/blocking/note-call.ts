/**
 * Builds the call for a note. A note is an internal write that records that a blocking read was attempted and found nothing
 * (`BlockingRead.takeNotes`). The note's key must be its argument 1.
 */

import type { Argv } from "../../base/argv.ts";
import { commandNamed } from "../../commands/registry.ts";
import { slotOf } from "../../meta/slot.ts";
import { type CallTarget, type CommandCall, commandCall } from "../slot-call.ts";

export function noteCall({ table }: Pick<CallTarget, "table">, note: Argv): CommandCall {
  const slot = slotOf(note.buf, note.start(1), note.end(1), table);
  return commandCall({ table, slot, protocol: 2 }, commandNamed(note.text(0).toLowerCase()), note);
}
