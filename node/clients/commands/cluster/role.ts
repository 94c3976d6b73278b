/**
 * Decides which role INFO, ROLE and HELLO report. It is normally `master`, because any node accepts writes, and non-cluster
 * clients refuse to use a replica. A node reports itself as a replica only if all of these hold:
 * - the connection has sent READONLY;
 * - its table is `Together`, and not `Standalone`;
 * - another node leads the table.
 */

import type { TopologyNode } from "../../../meta/topology/topology.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Session } from "../session.ts";
import { addressFor } from "./announced-addresses.ts";
import { masterOfTogether } from "./cluster-shards.ts";

/** Returns the master to report if this node appears to the connection as a replica. Otherwise returns undefined. */
export function masterFollowed(session: Session): TopologyNode | undefined {
  if (!session.isReadOnly || session.access.table.isStandalone) return undefined;
  const master = masterOfTogether(session);
  return master?.id === session.cluster.self ? undefined : master;
}

/** Returns the lines to add or override in INFO replication if this node appears to the connection as a replica. */
export function replicaLines(session: Session): Readonly<Record<string, string | number>> {
  const master = masterFollowed(session);
  if (master === undefined) return {};
  const { isFresh, offset } = session.cluster.describeFollowing();
  const { host, port } = addressFor(session, master);
  return {
    role: "slave",
    master_host: host,
    master_port: port,
    master_link_status: isFresh ? "up" : "down",
    master_last_io_seconds_ago: isFresh ? 0 : -1,
    master_sync_in_progress: 0,
    slave_read_repl_offset: offset,
    slave_repl_offset: offset,
    slave_priority: 100,
    slave_read_only: 0,
    replica_announced: 1,
  };
}

/** Writes the ROLE reply of a replica. If this node appears as a master, writes nothing and returns false. */
export function replyReplicaRole(session: Session, reply: ReplyWriter): boolean {
  const master = masterFollowed(session);
  if (master === undefined) return false;
  const { isFresh, offset } = session.cluster.describeFollowing();
  const { host, port } = addressFor(session, master);
  reply.array(5);
  reply.bulkText("slave");
  reply.bulkText(host);
  reply.integer(port);
  reply.bulkText(isFresh ? "connected" : "connect");
  reply.integer(offset);
  return true;
}
