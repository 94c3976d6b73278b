/** Reads single figures from a node's metrics and INFO. */

import { present } from "../../../node/base/assert.ts";
import { parseSamples } from "../metric-samples.ts";

/** @param series a metric's name, with its labels if only one of its series is meant. @throws if the node has no such series. */
export async function readMetric({ httpUrl }: { readonly httpUrl: string }, series: string): Promise<number> {
  const samples = parseSamples(await (await fetch(`${httpUrl}/metrics`)).text());
  const found = samples.entries().find(([name]) => name === series || name.startsWith(`${series}{`));
  return present(found, `the metric ${series}`)[1];
}

/** @param info a reply to INFO. @throws if the reply lacks the field. */
export function parseInfoNumber(info: unknown, field: string): number {
  return Number(present(new RegExp(`^${field}:(.*)$`, "m").exec(String(info))?.[1], `${field} in INFO`));
}
