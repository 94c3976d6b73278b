/**
 * Lists the findings about a local cluster that the managers cannot detect:
 * - processes that have failed or restarted,
 * - files of lost writes in the nodes' directories, and directories that do not answer.
 */

import { join } from "node:path";
import { countOf } from "../../../node/base/text/count-of.ts";
import { quoteWord } from "../../../node/base/text/quote-word.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { describeLostWrites } from "../../diagnosis/gather-findings.ts";
import { ANSWER_MS, listNodeFiles } from "./node-files.ts";
import type { ClusterRecord, StateDirectory } from "./state-directory.ts";

/** A process is in a crash loop if it has exited this many times in a row, each within CRASH_GAP_MS of the last. */
const CRASH_LOOP_COUNT = 3;
const CRASH_GAP_MS = 60_000;

export type RecordedExit = NonNullable<ClusterRecord["exits"]>[number];

interface NodeFiles {
  readonly name: string;
  readonly data: string;
  /** The lost writes and quarantined directories below `data`. Undefined if the volume does not answer. */
  readonly paths: readonly string[] | undefined;
}

/** @param nowMs the wall-clock time. */
export async function listLocalFindings(state: StateDirectory, nowMs: number): Promise<Finding[]> {
  const record = state.readRecord();
  const processes = new Map(record?.nodes.map(({ name }, index) => [`node-${index}`, name]));
  const nodes = await Promise.all(
    [...processes].map(async ([process, name]) => {
      const data = state.dataOf(process);
      return { name, data, paths: await listNodeFiles(data, ["lost-writes/*.log", "retired-*"]) };
    }),
  );
  return [
    ...(record?.failures ?? []).map((text) =>
      makeFinding("RestoreProcessFailed", { title: "A restore has failed", text }),
    ),
    ...nodes.flatMap(findStalled),
    ...nodes.flatMap(findLostWrites),
    ...(record?.exits ?? []).map((exit) => describeRestart(exit, processes.get(exit.name), nowMs)),
    ...nodes.flatMap(findQuarantined),
  ];
}

/** Returns how many times in a row the process has crashed, if it has done so lately, and otherwise 0. */
export function countRecentExits(last: RecordedExit | undefined, nowMs: number): number {
  return last !== undefined && nowMs - Date.parse(last.at) < CRASH_GAP_MS ? (last.count ?? 1) : 0;
}

/** @param node the node's name, if the process is a node. */
function describeRestart(exit: RecordedExit, node: string | undefined, nowMs: number): Finding {
  const { name, how, at } = exit;
  const count = countRecentExits(exit, nowMs);
  return makeFinding("ProcessRestarted", {
    title: `${node ?? name} was restarted`,
    text: `${name} exited at ${at} and was restarted (${how})`,
    remedy: `\`pika logs ${name}\` shows why`,
    nodes: node === undefined ? [] : [node],
    ...(count >= CRASH_LOOP_COUNT && {
      severity: "warning",
      title: `${node ?? name} keeps crashing`,
      figures: [`it has exited ${countOf(count, "time")} in a row`],
    }),
  });
}

function findLostWrites({ name, data, paths = [] }: NodeFiles): Finding[] {
  if (!paths.some((path) => path.startsWith("lost-writes/"))) return [];
  return [describeLostWrites(name, `\`pika lost-writes ${quoteWord(join(data, "lost-writes"))}\``)];
}

function findQuarantined({ name, data, paths = [] }: NodeFiles): Finding[] {
  return paths
    .filter((entry) => entry.startsWith("retired-"))
    .map((entry) =>
      makeFinding("DataQuarantined", {
        title: `${name} has quarantined data`,
        text: `${name} quarantined data in ${join(data, entry)}`,
        remedy: "the directory uses disk space until you delete it",
        nodes: [name],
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
      nodes: [name],
    }),
  ];
}
