/** Runs Helm on this checkout's charts. Uses the Helm from `make test-tools`, or the one on the PATH. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { missingPrograms, programPath } from "../kube/tool-cache.ts";
import { canRun } from "../support/not-run.ts";

export const CHART = join(import.meta.dirname, "../../charts/pika-operator");
export const CLUSTER_CHART = join(import.meta.dirname, "../../charts/pika");

/** A Kubernetes object that a chart renders. Only the fields that the tests use are typed. */
export interface Rendered {
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly [field: string]: unknown;
}

/** Returns whether Helm is available. If it is missing, prints a notice, or throws under CI=true. */
export function hasHelm(): boolean {
  const isThere = missingPrograms(["helm"]).length === 0;
  return canRun("tests of the chart", isThere ? "" : "no Helm 4: run make test-tools, or put it on the PATH");
}

/** Runs Helm and returns its stdout. Throws with Helm's error output if it fails. */
export function helm(args: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(programPath("helm"), args, {
    encoding: "utf8",
    timeout: 120_000,
  });
  if (status !== 0) throw new Error(`helm ${args.slice(0, 3).join(" ")}: ${error?.message ?? stderr}`);
  return stdout;
}

/** Converts a map from value paths to values into Helm's `--set-json` flags. */
export function valueFlags(values: Readonly<Record<string, unknown>>): string[] {
  return Object.entries(values).flatMap(([path, value]) => ["--set-json", `${path}=${JSON.stringify(value)}`]);
}

interface RenderOptions {
  readonly release?: string;
  readonly flags?: readonly string[];
}

/** Renders the operator's chart to YAML. The keys of `values` are paths such as `crds.install`. */
export function render(values: Readonly<Record<string, unknown>>, options: RenderOptions = {}): string {
  const { release = "pika-operator", flags = [] } = options;
  return helm(["template", release, CHART, "--namespace", "pika-system", ...flags, ...valueFlags(values)]);
}

/** Parses multi-document YAML into objects, skipping empty documents. */
export function readObjects(text: string): readonly Rendered[] {
  return parseAllDocuments(text)
    .map((document) => ("toJS" in document ? (document.toJS() as Rendered | null) : null))
    .filter((object) => object !== null);
}
