/** What is made from the Helm charts: their archives, the index of a chart repository, and install.yaml for people without Helm. */

import { copyFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { CHARTS, inTemporaryFolder, ROOT, readVersion } from "./checkout.ts";
import type { Destination } from "./destination.ts";

/** Runs helm and returns its output. */
export type Helm = (args: readonly string[]) => string;

const NAMESPACE = `apiVersion: v1
kind: Namespace
metadata:
  name: pika-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
`;

/** The rendered chart, after its namespace. @param image `repository[:tag][@digest]`, or "" for the chart's own. */
export function installManifest(helm: Helm, image: string, chart: string = join(ROOT, "charts/pika-operator")): string {
  const [, repository = "", tag = "", digest = ""] = /^(.+?)(?::([^:/@]+))?(?:@(sha256:.+))?$/.exec(image) ?? [];
  const values = repository === "" ? [] : ["--set-json", `image=${JSON.stringify({ repository, tag, digest })}`];
  const objects = helm(["template", "pika-operator", chart, "--namespace", "pika-system", "--skip-tests", ...values]);
  return `# The Pika operator: kubectl apply --server-side -f install.yaml\n${NAMESPACE}${objects}`;
}

interface ChartOptions extends Destination {
  readonly out: string;
  /** The text of the previous release's index, whose entries are kept, or "". */
  readonly previousIndex: string;
}

/** Writes the archives, index.yaml and install.yaml. Each archive's default image is the release's. */
export function writeCharts(helm: Helm, { out, repository, url, previousIndex }: ChartOptions): void {
  const archiveOf = (name: string): string => `${name}-${readVersion()}.tgz`;
  inTemporaryFolder((stage) => {
    for (const [name, repositoryPath] of Object.entries(CHARTS)) {
      const chart = join(stage, name);
      cpSync(join(ROOT, "charts", name), chart, { recursive: true });
      copyFileSync(join(ROOT, "LICENSE"), join(chart, "LICENSE"));
      const values = parseDocument(readFileSync(join(chart, "values.yaml"), "utf8"));
      values.setIn(repositoryPath, repository);
      writeFileSync(join(chart, "values.yaml"), values.toString({ lineWidth: 0 }));
      helm(["package", chart, "--destination", stage]);
    }
    const previous = join(stage, "previous.yaml");
    writeFileSync(previous, previousIndex);
    helm(["repo", "index", stage, "--url", url, ...(previousIndex === "" ? [] : ["--merge", previous])]);
    for (const file of [...Object.keys(CHARTS).map(archiveOf), "index.yaml"])
      copyFileSync(join(stage, file), join(out, file));
  });
  writeFileSync(join(out, "install.yaml"), installManifest(helm, "", join(out, archiveOf("pika-operator"))));
}
