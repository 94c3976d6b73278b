/** What the archiver's and a restore's pods need to get through stops, evictions and dead machines. Pure. */

import { runsAtLeast } from "./cluster-blueprint.ts";
import type { PodPlace } from "./pods.ts";

const DISRUPTIONS_SINCE = "0.4.0";

/** The pods of older versions stay as they were, so that an upgrade of the operator restarts none. */
export function handlesDisruptions({ version }: PodPlace): boolean {
  return version !== undefined && runsAtLeast({ version }, DISRUPTIONS_SINCE);
}
