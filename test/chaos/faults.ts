/** The faults that a cluster is put through, one row each. `ChaosCluster.heal` ends them. */

import { type ChaosCluster, patiently } from "./chaos-cluster.ts";

export interface Victims {
  /** A node that leads slots. */
  readonly node: string;
  readonly other: string;
}

export interface Fault {
  readonly what: string;
  /** The victims whose own clients cannot expect to be served. */
  readonly hits: readonly (keyof Victims)[];
  /** Some slots may take no writes until it ends. During any other fault all must come back. */
  readonly mayBlock?: true;
  /** Consistent tables must come back even so. */
  readonly sparesMajorities?: true;
  /** No table may lose a write. */
  readonly isLossless?: true;
  begin(cluster: ChaosCluster, victims: Victims): Promise<void> | void;
}

export const FAULTS = {
  kill: { what: "node killed", hits: ["node"], begin: (cluster, { node }) => cluster.end([node], "SIGKILL") },
  crash: {
    what: "node killed and started at once",
    hits: ["node"],
    begin: (cluster, { node }) => cluster.end([node], "SIGKILL").then(() => cluster.heal()),
  },
  "kill-two": {
    what: "two nodes killed",
    hits: ["node", "other"],
    mayBlock: true,
    begin: (cluster, { node, other }) => cluster.end([node, other], "SIGKILL"),
  },
  stop: {
    what: "node stopped by SIGTERM",
    hits: ["node"],
    isLossless: true,
    begin: (cluster, { node }) => cluster.end([node], "SIGTERM"),
  },
  "hand-over": { what: "hand-over", hits: [], isLossless: true, begin: handOver },
  drain: {
    what: "node drained, and the drain lifted",
    hits: [],
    isLossless: true,
    begin: (cluster, { node }) => cluster.drain(node),
  },
  hang: { what: "node hangs", hits: ["node"], begin: (cluster, { node }) => cluster.freeze([node]) },
  disk: { what: "disk full", hits: [], mayBlock: true, begin: (cluster, { node }) => cluster.fillDisk(node) },
  cut: { what: "node cut off", hits: ["node"], begin: ({ network }, { node }) => network.cut([node]) },
  deaf: {
    what: "node receives nothing",
    hits: ["node"],
    begin: ({ network }, { node }) => network.cutOneWay(network.allBut([node]), [node]),
  },
  mute: {
    what: "node's packets to its peers lost",
    hits: ["node"],
    begin: ({ network, nodes }, { node }) => network.cutOneWay([node], nodes),
  },
  link: {
    what: "link between two nodes cut",
    hits: ["node", "other"],
    begin: ({ network }, { node, other }) => network.cut([node], [other]),
  },
  unmanaged: {
    what: "node cut from the managers",
    hits: [],
    // The node does not learn of hand-overs that the even spread makes meanwhile.
    mayBlock: true,
    isLossless: true,
    begin: ({ network, managers }, { node }) => network.cut([node], managers),
  },
  split: {
    what: "two nodes, the leading manager and etcd's leader split off",
    hits: ["node", "other"],
    mayBlock: true,
    begin: async (cluster, { node, other }) =>
      cluster.network.cut([node, other, await cluster.leadingManager(), await cluster.leadingEtcd()]),
  },
  machine: {
    what: "machine lost with the leading manager",
    hits: ["node"],
    begin: async (cluster, { node }) => {
      const leader = await cluster.leadingEtcd();
      await loseMachine(cluster, [node, ...cluster.etcds.filter((name) => name !== leader).slice(0, 1)]);
    },
  },
  "machine-etcd": {
    what: "machine lost with the leading manager and etcd's leader",
    hits: ["node"],
    begin: async (cluster, { node }) => loseMachine(cluster, [node, await cluster.leadingEtcd()]),
  },
  manager: {
    what: "leading manager hangs",
    hits: [],
    isLossless: true,
    begin: async (cluster) => cluster.freeze([await cluster.leadingManager()]),
  },
  control: {
    what: "all managers and etcd killed",
    hits: [],
    // A slot whose leader has just stepped down for the even spread waits for a manager.
    mayBlock: true,
    isLossless: true,
    sparesMajorities: true,
    begin: (cluster) => cluster.end([...cluster.managers, ...cluster.etcds], "SIGKILL"),
  },
  "control-node": {
    what: "all managers and etcd killed, then a node",
    hits: ["node"],
    mayBlock: true,
    sparesMajorities: true,
    begin: async (cluster, { node }) => {
      await cluster.end([...cluster.managers, ...cluster.etcds], "SIGKILL");
      await cluster.end([node], "SIGKILL");
    },
  },
} as const satisfies Record<string, Fault>;

export type FaultName = keyof typeof FAULTS;

/** The cut comes first, because a lost machine closes no connection and refuses none. */
async function loseMachine(cluster: ChaosCluster, besideManager: readonly string[]): Promise<void> {
  const names = [...besideManager, await cluster.leadingManager()];
  await cluster.network.cut(names);
  await cluster.end(names, "SIGKILL");
}

async function handOver({ client }: ChaosCluster, { node }: Victims): Promise<void> {
  await patiently(async () => {
    const { pending, kept } = await client.handOver(node, { isRelieved: true });
    return pending + kept === 0;
  }, `${node} to hand over`);
  await patiently(() => client.handOver(node, { isRelieved: false }));
}
