/** The annotations in which a claim records its automatic growth, so that the operator remembers nothing. Pure. */

import { z } from "zod";
import { parseJson } from "../../../../node/base/plain-data.ts";
import type { Claim } from "../../core/cluster-observation.ts";

/** The last step, as JSON. It is written in the same patch as the new size. */
export const LAST_GROWTH = "pika.io/last-growth";
/** Why the API server refuses the step that is due, and when it said so, as JSON. */
export const GROWTH_REFUSED = "pika.io/growth-refused";

const lastGrowthSchema = z.object({
  /** The size that was requested. */
  size: z.string(),
  /** The size of the file system before the step, or 0 if the node had not reported it. */
  fromBytes: z.number(),
  time: z.iso.datetime(),
  /** The time of the claim's first step. */
  firstTime: z.iso.datetime(),
});
export type LastGrowth = z.infer<typeof lastGrowthSchema>;

const refusalSchema = z.object({ message: z.string(), time: z.iso.datetime() });
const MAX_REFUSAL_LENGTH = 500;
/** Each write of a claim starts a reconcile, which tries the step again. A refusal that names its request would never let that end. */
const REFUSAL_RENEWAL_MS = 5 * 60_000;

/** Undefined if the annotation is absent or malformed. */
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

/** The annotation's next value. Undefined if the claim has this refusal already, or a recent one. */
export function markRefusal(claim: Claim, refusal: string, nowMs: number): string | undefined {
  const message = refusal.slice(0, MAX_REFUSAL_LENGTH);
  const known = readMark(claim, GROWTH_REFUSED, refusalSchema);
  if (known && (known.message === message || Math.abs(nowMs - Date.parse(known.time)) < REFUSAL_RENEWAL_MS))
    return undefined;
  return JSON.stringify({ message, time: new Date(nowMs).toISOString() });
}
