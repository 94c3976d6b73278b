/** Reports standbys that do not follow their source, do not serve yet, or would behave unexpectedly after a promotion. Pure. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { RuleInput, TableFacts } from "../facts.ts";
import { type Explanation, makeFinding } from "../finding.ts";
import type { Reason } from "../reasons.ts";

/** The `problem.reason` of a standby that works, but is too far behind its source. */
export const LAGGING = "Lagging";

export function findStandbyFaults({ tables }: RuleInput): Finding[] {
  return tables.flatMap((table) => [...judge(table)]);
}

function* judge({ name, spec, standby }: TableFacts): Iterable<Finding> {
  if (standby === undefined) return;
  const { state, problem, shortfall, isSourceTogether, isSourceReadOnly } = standby;
  const finding = (reason: Reason, predicate: string, explanation: Partial<Explanation> & { text: string }) =>
    makeFinding(reason, { title: `Table ${name} ${predicate}`, tables: [name], ...explanation });
  if (problem?.reason === LAGGING) yield finding("StandbyLagging", "lags behind its source", { text: problem.message });
  else if (problem) {
    const predicate = state === "Promoting" ? "cannot be promoted yet" : "does not follow its source";
    yield finding("StandbyFailing", predicate, { text: problem.message });
  } else if (state === "Waiting")
    yield finding("StandbyFilling", "waits for its source", {
      text: "does not exist for clients until the replicator has found its source in the archive",
    });
  else if (state === "Filling")
    yield finding("StandbyFilling", "is being filled", {
      text: "refuses reads until every slot has its source's data",
    });
  if (shortfall && spec.replicaOf) {
    yield finding("PromotionIncomplete", "may lack writes of its source", {
      text: `was promoted without all of its source's writes: ${shortfall.message}`,
      remedy: "remove spec.replicaOf to dismiss this",
    });
  }
  if (isSourceReadOnly && state === "Following") {
    yield finding("StandbySourceReadOnly", "follows a read-only table", {
      text: "gets no writes, because its source is read-only, as the old primary is after a planned switch",
      remedy: "if the clients have moved to another table, create this standby again with that table as its source",
    });
  }
  if (isSourceTogether && spec.leaders !== "Together") {
    yield finding("StandbyNotTogether", "spreads its leaders, unlike its source", {
      text: "its source has leaders Together, so transactions and scripts over several slots can fail after a promotion",
      remedy: "set spec.leaders to Together",
    });
  }
}
