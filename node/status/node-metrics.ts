/** The metrics of a node: plain counters of its parts, read when the metrics are. */

import type { Metrics } from "../base/metrics.ts";
import type { ClientServer } from "../clients/client-server.ts";
import type { DataPlane } from "../data-plane.ts";
import type { Peering } from "../member/peering.ts";

export interface ObservedNode {
  readonly server: ClientServer;
  readonly plane: DataPlane;
  readonly peering: Peering | undefined;
  readonly isReady: () => boolean;
}

export function observeNode(metrics: Metrics, node: ObservedNode): void {
  const { server, plane, peering } = node;
  const { statistics, clients } = server;
  const observe = (name: string, help: string, read: () => number) =>
    metrics.observe({ name: `pika_node_${name}`, help }, read);
  observe("ready", "1 when clients are served", () => (node.isReady() ? 1 : 0));
  observe("lease_held", "1 while the node may serve the slots that it leads", () =>
    plane.replicas.lease.isHeld ? 1 : 0,
  );
  observe("clients", "connected clients", () => clients.count);
  observe("clients_blocked", "clients that wait in a blocking command", () => clients.blockedCount);
  const publisher = () => server.pubsub.publisher;
  observe("clients_subscribed", "clients that listen to a channel or a pattern", () => server.pubsub.active.size);
  observe("pubsub_published_total", "messages published here that had a listener", () => publisher().publishedCount);
  observe("pubsub_delivered_total", "messages given to subscribers of this node", () => publisher().deliveredCount);
  observe("pubsub_dropped_total", "messages that a limit kept from their listeners", () => publisher().droppedCount);
  observeScripts(observe, server);
  observe("connections_total", "connections accepted or rejected", () => statistics.connectionCount);
  observe(
    "connections_rejected_total",
    "connections beyond maxClients, or without the TLS that is required",
    () => statistics.rejectedConnections,
  );
  observe("clients_plain", "connected clients that use no TLS", () => server.tlsCounts.plainClients);
  observe("tls_failures_total", "clients' handshakes that failed", () => server.tlsCounts.failedHandshakes);
  observe("tls_refusals_total", "changed files of --tls-dir that were not taken", () => server.tls.refusalCount);
  observe("tls_expiry_timestamp_seconds", "end of the certificate for clients, or 0", () => server.tls.untilMs / 1000);
  observe("logins_refused_total", "AUTH and HELLO with a wrong password or user", () => clients.refusedLoginCount);
  observe("commands_total", "commands answered to clients", () => statistics.commandCount);
  observe("command_errors_total", "error replies to clients", () => statistics.errorCount);
  observe("client_input_bytes_total", "bytes read from clients", () => statistics.inputBytes);
  observe("client_output_bytes_total", "bytes written to clients", () => statistics.outputBytes);
  observe("protocol_errors_total", "connections closed for malformed input", () => statistics.protocolErrors);
  observe("replicas", "replicas held", () => [...plane.replicas.all()].length);
  observe("replicas_leading", "replicas that lead", () => count(plane, "leader"));
  observe("cache_bytes", "bytes of the record cache: slabs and index", () => plane.engine.stats.cacheBytes);
  observe(
    "cache_dirty_bytes",
    "bytes of records that the database does not have yet",
    () => plane.engine.stats.dirtyBytes,
  );
  observe(
    "lost_entries_total",
    "log entries set aside in lost-writes: a new leader never had them",
    () => plane.lostEntryCount,
  );
  observe("write_delay_seconds", "by how much writes are slowed now", () => plane.writeDelayMs() / 1000);
  if (peering === undefined) return;
  const copies = () => peering.replication.follower.totals;
  observe(
    "copy_received_bytes_total",
    "bytes received of snapshots, and of the log that learners catch up with",
    () => copies().receivedBytes,
  );
  observe(
    "copy_resumed_bytes_total",
    "bytes of snapshots that an interrupted copy had brought already",
    () => copies().resumedBytes,
  );
  observe(
    "copy_failures_total",
    "copies to this node that failed, here or at their source",
    () => copies().failureCount,
  );
  observe("forwards_in_flight", "commands sent to peers and not answered", () => peering.forwardsInFlight);
  observe("peers_linked", "peers with a link", () => peering.peers().filter(({ isLinked }) => isLinked).length);
  observe("followers_lag_entries", "entries that followers of led slots lack, together", () =>
    peering.followerLags().reduce((sum, { lagEntries }) => sum + lagEntries, 0),
  );
}

function observeScripts(observe: (name: string, help: string, read: () => number) => void, server: ClientServer): void {
  observe("long_scripts_total", "scripts that were begun again in slices", () => server.scripting.runner.longCount);
  observe("tables_held", "tables that wait for a long script on this node", () => server.scripting.holds.count);
}

function count(plane: DataPlane, role: string): number {
  let found = 0;
  for (const replica of plane.replicas.all()) if (replica.role === role) found++;
  return found;
}
