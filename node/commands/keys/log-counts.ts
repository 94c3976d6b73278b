/**
 * PIKA LOGS and PIKA HISTORY. Comparing two replies to the first shows whether a table was written to in between, and comparing
 * two to the second whether it has lost writes (docs/formats/import-state.md).
 */

import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { NO_KEYS } from "../table/keys.ts";

function executeLogs({ reply, tx: { slot }, logCountsOf }: DataContext): void {
  const counts = slot === undefined ? undefined : logCountsOf?.(slot);
  if (slot === undefined || counts === undefined) {
    reply.error("ERR PIKA LOGS can run only at a slot's leader");
    return;
  }
  writeRow(reply, [slot, counts.term, counts.index, counts.noops, counts.fieldExpiries, counts.evictions]);
}

function executeHistory({ reply, tx: { slot }, logHistoryOf }: DataContext): void {
  const log = slot === undefined ? undefined : logHistoryOf?.(slot);
  if (slot === undefined || log === undefined) reply.error("ERR PIKA HISTORY can run only at a slot's leader");
  else writeRow(reply, [slot, log.leadTerm, log.term, log.index, log.leadOrigin.term, log.leadOrigin.index]);
}

function writeRow(reply: DataContext["reply"], row: readonly number[]): void {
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
  {
    name: "pika|history",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: NO_KEYS,
    execute: executeHistory,
    fanOut: { over: "leaders", join: "rows" },
    traits: ["leaderOnly"],
    docs: "7.0.0 | O(1) for each slot | Returns for each slot its number, its leader's term, and the term and index of its last log entry, now and when that leader began.",
  },
]);
