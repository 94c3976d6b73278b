/** The quickstart for tests on Kubernetes that are not about passwords, and whose clients do not log in. */

import { parseAllDocuments } from "yaml";
import { spreadQuickstart } from "../../support/processes/spread-quickstart.ts";

/** Returns the quickstart's manifests with leaders on all nodes, and with the table `default` open. */
export function readOpenQuickstart(): object[] {
  return parseAllDocuments(spreadQuickstart()).map((document) => {
    if (document.getIn(["metadata", "name"]) === "default") document.setIn(["spec", "access"], "Open");
    return document.toJS() as object;
  });
}
