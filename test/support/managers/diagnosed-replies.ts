/** Adds findings to made-up replies of the managers, by the rules that a manager runs. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import { diagnose } from "../../../operator/diagnosis/diagnose.ts";
import { describeSettling } from "../../../operator/diagnosis/rules/control-plane.ts";

export interface Replies {
  readonly status: StatusReply;
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableReply[];
  /** The findings of the previous diagnosis. */
  readonly previous?: readonly Finding[];
}

/** Every node is taken to hold a replica of every table. */
function diagnoseReplies({ status, nodes, tables, previous = [] }: Replies) {
  const reported = status.isSettling ? [describeSettling("this manager was just elected")] : [];
  const holdersOf = () => new Map(nodes.map(({ name, leads }) => [name, leads]));
  return diagnose({ status, nodes, tables, backups: [], previous, reported, holdersOf });
}

export function findingsOfCluster(replies: Replies): Finding[] {
  return diagnoseReplies(replies).ofCluster();
}

export function findingsOfTable(replies: Replies, table: TableReply): Finding[] {
  return diagnoseReplies({ ...replies, tables: [table] }).ofTable(table);
}

/** Returns the replies with the findings of the status and of each table filled in. */
export function withFindings<T extends Replies>(replies: T): T {
  const { ofCluster, ofTable } = diagnoseReplies(replies);
  const tables = replies.tables.map((table) => ({ ...table, findings: ofTable(table) }));
  return { ...replies, status: { ...replies.status, findings: ofCluster() }, tables };
}
