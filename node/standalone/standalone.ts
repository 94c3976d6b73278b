/**
 * Topologies for a node without managers.
 * Normally the node is a one-node cluster with the single table `default`, for development, benchmarks and tests.
 * That topology never changes. The replicas are created at the first start, and lead in a new term after each start.
 * On a quarantined data directory, the node instead serves the retired node's tables, and leads the replicas that it finds.
 * Refuses the data directory of a cluster member, because the cluster would not learn of changes made here.
 */

import { randomBytes } from "node:crypto";
import { OperatingError } from "../base/errors.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import { type ClusterId, type NodeId, replicaId, tableId } from "../meta/ids.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../meta/protocol-version.ts";
import { isSlotCount } from "../meta/slot.ts";
import type { KeyCount } from "../meta/tables/key-count.ts";
import { storedModules, type TableModule } from "../meta/tables/table-modules.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { SlotAssignment, Topology, TopologyNode, TopologyTable } from "../meta/topology/topology.ts";
import type { SlotHost } from "../shard/replica/slot-host.ts";

const TABLE = tableId(1);

/** Generates a cluster id for a node without managers. */
export function makeClusterId(): ClusterId {
  return randomBytes(16).toString("hex") as ClusterId;
}

/** The options of `pika node` that describe the table `default`. */
export interface DefaultTableOptions {
  readonly standaloneSlots: number;
  readonly clientRouting?: "forward" | "standalone";
  readonly redisVersion?: "7.0" | "7.4";
  readonly modules?: readonly TableModule[];
  readonly orderedKeys?: boolean;
  readonly keyCount?: KeyCount;
}

export class StandaloneTopology implements TopologySource {
  readonly isConfirmed = true;
  readonly #topology: Topology;

  /** @throws OperatingError `InvalidOption` where the number of slots is no power of two. */
  constructor(cluster: ClusterId, node: TopologyNode, options: DefaultTableOptions) {
    const slots = options.standaloneSlots;
    if (!isSlotCount(slots)) {
      throw new OperatingError(
        "InvalidOption",
        `--standalone-slots is ${slots}; allowed are powers of two from 1 to 16384`,
      );
    }
    this.#topology = makeTopology(cluster, node, options);
  }

  current(): Topology {
    return this.#topology;
  }

  onChange(): () => void {
    return () => {};
  }
}

function makeTopology(clusterId: ClusterId, node: TopologyNode, options: DefaultTableOptions): Topology {
  const slots = options.standaloneSlots;
  const modules = storedModules(options.modules);
  const table: TopologyTable = {
    id: TABLE,
    name: "default",
    slots,
    replicas: 1,
    consistency: "Asynchronous",
    clientRouting: options.clientRouting === "standalone" ? "Standalone" : "Forward",
    ...(options.redisVersion === "7.4" && { redisVersion: "7.4" }),
    ...(modules && { modules }),
    ...(options.orderedKeys && { orderedKeys: true }),
    ...(options.keyCount === "Approximate" && { keyCount: options.keyCount }),
    hashSeed: clusterId.slice(0, 16),
    passwordHashes: [],
    leaders: "Together",
  };
  const assignments = Array.from(
    { length: slots },
    (_, slot): SlotAssignment => ({ term: 1, leader: 0, replicas: [{ id: replicaId(slot + 1), node: node.id }] }),
  );
  return {
    clusterId,
    epoch: 1,
    nodes: new Map<NodeId, TopologyNode>([[node.id, node]]),
    tables: new Map([[TABLE, table]]),
    assignments: new Map([[TABLE, assignments]]),
    adminPasswordHashes: [],
    nodeConfig: {},
    featureLevel: MAX_FEATURE_LEVEL,
    managers: [],
  };
}

/** Creates the missing replicas, and makes all replicas leaders. */
export async function leadAll(host: SlotHost, topology: Topology): Promise<void> {
  const assignments = topology.assignments.get(TABLE) ?? [];
  const missing = assignments.flatMap(({ replicas: [replica] }, slot) =>
    replica === undefined || host.find(TABLE, slot) ? [] : [{ table: TABLE, slot, replica: replica.id }],
  );
  if (missing.length > 0) await host.create(missing);
  await leadHeld(host);
}

/** @throws OperatingError `DataOfMember` if the directory belongs to a member of a managed cluster. */
export function refuseMember(directory: DataDirectory, topology: Topology | undefined): void {
  if (topology === undefined) return;
  const text =
    `data directory ${directory.path} belongs to a member of cluster ${topology.clusterId}: ` +
    "give --managers and --secret-file, or name another directory";
  throw new OperatingError("DataOfMember", text, { data: { path: directory.path } });
}

/** @throws OperatingError `DataSetAside` if the directory holds a retired node's quarantined data. */
export function refuseSetAside(directory: DataDirectory): void {
  if (!directory.isSetAside) return;
  const text =
    `data directory ${directory.path} holds what node ${directory.identity.node} left when it was retired: ` +
    "start on it without --managers to read it, or name another directory";
  throw new OperatingError("DataSetAside", text, { data: { path: directory.path } });
}

/** Returns the topology of a quarantined directory. @throws OperatingError `DataSetAside` if it has none. */
export function wholeSetAside({ path }: DataDirectory, topology: Topology | undefined): Topology {
  if (topology !== undefined) return topology;
  const text = `data directory ${path} was set aside without topology.json: its node never held a table`;
  throw new OperatingError("DataSetAside", text, { data: { path } });
}

/** The topology with which a standalone node serves quarantined data. It is derived from the retired node's last topology. */
export class SetAsideTopology implements TopologySource {
  readonly isConfirmed = true;
  #topology: Topology;

  /** The topology has no assignments until `lead` is called, so recovery replays the logs of all slots. */
  constructor(topology: Topology, self: TopologyNode) {
    const nodes = new Map([[self.id, self]]);
    const featureLevel = Math.max(topology.featureLevel, MIN_FEATURE_LEVEL);
    // The slots have no in-sync sets here, so `fsync` alone decides when a write is acknowledged.
    const tables = new Map([...topology.tables].map(([id, { synchrony: _, ...table }]) => [id, table]));
    this.#topology = { ...topology, featureLevel, nodes, tables, assignments: new Map(), managers: [] };
  }

  current(): Topology {
    return this.#topology;
  }

  onChange(): () => void {
    return () => {};
  }

  /** Makes every local replica a leader. Slots without a local replica have no leader. */
  async lead(host: SlotHost): Promise<void> {
    const [self] = this.#topology.nodes.keys();
    const assignments = [...this.#topology.tables.values()].map(({ id, slots }) => {
      const groups = Array.from({ length: slots }, (_, slot): SlotAssignment => {
        const held = host.find(id, slot);
        if (held === undefined || self === undefined) return { term: 0, leader: -1, replicas: [] };
        return { term: held.term + 1, leader: 0, replicas: [{ id: held.replica, node: self }] };
      });
      return [id, groups] as const;
    });
    this.#topology = { ...this.#topology, assignments: new Map(assignments) };
    await leadHeld(host);
  }
}

async function leadHeld(host: SlotHost): Promise<void> {
  await Promise.all([...host.all()].map((replica) => replica.becomeLeader(replica.term + 1)));
}
