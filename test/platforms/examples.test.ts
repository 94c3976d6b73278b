/** The examples, and all objects that the operator creates for them, meet the rules of managed platforms. */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { valueAt } from "../../operator/api/v1alpha1/cluster/stored-spec.ts";
import { clusterSpec } from "../../operator/api/v1alpha1/pika-cluster.ts";
import { listLowLimits } from "../../operator/controllers/core/memory-limits.ts";
import { type Rendered, readObjects } from "../chart/helm.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { importBuilders, renderChildren } from "./children.ts";
import { listViolations } from "./platform-rules.ts";

const EXAMPLES = join(import.meta.dirname, "../../examples");
/** The example manifests, except local-backup.yaml. Kubernetes rejects that one, because it archives to a local directory. */
const FILES = globSync("**/*.yaml", { cwd: EXAMPLES }).filter((name) => name !== "local-backup.yaml");
const EVERYTHING = {
  nodes: {},
  backup: { url: "s3://bucket" },
  service: { announce: { type: "LoadBalancer" } },
  monitoring: { serviceMonitor: true, prometheusRule: true },
  networkPolicy: { clients: [{ podSelector: { matchLabels: { app: "shop" } } }] },
};

function pick(objects: readonly Rendered[], kind: string, path: string): unknown[] {
  return objects.filter((object) => object.kind === kind).map((object) => valueAt(object, path.split(".")));
}

test.each(FILES)("%s and its children violate no rule", (name) => {
  const objects = readObjects(readFileSync(join(EXAMPLES, name), "utf8")).filter(({ metadata }) => metadata);
  const specs = pick(objects, "PikaCluster", "spec");
  expect(listViolations([...objects, ...specs.flatMap((spec) => renderChildren(spec))])).toEqual([]);
  expect(specs.flatMap((spec) => listLowLimits(clusterSpec.parse(spec)))).toEqual([]);
});

test("with all optional objects, only the default size of etcd's volumes violates a rule", () => {
  expect(listViolations(renderChildren(EVERYTHING))).toEqual(["Hyperdisk needs 4Gi: demo-etcd"]);
});

const OLD_COMMIT = "1636d83f";
const OLD_VIOLATIONS = "the rules find the violations of production.yaml in release 0.5.0";
test.runIf(hasCommit(OLD_COMMIT, OLD_VIOLATIONS))(OLD_VIOLATIONS, { timeout: 120_000 }, async ({ onTestFinished }) => {
  const copy = new ProgramCopy(OLD_COMMIT, ["examples"]);
  onTestFinished(() => copy.remove());
  const [cluster] = readObjects(readFileSync(copy.path("examples/production.yaml"), "utf8"));
  expect(listViolations(renderChildren(cluster?.spec, "0.5.0", await importBuilders(copy)))).toEqual(
    expect.arrayContaining([
      "Autopilot needs 500m for required anti-affinity: demo-manager",
      "AKS needs unique selectors: demo-nodes",
      "AKS needs both probes: demo-etcd",
      "AKS needs both probes: orders-restore",
      "Istio probes from a link-local address: demo-manager",
      "Istio tunnels to port 15008: demo-nodes",
      "the autoscaler needs evictable volumes: orders-replicator",
    ]),
  );
});

test("with networkPolicy.clients, no pod's tunnel port is open to everybody", () => {
  const rules = pick(renderChildren(EVERYTHING), "NetworkPolicy", "spec.ingress").flat();
  const open = rules.filter((rule) => valueAt(rule, ["from"]) === undefined);
  expect(open).toHaveLength(5);
  expect(JSON.stringify(open)).not.toContain("15008");
});

test("the user's list of evictable volumes is kept, and the user's volumes are not listed otherwise", () => {
  const key = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
  const listed = (spec: object) =>
    valueAt(pick(renderChildren(spec), "StatefulSet", "spec.template.metadata.annotations").at(-1), [key]);
  const annotations = { [key]: "tmp,logs" };
  expect(listed({ nodes: { podTemplate: { volumes: [{ name: "logs", emptyDir: {} }] } } })).toBe("tmp");
  expect(listed({ nodes: { podTemplate: { annotations } } })).toBe("tmp,logs");
  expect(listed({ nodes: {}, inheritedMetadata: { annotations } })).toBe("tmp,logs");
});

// OpenShift's Prometheus for user workloads confines monitors and rules to their own namespace, through
// its settings ignoreNamespaceSelectors and enforcedNamespaceLabel.
test("a cluster's own monitor and alerts need nothing from another namespace", () => {
  const objects = renderChildren(EVERYTHING);
  expect(new Set(objects.map(({ metadata }) => metadata.namespace))).toEqual(new Set(["team"]));
  expect(pick(objects, "ServiceMonitor", "spec.namespaceSelector")).toEqual([undefined]);
  const rules = pick(objects, "PrometheusRule", "spec.groups.0.rules").flat();
  const matchers = rules.flatMap((rule) => String(valueAt(rule, ["expr"])).match(/\bnamespace[=!~]+"[^"]*"/g) ?? []);
  expect(new Set(matchers)).toEqual(new Set(['namespace="team"']));
});
