/** The table that `make demo-kube` prints, and the promises that its rows must keep. */

import type { LoadReport } from "../kube/stage/pod-load.ts";

export interface Step {
  readonly name: string;
  readonly seconds: number;
  /** What clients saw that wrote meanwhile. */
  readonly load?: LoadReport;
  /** How many acknowledged writes were read back after it, and what was wrong with them. */
  readonly check?: { readonly checked: number; readonly faults: readonly string[] };
  /** Whether something failed without warning. Writes that were under way may then have an unknown outcome. */
  readonly isFailure?: boolean;
  /** The longest that one write may wait. */
  readonly pauseLimitMs?: number;
}

const HEAD = [
  "| step | s | writes | error replies | reconnects | longest pause of a write, ms | lost, doubled or reordered |",
  "|---|---|---|---|---|---|---|",
];

/** A Markdown table, a row for each step. */
export function formatSteps(steps: readonly Step[]): string {
  return [...HEAD, ...steps.map((step) => `| ${cellsOf(step).join(" | ")} |`)].join("\n");
}

function cellsOf({ name, seconds, load, check }: Step): (string | number)[] {
  const seen = load
    ? [formatErrors(Object.entries(load.errorReplies)) || "none", load.reconnects, load.longestWaitMs.toFixed(0)]
    : ["", "", ""];
  return [name, seconds.toFixed(1), check?.checked ?? "", ...seen, check ? check.faults.join("; ") || "none" : ""];
}

function formatErrors(errors: readonly (readonly [kind: string, count: number])[]): string {
  return errors.map(([kind, count]) => `${count} × ${kind.replace(/:.*/, "").replaceAll("|", "/")}`).join(", ");
}

/** A line for each promise that the step broke. */
export function listBrokenPromises({ name, load, check, isFailure, pauseLimitMs = Infinity }: Step): string[] {
  const broken: string[] = [];
  const errors = Object.entries(load?.errorReplies ?? {}).filter(
    ([kind]) => !(isFailure && kind.startsWith("ERR outcome unknown")),
  );
  if (errors.length > 0) broken.push(formatErrors(errors));
  if (load && load.longestWaitMs > pauseLimitMs) {
    broken.push(`a write waited longer than ${pauseLimitMs} ms: ${load.longestWait}`);
  }
  return [...broken, ...(check?.faults ?? [])].map((text) => `${name}: ${text}`);
}
