/** A node that stays down for longer than `failover.replaceAfterSeconds`. */

import { REPLACEMENT_FIELD, REPLACEMENT_OWNER } from "../../../node/meta/api/replacement-api.ts";
import { hasSpareReplica, whenNodeFails } from "../checks/promises.ts";
import { allTableSettings, clusterSettings, type Setup, valueAt } from "../plan/setup.ts";
import type { Fault } from "./fault.ts";
import { kill, memberOf } from "./process-faults.ts";

/** Whether the setup replaces a dead node after 10 s, and every table can keep serving without that node. */
function isReplacedSoon(setup: Setup): boolean {
  const isSoon = valueAt(setup.cluster, REPLACEMENT_FIELD) === 10;
  return isSoon && !clusterSettings(setup).isManual && allTableSettings(setup).every(hasSpareReplica);
}

export const REPLACEMENT_FAULTS = {
  /** Keeps the victim down until the manager has rebuilt its replicas, as far as the other nodes can take them. */
  "stay-down": {
    isPossible: isReplacedSoon,
    promise: whenNodeFails,
    async begin(scene) {
      const { cluster, victim } = scene;
      await kill(scene, victim);
      await scene.expect("replacement", async () => {
        const { drainedBy, isDiskDispensable, replicas } = await cluster.manager.node(memberOf(victim));
        if (drainedBy !== REPLACEMENT_OWNER) return [`${victim} is not being replaced`];
        return isDiskDispensable ? [] : [`the ${replicas} replicas of ${victim} are not rebuilt`];
      });
    },
  },
} as const satisfies Record<string, Fault>;
