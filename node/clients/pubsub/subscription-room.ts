/**
 * Whether a node has room for more subscriptions. Pure.
 * Every node keeps the subscriptions of all nodes, and cannot refuse those of its peers. So each node counts them all, and
 * refuses its own clients in time.
 */

import { shareOf } from "../../base/shared-limit.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";

const MIB = 1024 * 1024;
/** What the subscriptions of one table's clients may take at one node: about 160,000 with short names. */
const MAX_TABLE_BYTES = 64 * MIB;
/** What a table that is alone may take of the limit. */
const TABLE_SHARE = 3 / 4;
const REMEDY = "unsubscribe from others, or raise the nodes' memory limit";

/** Bytes as they would be with the new subscriptions. */
export interface SubscriptionUse {
  /** The subscriptions of the table's clients at this node. */
  readonly localBytes: number;
  /** The subscriptions of the table's clients at all nodes, and their visits to other tables from this node. */
  readonly tableBytes: number;
  /** The subscriptions of all tables at all nodes. */
  readonly totalBytes: number;
}

/** The error for the new subscriptions, if they get one. @param limitBytes is this node's memory for subscriptions. */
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
