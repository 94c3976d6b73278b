/** The input types of the diagnosis and of its rules. Pure. */

import type { NamedBackup } from "../../node/meta/api/backup-api.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../node/meta/api/manager-api.ts";
import type { NodeStateWord } from "./node-state.ts";

export type StatusFacts = Pick<
  StatusReply,
  "nodes" | "behind" | "moves" | "spread" | "backup" | "storeFault" | "isSettling"
>;
export type TableFacts = Omit<TableReply, "notes" | "findings">;
export type PreviousFinding = Pick<Finding, "reason" | "tables"> & Partial<Pick<Finding, "nodes">>;

export interface ClusterFacts {
  readonly status: StatusFacts;
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableFacts[];
  readonly backups: readonly NamedBackup[];
  /**
   * The findings that the manager supplies itself, because they depend on its internal state.
   * An example is why a failover is blocked.
   */
  readonly reported: readonly Finding[];
  /**
   * The findings of the previous diagnosis.
   * Rules keep such a finding until the load is well below its threshold, to avoid flapping.
   */
  readonly previous: readonly PreviousFinding[];
  /**
   * Returns the nodes that hold a replica of `table`.
   * The map goes from a node's name to the number of the table's slots that the node leads.
   */
  readonly holdersOf: (table: TableFacts) => ReadonlyMap<string, number>;
}

export interface Member extends NodeReply {
  readonly word: NodeStateWord;
}

/**
 * The input of a diagnosis rule. When a single table is diagnosed, the input is narrowed to that table:
 * - `tables` has only that table.
 * - `nodes` has only the nodes that hold its replicas.
 * - Each node's `leads` counts only that table's slots.
 */
export interface RuleInput extends ClusterFacts {
  /** The nodes that are not retired. */
  readonly nodes: readonly Member[];
}

export type Rule = (input: RuleInput) => Finding[];

export function namesOf(named: readonly { readonly name: string }[]): string[] {
  return named.map(({ name }) => name);
}

/** Returns the nodes that are up. Only their load reports are current. */
export function listRunning({ nodes }: RuleInput): Member[] {
  return nodes.filter(({ isAlive, word }) => isAlive && word !== "down");
}
