/** Lists the findings that `pika status` and the console show for a cluster. Pure. */

import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { NodeReply, StatusReply } from "../../node/meta/api/manager-api.ts";
import { putBlockedFirst } from "./blocked-pods.ts";
import { type CommandTarget, isRemote } from "./commands.ts";
import { makeFinding } from "./finding.ts";
import { mergeFindings } from "./remarks.ts";

export interface FindingSources {
  readonly status: Pick<StatusReply, "findings" | "incidents">;
  readonly nodes: readonly NodeReply[];
  /** Findings about the cluster's processes or pods, which the managers cannot see. */
  readonly processFindings?: readonly Finding[] | undefined;
}

/** Returns the findings of all sources, the most harmful first. */
export function gatherFindings(sources: FindingSources, target: CommandTarget): readonly Finding[] {
  const { status, processFindings = [] } = sources;
  // For a local cluster, `processFindings` reports the files of lost writes themselves, until the user deletes them.
  const seesFiles = target.program === "pika" && !isRemote(target);
  const lostWrites = seesFiles ? [] : findRecentLostWrites(sources, target);
  return putBlockedFirst(mergeFindings(status.findings, [...lostWrites, ...processFindings]));
}

/** Reports the nodes that have saved lost writes, for as long as the managers list that incident. */
function findRecentLostWrites({ status, nodes }: FindingSources, target: CommandTarget): Finding[] {
  const times = new Set(status.incidents?.filter(({ kind }) => kind === "LostWrites").map(({ atMs }) => atMs));
  return nodes
    .filter(({ state, load }) => state !== "retired" && load?.lostWrites && times.has(load.lostWrites.atMs))
    .map(({ name }) => {
      const command = isRemote(target)
        ? "on that node's machine, `pika lost-writes DATA-DIR/lost-writes`"
        : `\`pika lost-writes ${name}\``;
      return describeLostWrites(name, command);
    });
}

/** @param command the words that say how to print the lost writes. */
export function describeLostWrites(node: string, command: string): Finding {
  const title = `${node} has writes that were lost in a failover`;
  const remedy = `${command} prints them; delete the files afterwards`;
  return makeFinding("LostWritesSaved", { title, text: title, remedy, nodes: [node] });
}
