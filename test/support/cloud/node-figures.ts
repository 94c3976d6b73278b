/** Reads individual values from a node's metrics and from INFO. */

import { present } from "../../../node/base/assert.ts";
import { parseSamples } from "../metric-samples.ts";

/**
 * Returns the value of the first matching series on the node's `/metrics`.
 * @param series a metric's name, optionally with labels to select one series.
 * @throws if the node has no such series.
 */
export async function readMetric({ httpUrl }: { readonly httpUrl: string }, series: string): Promise<number> {
  const samples = parseSamples(await (await fetch(`${httpUrl}/metrics`)).text());
  const found = samples.entries().find(([name]) => name === series || name.startsWith(`${series}{`));
  return present(found, `the metric ${series}`)[1];
}

/** Returns a numeric field of `info`, a reply to INFO. @throws if the reply lacks the field. */
export function parseInfoNumber(info: unknown, field: string): number {
  return Number(present(new RegExp(`^${field}:(.*)$`, "m").exec(String(info))?.[1], `${field} in INFO`));
}
