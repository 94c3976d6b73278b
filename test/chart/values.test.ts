/** Checks that the chart's schema rejects invalid values before rendering, with an error that names the value. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { CHART, hasHelm, render } from "./helm.ts";

/** Invalid values: the value's path, the value, and a word that the error message must contain. */
const REFUSED: readonly (readonly [path: string, value: unknown, words: string])[] = [
  ["replica", 2, "replica"],
  ["replicas", "two", "replicas"],
  ["replicas", -1, "replicas"],
  ["replicas", 11, "replicas"],
  ["image.repository", "", "repository"],
  ["image.repository", "with space", "repository"],
  ["image.repo", "pika", "repo"],
  ["image.tag", "a/b", "tag"],
  ["image.digest", "sha256:1", "digest"],
  ["image.pullPolicy", "Sometimes", "pullPolicy"],
  ["operandImage", "pika@1", "operandImage"],
  ["etcdImage", "", "etcdImage"],
  ["imagePullSecrets", ["registry"], "imagePullSecrets"],
  ["watchNamespaces", "one", "watchNamespaces"],
  ["watchNamespaces", ["one", "one"], "watchNamespaces"],
  ["watchNamespaces", ["One"], "watchNamespaces"],
  ["clusterDomain", "", "clusterDomain"],
  ["logLevel", "loud", "logLevel"],
  ["extraArgs", "--log-level=debug", "extraArgs"],
  ["env", [{ value: "nameless" }], "env"],
  ["omitUserIds", "yes", "omitUserIds"],
  ["crds.install", "yes", "install"],
  ["crds.keep", false, "keep"],
  ["rbac.create", 1, "create"],
  ["rbac.secrets", "all", "secrets"],
  ["rbac.secretNames", ["A"], "secretNames"],
  ["rbac.namespaceDeletion", "no", "namespaceDeletion"],
  ["flowControl.concurrencyShares", 0, "concurrencyShares"],
  ["flowControl.level", "high", "level"],
  ["serviceAccount.annotations", { a: 1 }, "annotations"],
  ["fullnameOverride", "-x", "fullnameOverride"],
  ["resources.limit", { memory: "1Gi" }, "limit"],
  ["networkPolicy.apiServerPorts", [0], "apiServerPorts"],
  ["networkPolicy.apiServerPorts", ["https"], "apiServerPorts"],
  ["monitoring.serviceMonitor.interval", "often", "interval"],
  ["monitoring.runbookBaseUrl", "https://example.com/{{ x }}", "runbookBaseUrl"],
  ["rbac.monitoring", "yes", "monitoring"],
  ["monitoring.grafana", true, "grafana"],
];

describe.runIf(hasHelm())("the chart's values", () => {
  test.each(REFUSED)("the schema refuses an invalid value: %s = %j", (path, value, words) => {
    expect(() => render({ [path]: value })).toThrow(/values don't meet the specifications of the schema/);
    expect(() => render({ [path]: value })).toThrow(words);
  });

  test("every value in the schema has a default, and every default is in the schema", () => {
    interface Schema {
      readonly properties?: Readonly<Record<string, Schema>>;
    }
    const paths = (at: object, prefix: string): string[] => Object.keys(at).map((key) => prefix + key);
    const schema = JSON.parse(readFileSync(join(CHART, "values.schema.json"), "utf8")) as Schema;
    const values = parse(readFileSync(join(CHART, "values.yaml"), "utf8")) as Record<string, object>;
    const { global, enabled, ...properties } = schema.properties ?? {};
    // The schema must also allow `global` and `enabled`, which a parent chart sets in the values of its dependencies.
    expect([global, enabled]).toEqual([expect.anything(), expect.anything()]);
    expect(Object.keys(values)).toEqual(
      Object.keys(properties).toSorted((a, b) => order(values, a) - order(values, b)),
    );
    for (const key of [
      "image",
      "crds",
      "rbac",
      "flowControl",
      "serviceAccount",
      "resources",
      "networkPolicy",
      "monitoring",
    ]) {
      const known = paths(properties[key]?.properties ?? {}, `${key}.`);
      expect(paths(values[key] ?? {}, `${key}.`).toSorted()).toEqual(known.toSorted());
    }
  });
});

function order(values: object, key: string): number {
  return Object.keys(values).indexOf(key);
}
