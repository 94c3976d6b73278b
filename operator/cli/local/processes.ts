/** The command lines of a local cluster's processes. Managers start before nodes. */

import { hostPort } from "../../../node/base/network/host-port.ts";
import { shareMemory } from "../../../node/base/process/memory-limit.ts";
import { measurePlace } from "../../../node/base/process/place.ts";
import { CLIENT_CA_FILE } from "../../api/v1alpha1/cluster/client-tls.ts";
import { clientCertificatePath } from "./client-certificates.ts";
import type { LocalPlan } from "./plan.ts";
import type { StateDirectory } from "./state-directory.ts";
import type { ProcessSpec } from "./supervisor.ts";

const MANAGER_GROUP = 0;
/**
 * The archiver's place in the start and stop order. Lower groups stop later, so the archiver outlives the nodes and can store
 * their last writes.
 */
export const ARCHIVER_GROUP = 1;
const NODE_GROUP = 2;
/**
 * The supervisor group of restores and replicators.
 * Higher groups stop first, so these processes stop before the nodes that they write to.
 */
export const WRITER_GROUP = 3;

export function managerUrls({ host, managerPorts }: LocalPlan): string[] {
  return managerPorts.map((port) => `http://${hostPort(host, port)}`);
}

/** Returns the `pika` arguments of each manager and node in the plan. */
export function specifyProcesses(
  plan: LocalPlan,
  options: {
    readonly state: StateDirectory;
    readonly etcd: readonly string[];
    /**
     * The cluster's id, if the cluster has run before. A manager that finds its metadata store empty uses the id to rebuild the
     * metadata from the nodes.
     * Without the id, it would create a new cluster and refuse the old nodes.
     */
    readonly clusterId?: string | undefined;
  },
): ProcessSpec[] {
  const { state, etcd, clusterId } = options;
  const urls = managerUrls(plan).join(",");
  const managers = plan.managerPorts.map((port, index) => {
    const name = `manager-${index}`;
    const store = etcd.length > 0 ? ["--etcd", etcd.join(",")] : ["--data-dir", state.dataOf(name)];
    const flags = ["--host", plan.host, "--port", `${port}`, "--announce-url", `http://${hostPort(plan.host, port)}`];
    const identity = ["--prefix", `/pika/local/${plan.cluster}`, "--secret-file", state.secretFile];
    if (clusterId !== undefined) identity.push("--rebuild-cluster-id", clusterId);
    // No plan holds a level that is too low. So if the stored spec does, the user has since changed the manifest.
    return {
      name,
      group: MANAGER_GROUP,
      args: ["manager", ...flags, ...store, ...identity, "--raise-held-level", "true"],
    };
  });
  const all = [...plan.nodes, ...plan.leaving];
  const memoryBytes = shareMemory(measurePlace().memoryBytes, all.length);
  const memory = "memory-bytes" in plan.startFlags ? [] : ["--memory-bytes", `${memoryBytes}`];
  const nodes = all.map((node) => {
    const name = `node-${node.index}`;
    const ports = [
      "--port",
      `${node.clientPort}`,
      "--peer-port",
      `${node.peerPort}`,
      "--http-port",
      `${node.httpPort}`,
    ];
    const identity = ["--name", node.name, "--zone", node.zone, "--secret-file", state.secretFile];
    const place = ["--host", plan.host, "--announce-host", plan.host, "--data-dir", state.dataOf(name)];
    // Always pass the TLS directory, so that turning TLS on needs no restart. The node does not read it until then.
    place.push("--tls-dir", state.tlsDirectory);
    if (plan.clientCertificates) place.push("--tls-client-ca-file", clientCertificatePath(state, CLIENT_CA_FILE));
    const config = Object.entries(plan.startFlags).flatMap(([flag, value]) => [`--${flag}`, value]);
    return {
      name,
      group: NODE_GROUP,
      args: ["node", ...ports, ...place, ...identity, "--managers", urls, ...memory, ...config],
    };
  });
  return [...managers, ...nodes];
}
