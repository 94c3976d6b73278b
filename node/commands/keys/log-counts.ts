/** PIKA LOGS. Comparing two of its replies shows whether a table was written to in between (docs/formats/import-state.md). */

import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { NO_KEYS } from "../table/keys.ts";

function executeLogs({ reply, tx: { slot }, logCountsOf }: DataContext): void {
  const counts = slot === undefined ? undefined : logCountsOf?.(slot);
  if (slot === undefined || counts === undefined) {
    reply.error("ERR PIKA LOGS can run only at a slot's leader");
    return;
  }
  const row = [slot, counts.term, counts.index, counts.noops, counts.fieldExpiries, counts.evictions];
  reply.array(1);
  reply.array(row.length);
  for (const number of row) reply.integer(number);
}

export const logCountCommands: readonly DataCommand[] = defineCommands("server", [
  {
    name: "pika|logs",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: NO_KEYS,
    execute: executeLogs,
    fanOut: { over: "leaders", join: "rows" },
    traits: ["leaderOnly"],
    docs: "7.0.0 | O(1) for each slot | Returns for each slot its number, term and last log index, and how many entries its leader has made for no-ops, expired fields and evictions.",
  },
]);
