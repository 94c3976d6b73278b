/** Appends the entries of one transaction between a begin and an end record, so that recovery keeps all of them or none. */

import type { EntryCommands } from "./entry.ts";
import { KIND_GROUP_BEGIN, KIND_GROUP_END } from "./local-record.ts";
import type { SlotLog } from "./log-index.ts";
import { frameRecord } from "./segment.ts";
import type { EntryStamp, LogWriter } from "./writer.ts";

const BEGIN = frameRecord(Buffer.of(KIND_GROUP_BEGIN));
const END = frameRecord(Buffer.of(KIND_GROUP_END));

interface SlotCommands extends Omit<EntryCommands, "link"> {
  readonly log: SlotLog;
}

/** Appends an entry for each slot, and links the entries in a ring. A single entry is appended without a link. */
export function appendGroup(writer: LogWriter, stamp: EntryStamp, members: readonly SlotCommands[]): void {
  // In a consistent table, log that this transaction depends on the table's previous entry. Doing so in the first slot is enough.
  // The transaction's entries link to each other in a ring, so none is kept without the first.
  if (members[0] !== undefined) writer.appendDependency(members[0].log, stamp);
  if (members.length <= 1) {
    for (const member of members) writer.appendAll(member.log, stamp, member);
    return;
  }
  const links = members.map(({ log }) => ({ slot: log.slot, term: log.leadTerm, index: log.index + 1 }));
  appendAsOne(writer, () => {
    for (let i = 0; i < members.length; i++) {
      const { log, commands, receipt, isLent } = members[i] as SlotCommands;
      writer.appendAll(log, stamp, { commands, receipt, isLent, link: links[(i + 1) % links.length] });
    }
  });
}

/**
 * Calls `append` between a begin and an end record, so that recovery keeps all of its records or none.
 * The records must lie in one segment. So `append` must not add a staged entry (staging.ts), which would start a new segment.
 */
export function appendAsOne(writer: LogWriter, append: () => void): void {
  writer.appendFramed(BEGIN);
  try {
    append();
  } finally {
    writer.appendFramed(END);
  }
}
