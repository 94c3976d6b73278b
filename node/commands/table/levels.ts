/** Lets a command find the feature level that it runs at, so that an old log entry replays with its original behaviour. */

import { MAX_FEATURE_LEVEL } from "../../meta/protocol-version.ts";
import type { DataContext } from "./command.ts";

/** Returns the feature level of the log entry that is being made or replayed. Without a stamp, it is the highest level. */
export function levelOf({ stamp }: Pick<DataContext, "stamp">): number {
  return stamp?.level ?? MAX_FEATURE_LEVEL;
}
