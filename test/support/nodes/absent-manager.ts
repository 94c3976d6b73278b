/** A `ManagerPort` stub for a node that cannot reach any manager. */

import type { ManagerPort } from "../../../node/replication/manager-port.ts";

export const ABSENT_MANAGER: ManagerPort = {
  kept: undefined,
  onKept: () => () => {},
  askGrant: async () => 0,
  reportSteppedDown: async () => false,
  changeSets: async () => {},
  heartbeatNow: () => {},
};
