/** The chart for a cluster, and the objects that the operator creates for it, meet the rules of managed platforms. */

import { expect, test } from "vitest";
import { CLUSTER_CHART, hasHelm, helm, readObjects } from "../chart/helm.ts";
import { renderChildren } from "./children.ts";
import { listViolations } from "./platform-rules.ts";

test.runIf(hasHelm())("the chart for a cluster violates no rule with its default values", () => {
  const objects = readObjects(helm(["template", "demo", CLUSTER_CHART]));
  const cluster = objects.find(({ kind }) => kind === "PikaCluster");
  expect(listViolations([...objects, ...renderChildren(cluster?.spec)])).toEqual([]);
});
