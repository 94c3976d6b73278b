import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { nodeOptions } from "../../node/options/node-options.ts";
import { readManifest } from "../../operator/api/v1alpha1/manifest.ts";
import { planLocalCluster } from "../../operator/cli/local/plan.ts";
import { releasePath, releasesWith } from "./releases.ts";

/** These example files have objects of other kinds, so only Kubernetes reads them. */
const FOREIGN = ["import-job.yaml", "external-secrets.yaml", "team.yaml"];

const examples = releasesWith("examples").flatMap((release) => {
  const folder = releasePath(release, "examples");
  const names = readdirSync(folder).filter((name) => name.endsWith(".yaml") && !FOREIGN.includes(name));
  return names.map((name) => [release, name, readFileSync(join(folder, name), "utf8")] as const);
});

test.each(examples)("%s: %s is read unchanged", (_release, name, text) => {
  const manifest = readManifest([{ name, text }]);
  expect(manifest.problems).toEqual([]);
  expect(manifest.clusters.length).toBeGreaterThan(0);
});

/** The examples that each release's README runs on a single machine. */
const LOCAL = ["quickstart.yaml", "more.yaml"];

test.each(examples.filter(([, name]) => LOCAL.includes(name)))("%s: %s runs on one machine", (_release, name, text) => {
  const options = { portBase: 9200, hasEtcd: false, nodeOptions };
  expect(planLocalCluster(readManifest([{ name, text }]), options)).toMatchObject({ ok: true });
});
