/** Faults that keep the desired state from taking effect: a failing metadata store, missing nodes and lagging nodes. Pure. */

import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { SUPPORTED_NODES } from "../../../node/meta/schemas.ts";
import type { RuleInput, TableFacts } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { joinNames } from "../wording.ts";

export function describeSettling(text: string): Finding {
  return makeFinding("ManagerSettling", { title: "The manager is waiting to hear from the nodes", text });
}

export function findStoreFault({ status: { storeFault } }: RuleInput): Finding[] {
  if (storeFault === undefined) return [];
  return [makeFinding("EtcdNoSpace", { title: "The metadata store takes no writes", text: storeFault })];
}

export function findMemberCount({ status }: RuleInput): Finding[] {
  const { desired, registered } = status.nodes;
  if (registered > desired) {
    const text = `${countOf(registered, "node is a member", "nodes are members")}, but the desired number is ${desired}`;
    return [makeFinding("NodesSurplus", { title: "The cluster has more nodes than desired", text })];
  }
  if (registered === desired) return [];
  const title = `${countOf(desired - registered, "node")} ${desired - registered === 1 ? "is" : "are"} missing`;
  return [
    makeFinding("NodesMissing", {
      title,
      text: `${desired - registered} of ${countOf(desired, "node")} ${pluralize(desired - registered, "has", "have")} not registered`,
    }),
  ];
}

export function findUnsupportedSize({ status }: RuleInput): Finding[] {
  const count = Math.max(status.nodes.desired, status.nodes.registered);
  if (count <= SUPPORTED_NODES) return [];
  return [
    makeFinding("TooManyNodes", {
      title: "The cluster is larger than the supported size",
      text: `${countOf(count, "node is", "nodes are")} more than the ${SUPPORTED_NODES} that are tested and supported`,
      remedy: "use fewer and larger nodes, or divide the tables among several clusters",
    }),
  ];
}

export function findUnapplied(input: RuleInput): Finding[] {
  const { config = [], credentials = [] } = input.status.behind ?? {};
  return [
    ...describeLag(input, config, "the current options"),
    ...describeLag(input, credentials, "the current passwords"),
  ];
}

/**
 * Reports the nodes that have not applied the table's current passwords yet.
 * Every node authenticates the table's clients, even without a replica of it. So `input` must have all nodes of the cluster.
 */
export function findUnappliedPasswords(input: RuleInput, { name, spec, behind = [] }: TableFacts): Finding[] {
  const what = `the table's current ${spec.users ? "users and passwords" : "password"}`;
  return describeLag(input, behind, what).map((finding) => ({ ...finding, tables: [name] }));
}

/** Reports the ready nodes that have not applied a change yet. A node that is not ready has its own finding. */
function describeLag(input: RuleInput, behind: readonly string[], what: string): Finding[] {
  const nodes = behind.filter((name) => input.nodes.some((node) => node.name === name && node.word === "ready"));
  if (nodes.length === 0) return [];
  const text = `${joinNames(nodes)} ${nodes.length === 1 ? "has" : "have"} not applied ${what} yet`;
  return [makeFinding("Applying", { title: text, text, nodes })];
}
