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
  // Only the first member needs the dependency. The ring of links makes the other members depend on the first.
  if (members[0] !== undefined) writer.appendDependency(members[0].log, stamp);
  if (members.length <= 1) {
    for (const member of members) writer.appendAll(member.log, stamp, member);
    return;
  }
  const links = members.map(({ log }) => ({ slot: log.slot, term: log.leadTerm, index: log.index + 1 }));
  appendAsOne(writer, () => {
    for (let i = 0; i < members.length; i++) {
      const { log, commands, isLent } = members[i] as SlotCommands;
      writer.appendAll(log, stamp, { commands, isLent, link: links[(i + 1) % links.length] });
    }
  });
}

/** Wraps the records of `append` in a begin and an end record. They must stay in one segment, so none may be staged (staging.ts). */
export function appendAsOne(writer: LogWriter, append: () => void): void {
  writer.appendFramed(BEGIN);
  try {
    append();
  } finally {
    writer.appendFramed(END);
  }
}
