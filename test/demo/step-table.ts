/** Formats the table that `make demo-kube` prints, and checks each step against the product's guarantees. */

import type { LoadReport } from "../kube/stage/pod-load.ts";

export interface Step {
  readonly name: string;
  readonly seconds: number;
  /** The report of the clients that wrote during the step. */
  readonly load?: LoadReport;
  /** The number of acknowledged writes that were read back after the step, and the faults found in them. */
  readonly check?: { readonly checked: number; readonly faults: readonly string[] };
  /** The longest pause of writes that the step may cause. */
  readonly pauseLimitMs?: number;
}

const HEAD = [
  "| step | s | writes | error replies | reconnects | longest pause of a write, ms | lost, doubled or reordered |",
  "|---|---|---|---|---|---|---|",
];

/** Formats the steps as a Markdown table with one row per step. */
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

/**
 * Returns a line for each guarantee that the step broke: no error replies, no long pause, and no lost,
 * doubled or reordered write.
 */
export function listBrokenPromises({ name, load, check, pauseLimitMs = Infinity }: Step): string[] {
  const broken: string[] = [];
  const errors = Object.entries(load?.errorReplies ?? {});
  if (errors.length > 0) broken.push(formatErrors(errors));
  if (load && load.longestWaitMs > pauseLimitMs) {
    broken.push(`a write waited longer than ${pauseLimitMs} ms: ${load.longestWait}`);
  }
  return [...broken, ...(check?.faults ?? [])].map((text) => `${name}: ${text}`);
}
