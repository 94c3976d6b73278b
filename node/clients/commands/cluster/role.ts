/**
 * The role that INFO, ROLE and HELLO report to a connection. Plain clients refuse a server that calls itself a replica, and any
 * node takes their writes. So a node is a replica only to a connection that has asked for one with READONLY, in a table whose
 * slots lead together on another node. A Standalone table is a master on every node.
 */

import type { TopologyNode } from "../../../meta/topology/topology.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { Session } from "../session.ts";
import { addressFor } from "./announced-addresses.ts";
import { masterOfTogether } from "./cluster-shards.ts";

/** The master that this node is a replica of for the connection; undefined where it is a master. */
export function masterFollowed(session: Session): TopologyNode | undefined {
  if (!session.isReadOnly || session.access.table.isStandalone) return undefined;
  const master = masterOfTogether(session);
  return master?.id === session.cluster.self ? undefined : master;
}

/** The lines of INFO replication that a replica has, or has otherwise than a master. */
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

/** Writes the reply of ROLE for a replica. False, with nothing written, for a master. */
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
