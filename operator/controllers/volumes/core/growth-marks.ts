/** The annotations in which a claim records its automatic growth, so that the operator remembers nothing. Pure. */

import { z } from "zod";
import type { Claim } from "../../core/cluster-observation.ts";

/** The last step, as JSON. It is written in the same patch as the new size. */
export const LAST_GROWTH = "pika.io/last-growth";
/** Why the API server refuses the step that is due. */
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

/** Undefined if the annotation is absent or malformed. */
export function lastGrowthOf({ metadata }: Claim): LastGrowth | undefined {
  const text = metadata.annotations?.[LAST_GROWTH];
  if (text === undefined) return undefined;
  try {
    return lastGrowthSchema.safeParse(JSON.parse(text)).data;
  } catch {
    return undefined;
  }
}

export function refusalOf({ metadata }: Claim): string | undefined {
  return metadata.annotations?.[GROWTH_REFUSED];
}
