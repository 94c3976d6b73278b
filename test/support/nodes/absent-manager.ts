/** The managers of a node that reaches none. */

import type { ManagerPort } from "../../../node/replication/manager-port.ts";

export const ABSENT_MANAGER: ManagerPort = {
  kept: undefined,
  onKept: () => () => {},
  askGrant: async () => 0,
  reportSteppedDown: async () => false,
  heartbeatNow: () => {},
};
