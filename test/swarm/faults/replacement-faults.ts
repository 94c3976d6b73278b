/** A node that stays down for longer than `failover.replaceAfterSeconds`. */

import { REPLACEMENT_FIELD, REPLACEMENT_OWNER } from "../../../node/meta/api/replacement-api.ts";
import { hasSpareReplica, whenNodeFails } from "../checks/promises.ts";
import { allTableSettings, clusterSettings, type Setup, valueAt } from "../plan/setup.ts";
import type { Fault } from "./fault.ts";
import { kill, memberOf } from "./process-faults.ts";

/** The node is replaced soon, and other nodes take over all its slots. */
function isReplacedSoon(setup: Setup): boolean {
  const isSoon = valueAt(setup.cluster, REPLACEMENT_FIELD) === 10;
  return isSoon && !clusterSettings(setup).isManual && allTableSettings(setup).every(hasSpareReplica);
}

export const REPLACEMENT_FAULTS = {
  /** The node returns when its replicas are rebuilt, as far as other nodes can take them. */
  "stay-down": {
    isPossible: isReplacedSoon,
    promise: whenNodeFails,
    async begin(scene) {
      const { cluster, victim } = scene;
      await kill(scene, victim);
      if (cluster.version.localeCompare("0.4.0", "en", { numeric: true }) < 0) return;
      await scene.expect("replacement", async () => {
        const { drainedBy, isDiskDispensable, replicas } = await cluster.manager.node(memberOf(victim));
        if (drainedBy !== REPLACEMENT_OWNER) return [`${victim} is not being replaced`];
        return isDiskDispensable ? [] : [`the ${replicas} replicas of ${victim} are not rebuilt`];
      });
    },
  },
} as const satisfies Record<string, Fault>;
