/**
 * Lists the findings about a local cluster that the managers cannot detect:
 * - processes that have failed or restarted,
 * - files of lost writes in the nodes' directories, and directories that do not answer.
 */

import { join } from "node:path";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { ANSWER_MS, listNodeFiles } from "./node-files.ts";
import type { StateDirectory } from "./state-directory.ts";

interface NodeFiles {
  readonly name: string;
  readonly data: string;
  /** The lost writes and quarantined directories below `data`. Undefined if the volume does not answer. */
  readonly paths: readonly string[] | undefined;
}

export function listLocalFindings(state: StateDirectory): Finding[] {
  const record = state.readRecord();
  const nodes = (record?.nodes ?? []).map((_, index) => {
    const name = `node-${index}`;
    const data = state.dataOf(name);
    return { name, data, paths: listNodeFiles(data, ["lost-writes/*.log", "retired-*"]) };
  });
  return [
    ...(record?.failures ?? []).map((text) =>
      makeFinding("RestoreProcessFailed", { title: "A restore has failed", text }),
    ),
    ...nodes.flatMap(findStalled),
    ...nodes.flatMap(findLostWrites),
    ...(record?.exits ?? []).map(({ name, how, at }) =>
      makeFinding("ProcessRestarted", {
        title: `${name} was restarted`,
        text: `${name} exited at ${at} and was restarted (${how})`,
        remedy: "`pika logs` shows why",
      }),
    ),
    ...nodes.flatMap(findQuarantined),
  ];
}

function findLostWrites({ name, data, paths = [] }: NodeFiles): Finding[] {
  const folder = join(data, "lost-writes");
  if (!paths.some((path) => path.startsWith("lost-writes/"))) return [];
  const title = `${name} has writes that were lost in a failover`;
  const remedy = `\`pika lost-writes ${folder}\` prints them; delete the files afterwards`;
  return [makeFinding("LostWritesSaved", { title, text: title, remedy })];
}

function findQuarantined({ name, data, paths = [] }: NodeFiles): Finding[] {
  return paths
    .filter((entry) => entry.startsWith("retired-"))
    .map((entry) =>
      makeFinding("DataQuarantined", {
        title: `${name} has quarantined data`,
        text: `${name} quarantined data in ${join(data, entry)}`,
        remedy: "the directory uses disk space until you delete it",
      }),
    );
}

function findStalled({ name, data, paths }: NodeFiles): Finding[] {
  if (paths !== undefined) return [];
  return [
    makeFinding("DiskSlow", {
      title: `The data directory of ${name} does not answer`,
      text: `listing ${data} takes over ${ANSWER_MS / 1000} s, so lost writes and quarantined data there are not reported`,
      remedy: "check the volume and the kernel log",
    }),
  ];
}
