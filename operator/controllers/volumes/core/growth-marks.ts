/** The annotations in which a claim records its automatic expansions, so that the operator needs no state of its own. Pure. */

import { z } from "zod";
import { parseJson } from "../../../../node/base/plain-data.ts";
import type { Claim } from "../../core/cluster-observation.ts";

/** Annotation on a claim that describes its last automatic expansion, as JSON. It is written in the same patch as the new size. */
export const LAST_GROWTH = "pika.io/last-growth";
/** Annotation on a claim whose expansion the API server has refused: the error message and its time, as JSON. */
export const GROWTH_REFUSED = "pika.io/growth-refused";

const lastGrowthSchema = z.object({
  /** The size that was requested. */
  size: z.string(),
  /** The size of the file system before the expansion, or 0 if the node had not reported it. */
  fromBytes: z.number(),
  time: z.iso.datetime(),
  /** The time of the claim's first automatic expansion. */
  firstTime: z.iso.datetime(),
});
export type LastGrowth = z.infer<typeof lastGrowthSchema>;

const refusalSchema = z.object({ message: z.string(), time: z.iso.datetime() });
const MAX_REFUSAL_LENGTH = 500;
/**
 * The minimum time between updates of the refusal annotation. Each update triggers a reconcile, which retries the expansion.
 * Without this limit, a refusal whose message differs for each request would cause an endless loop.
 */
const REFUSAL_REFRESH_MS = 5 * 60_000;

/** Parses a JSON annotation of the claim. Returns undefined if the annotation is absent or malformed. */
function readMark<T>({ metadata }: Claim, name: string, schema: z.ZodType<T>): T | undefined {
  const text = metadata.annotations?.[name];
  return text === undefined ? undefined : schema.safeParse(parseJson(text)).data;
}

export function lastGrowthOf(claim: Claim): LastGrowth | undefined {
  return readMark(claim, LAST_GROWTH, lastGrowthSchema);
}

export function refusalOf(claim: Claim): string | undefined {
  return readMark(claim, GROWTH_REFUSED, refusalSchema)?.message;
}

/**
 * Returns the new value of the `GROWTH_REFUSED` annotation.
 * Returns undefined if the annotation already has this message, or was written recently.
 */
export function markRefusal(claim: Claim, refusal: string, nowMs: number): string | undefined {
  const message = refusal.slice(0, MAX_REFUSAL_LENGTH);
  const known = readMark(claim, GROWTH_REFUSED, refusalSchema);
  if (known && (known.message === message || Math.abs(nowMs - Date.parse(known.time)) < REFUSAL_REFRESH_MS))
    return undefined;
  return JSON.stringify({ message, time: new Date(nowMs).toISOString() });
}
