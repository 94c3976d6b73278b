/** The operator's chart meets the rules of managed platforms. */

import { describe, expect, test } from "vitest";
import { CHART, hasHelm, helm, readObjects, render, valueFlags } from "../chart/helm.ts";
import { renderChildren } from "./children.ts";
import { listViolations } from "./platform-rules.ts";

const BASE = { "crds.install": false };
const MONITORED = { "monitoring.podMonitor.enabled": true, "monitoring.prometheusRule.enabled": true };
const OPENSHIFT = ["--api-versions", "security.openshift.io/v1"];
const BOTH = ["--cluster-service-monitors=true", "--cluster-prometheus-rules=true"];

function notesOf(values: Readonly<Record<string, unknown>>): string {
  return (
    helm(["install", "pika-operator", CHART, "--dry-run=client", ...valueFlags({ ...BASE, ...values })]).split(
      "\nNOTES:",
    )[1] ?? ""
  );
}

describe.runIf(hasHelm())("the operator's chart", () => {
  test.each([{}, { podAnnotations: { a: "b" }, "networkPolicy.metricsFrom": [{ podSelector: {} }] }])(
    "violates no rule with the values %j",
    (values) => {
      expect(listViolations(readObjects(render({ ...BASE, ...values })))).toEqual([]);
    },
  );

  test("prints a trial cluster that violates no rule", () => {
    const [cluster] = readObjects(/<<END\n(.*)\nEND/s.exec(notesOf({}))?.[1] ?? "");
    expect(listViolations(renderChildren(cluster?.spec))).toEqual([]);
  });

  test("warns of a memory limit that is too small for the operator", () => {
    expect(notesOf({ "resources.limits.memory": "64Mi" })).toContain("WARNING: resources.limits.memory is 64Mi");
    expect(notesOf({ "resources.limits.memory": "1Gi" })).not.toContain("WARNING");
  });

  test.each([
    ["on OpenShift", MONITORED, OPENSHIFT, BOTH],
    ["on request", { ...MONITORED, "monitoring.perCluster": true }, [], BOTH],
    ["not elsewhere", MONITORED, [], []],
    ["not without monitoring", {}, OPENSHIFT, []],
    ["not if declined", { ...MONITORED, "monitoring.perCluster": false }, OPENSHIFT, []],
  ])("has the operator create each cluster's monitor and rules: %s", (_when, values, flags, expected) => {
    expect(render({ ...BASE, ...values }, { flags }).match(/--cluster-\S+=true/g) ?? []).toEqual(expected);
  });
});
