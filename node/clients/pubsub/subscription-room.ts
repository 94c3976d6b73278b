/**
 * Decides whether a node has memory for more subscriptions. Pure.
 * Every node stores the subscriptions of the whole cluster, and cannot refuse those that peers report.
 * So each node checks the cluster-wide total when one of its own clients subscribes.
 */

import { shareOf } from "../../base/shared-limit.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";

const MIB = 1024 * 1024;
/** The memory limit for the subscriptions of one table's clients on one node. It allows about 160,000 short names. */
const MAX_TABLE_BYTES = 64 * MIB;
/** The fraction of the limit that a table may use if no other table has subscriptions. */
const TABLE_SHARE = 3 / 4;
const REMEDY = "unsubscribe from others, or raise the nodes' memory limit";

/** The memory use of subscriptions, including those being requested. */
export interface SubscriptionUse {
  /** The memory used by the subscriptions of the table's clients on this node. */
  readonly localBytes: number;
  /**
   * The memory used by the subscriptions of the table's clients on all nodes.
   * It includes what its clients on this node subscribe to in other tables.
   */
  readonly tableBytes: number;
  /** The memory used by the subscriptions of all tables on all nodes. */
  readonly totalBytes: number;
}

/** Returns an error text if the new subscriptions do not fit. `limitBytes` is this node's memory for subscriptions. */
export function refuseSubscriptions(use: SubscriptionUse, limitBytes: number): string | undefined {
  if (use.localBytes > MAX_TABLE_BYTES) return "ERR this table has too many subscriptions at this node";
  const shareBytes = shareOf(TABLE_SHARE * limitBytes, use.totalBytes - use.tableBytes);
  if (use.tableBytes <= shareBytes) return undefined;
  return shareBytes > 0 ? noRoomText("this table", Math.floor(shareBytes)) : noRoomText("all tables", limitBytes);
}

function noRoomText(owner: string, limitBytes: number): string {
  const limit = formatBytes(limitBytes);
  return `OOM too many subscriptions: those of ${owner} would take more than ${limit} of this node's memory; ${REMEDY}`;
}
