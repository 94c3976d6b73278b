/** Builds the YAML manifests of a local cluster named `demo`, for tests of backups. */

import { nodeOptions } from "../../../node/options/node-options.ts";
import { readManifest } from "../../../operator/api/v1alpha1/manifest.ts";
import type { LocalPlan } from "../../../operator/cli/local/plan.ts";
import { planManifest } from "../../../operator/cli/local/up.ts";

const HEAD = "apiVersion: pika.io/v1alpha1, kind";

export const clusterText = (fields: string, nodeCount = 1) =>
  `{${HEAD}: PikaCluster, metadata: {name: demo}, spec: {nodes: {replicas: ${nodeCount}}, ${fields}}}\n`;
export const tableText = (name: string, fields = "") =>
  `---\n{${HEAD}: PikaTable, metadata: {name: ${name}}, spec: {clusterRef: {name: demo}, slots: 2, ${fields}}}\n`;
export const namedBackupText = (name: string, fields = "") =>
  `---\n{${HEAD}: PikaBackup, metadata: {name: ${name}}, spec: {clusterRef: {name: demo}, ${fields}}}\n`;
export const secretText = (name: string, stringData: Readonly<Record<string, string>>) =>
  `---\n${JSON.stringify({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData })}\n`;

/** Returns the plan that `pika up` makes from these manifests. @throws OperatingError that lists all their problems. */
export function planOf(...texts: readonly string[]): LocalPlan {
  return planManifest(readManifest([{ name: "f", text: texts.join("") }]), {
    portBase: 9200,
    hasEtcd: true,
    nodeOptions,
  });
}
