/** Lets a test of an upgrade reach the highest feature level in seconds. */

import { expect } from "vitest";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";

/** Environment variables that make a manager raise the feature level after the cluster has been healthy for only two seconds. */
export const HASTY_LEVEL = {
  NODE_OPTIONS: `--import=${new URL("../support/processes/hasty-level.ts", import.meta.url)}`,
};

/**
 * Waits until a cluster whose manager has HASTY_LEVEL is at the highest level, and all nodes have confirmed its lease rules.
 * A node that dies before it has the first lease rules could restart without them, so it could not be replaced as a leader.
 */
export async function awaitHighestLevel(cluster: ProcessCluster): Promise<void> {
  await expect
    .poll(() => cluster.ask((client) => client.topology()), { timeout: 60_000 })
    .toSatisfy(({ featureLevel, leases }) => featureLevel === MAX_FEATURE_LEVEL && leases && !leases.formerGranters);
  await cluster.whenReady();
}
