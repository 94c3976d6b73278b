/** What is worth a look on this machine and no manager knows: how processes of a local cluster ended, and data set aside. */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describeDeferred } from "./deferred-fields.ts";
import type { StateDirectory } from "./state-directory.ts";

/** Sentences for `pika status`; none where nothing is. */
export function localNotes(state: StateDirectory): string[] {
  const record = state.readRecord();
  const exits = (record?.exits ?? []).map(({ name, how, at }) => `${name} exited at ${at} and was restarted (${how})`);
  const nodes = (record?.nodes ?? []).map((_, index) => `node-${index}`);
  return [
    ...describeDeferred(record?.deferred ?? []),
    ...(record?.failures ?? []),
    ...exits,
    ...nodes.flatMap((name) => notesOf(name, state.dataOf(name))),
  ];
}

function notesOf(name: string, data: string): string[] {
  const lostWrites = join(data, "lost-writes");
  const retired = list(data).filter((entry) => entry.startsWith("retired-"));
  const notes = retired.map(
    (entry) => `${name} quarantined data in ${join(data, entry)}: the directory uses disk space until you delete it`,
  );
  if (!list(lostWrites).some((file) => file.endsWith(".log"))) return notes;
  return [
    ...notes,
    `${name} has writes that were lost in a failover: \`pika lost-writes ${lostWrites}\` prints them; delete the files afterwards`,
  ];
}

/** Another user's data are none of ours. */
function list(folder: string): string[] {
  try {
    return existsSync(folder) ? readdirSync(folder) : [];
  } catch {
    return [];
  }
}
