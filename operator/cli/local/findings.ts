/**
 * Lists the findings about a local cluster that the managers cannot detect:
 * - processes that have failed or restarted,
 * - manifest fields that are not applied until the feature level rises,
 * - files of lost writes in the nodes' directories.
 */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { findDeferred } from "./deferred-fields.ts";
import type { StateDirectory } from "./state-directory.ts";

export function listLocalFindings(state: StateDirectory): Finding[] {
  const record = state.readRecord();
  const nodes = (record?.nodes ?? []).map((_, index) => `node-${index}`);
  return [
    ...(record?.failures ?? []).map((text) =>
      makeFinding("RestoreProcessFailed", { title: "A restore has failed", text }),
    ),
    ...findDeferred(record?.deferred ?? []),
    ...nodes.flatMap((name) => findLostWrites(name, state.dataOf(name))),
    ...(record?.exits ?? []).map(({ name, how, at }) =>
      makeFinding("ProcessRestarted", {
        title: `${name} was restarted`,
        text: `${name} exited at ${at} and was restarted (${how})`,
        remedy: "`pika logs` shows why",
      }),
    ),
    ...nodes.flatMap((name) => findQuarantined(name, state.dataOf(name))),
  ];
}

function findLostWrites(name: string, data: string): Finding[] {
  const folder = join(data, "lost-writes");
  if (!list(folder).some((file) => file.endsWith(".log"))) return [];
  const title = `${name} has writes that were lost in a failover`;
  const remedy = `\`pika lost-writes ${folder}\` prints them; delete the files afterwards`;
  return [makeFinding("LostWritesSaved", { title, text: title, remedy })];
}

function findQuarantined(name: string, data: string): Finding[] {
  return list(data)
    .filter((entry) => entry.startsWith("retired-"))
    .map((entry) =>
      makeFinding("DataQuarantined", {
        title: `${name} has quarantined data`,
        text: `${name} quarantined data in ${join(data, entry)}`,
        remedy: "the directory uses disk space until you delete it",
      }),
    );
}

/** Lists a folder. A missing or unreadable folder, such as another user's, counts as empty. */
function list(folder: string): string[] {
  try {
    return existsSync(folder) ? readdirSync(folder) : [];
  } catch {
    return [];
  }
}
