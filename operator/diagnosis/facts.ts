/** What the diagnosis is made from, and what its rules see of that. Pure. */

import type { NamedBackup } from "../../node/meta/api/backup-api.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../node/meta/api/manager-api.ts";
import type { NodeStateWord } from "./node-state.ts";

export type StatusFacts = Pick<
  StatusReply,
  "featureLevel" | "nodes" | "behind" | "moves" | "spread" | "backup" | "storeFault" | "isSettling"
>;
export type TableFacts = Omit<TableReply, "notes" | "findings">;
export type PreviousFinding = Pick<Finding, "reason" | "tables"> & Partial<Pick<Finding, "nodes">>;

export interface ClusterFacts {
  readonly status: StatusFacts;
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableFacts[];
  readonly backups: readonly NamedBackup[];
  /** Findings that need the manager's own state, such as why a failover is blocked. */
  readonly reported: readonly Finding[];
  /** The findings of the last diagnosis. A load near a threshold keeps its finding until it is well below. */
  readonly previous: readonly PreviousFinding[];
  /** The nodes that hold replicas of a table, by name, each with the number of its slots that the node leads. */
  readonly holdersOf: (table: TableFacts) => ReadonlyMap<string, number>;
}

export interface Member extends NodeReply {
  readonly word: NodeStateWord;
}

/** For a table's findings, `tables` is that table, `nodes` are its holders, and their `leads` count only its slots. */
export interface RuleInput extends ClusterFacts {
  /** Without retired ones. */
  readonly nodes: readonly Member[];
}

export type Rule = (input: RuleInput) => Finding[];

export function namesOf(named: readonly { readonly name: string }[]): string[] {
  return named.map(({ name }) => name);
}

/** The last report of a node that is down is no longer true. */
export function listRunning({ nodes }: RuleInput): Member[] {
  return nodes.filter(({ isAlive, word }) => isAlive && word !== "down");
}
