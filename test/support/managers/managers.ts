/** Runs real managers and the manager agents of nodes in the test's process, on loopback and in temporary directories. */

import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { SecretSource } from "../../../node/base/auth/cluster-secret.ts";
import { randomHex } from "../../../node/base/auth/mac.ts";
import { type Clock, every, SystemClock } from "../../../node/base/clock.ts";
import type { OperatingError } from "../../../node/base/errors.ts";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import type { TlsMaterial, TlsSource } from "../../../node/base/tls/credentials.ts";
import { ManagerAgent } from "../../../node/member/manager-agent.ts";
import { changedReplySchema } from "../../../node/meta/api/leadership-api.ts";
import {
  type NodeLoad,
  REPLICA_COPYING,
  REPLICA_IN_SYNC,
  type ReplicaPosition,
  type TableSpec,
} from "../../../node/meta/api/manager-api.ts";
import type { ClusterId, NodeId } from "../../../node/meta/ids.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { ManagerClient } from "../../../operator/manager/api/client.ts";
import { Manager, type ManagerDeps, type ManagerOptions } from "../../../operator/manager/manager.ts";
import { EmbeddedMetadataStore } from "../../../operator/manager/store/embedded-store.ts";
import { EtcdMetadataStore } from "../../../operator/manager/store/etcd-store.ts";
import type { MetadataStore } from "../../../operator/manager/store/metadata-store.ts";
import { waitFor } from "../wait-for.ts";
import { tableSpec } from "./cluster-states.ts";
import { listSetChanges } from "./set-requests.ts";

/** A node that is silent for this long no longer counts as alive. */
const ALIVE_MS = 1000;
const HEARTBEAT_MS = 50;
export const SECRET = "the cluster's secret";
const clock = new SystemClock();

const IDLE: NodeLoad = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 1, diskBytes: 1, tables: [] };

export interface RunningManager {
  readonly manager: Manager;
  readonly store: MetadataStore;
  readonly fatal: OperatingError[];
}

export interface RunningNode {
  readonly agent: ManagerAgent;
  readonly nodeId: NodeId;
  readonly directory: string;
  readonly fatal: OperatingError[];
  clusterId: ClusterId | undefined;
}

/** Starts the stores, managers, clients and node agents of one test. `stop` stops them all and removes their files. */
export class Playground {
  #directory = "";
  #count = 0;
  readonly #stops: (() => Promise<void>)[] = [];

  async path(name: string): Promise<string> {
    if (this.#directory === "") this.#directory = await mkdtemp(join(tmpdir(), "pika-managers-"));
    return join(this.#directory, `${name}-${this.#count++}`);
  }

  async stop(): Promise<void> {
    for (const stop of this.#stops.splice(0).reverse()) await stop();
    if (this.#directory !== "") await rm(this.#directory, { recursive: true, force: true });
    this.#directory = "";
  }

  /** Registers a cleanup function. `Playground.stop` calls these in reverse order. */
  defer(stop: () => Promise<void>): void {
    this.#stops.push(stop);
  }

  async embedded(directory?: string): Promise<MetadataStore> {
    const store = await EmbeddedMetadataStore.open(directory ?? (await this.path("metadata")), clock);
    this.defer(() => store.close());
    return store;
  }

  etcd(url: string, storeClock: Clock = clock): MetadataStore {
    const store = new EtcdMetadataStore({ endpoints: [url], timeoutMs: 1000 }, storeClock);
    this.defer(() => store.close());
    return store;
  }

  /**
   * Starts a manager. Its lease in the store lasts 10 s, to survive pauses on a busy machine.
   * A test that waits for the lease to expire should pass a shorter `leaseTtlMs`.
   */
  async manager(
    store: MetadataStore,
    over: Partial<ManagerOptions> &
      Pick<ManagerDeps, "members"> & { clock?: Clock; tls?: TlsSource; logger?: Logger } = {},
  ): Promise<RunningManager> {
    const fatal: OperatingError[] = [];
    const { clock: ownClock, tls, members, logger, ...options } = over;
    const manager = new Manager(
      {
        host: "127.0.0.1",
        port: 0,
        prefix: "/pika/test/demo",
        secrets: [SECRET],
        programVersion: "0.1.0",
        leaseTtlMs: 10_000,
        heartbeatMs: HEARTBEAT_MS,
        aliveMs: ALIVE_MS,
        ...options,
      },
      {
        store,
        ...(members ? { members } : {}),
        clock: ownClock ?? clock,
        logger: logger ?? silentLogger,
        metrics: new Metrics(),
        onFatal: (error) => fatal.push(error),
        ...(tls && { tls }),
      },
    );
    await manager.start();
    this.defer(() => manager.stop());
    return { manager, store, fatal };
  }

  client(
    managers: readonly { readonly url: string }[],
    { secret = SECRET, tls }: { readonly secret?: string; readonly tls?: TlsMaterial } = {},
  ): ManagerClient {
    const client = new ManagerClient(
      { managers: managers.map(({ url }) => url), secret, caller: "test", timeoutMs: 3000, ...(tls && { tls }) },
      clock,
    );
    this.defer(async () => client.close());
    return client;
  }

  /** Starts a node's manager agent. To restart a node, pass the `directory`, `nodeId` and `clusterId` of its earlier start. */
  async node(
    managers: readonly string[],
    over: {
      readonly name?: string;
      readonly zone?: string;
      readonly machine?: string | undefined;
      readonly programVersion?: string | undefined;
      readonly secret?: string | SecretSource;
      readonly directory?: string;
      readonly nodeId?: NodeId;
      readonly clusterId?: ClusterId | undefined;
      readonly positions?: () => readonly ReplicaPosition[];
      /** While this returns true, the node reports that its learners are still copying. */
      readonly holdsCopies?: () => boolean;
      readonly load?: () => Partial<NodeLoad>;
      readonly logger?: Logger;
      readonly tls?: TlsSource;
    } = {},
  ): Promise<RunningNode> {
    const number = this.#count;
    const directory = over.directory ?? (await this.path("node"));
    await mkdir(directory, { recursive: true });
    const nodeId = over.nodeId ?? (randomHex(16) as NodeId);
    const fatal: OperatingError[] = [];
    const agent = new ManagerAgent(
      {
        managers,
        secret: over.secret ?? SECRET,
        dataDirectory: directory,
        nodeId,
        clusterId: over.clusterId,
        name: over.name ?? `node-${number}`,
        host: "127.0.0.1",
        peerPort: 9222,
        httpPort: 9223,
        announceHost: "127.0.0.1",
        announcePort: 9221,
        zone: over.zone ?? "",
        machine: over.machine,
        programVersion: over.programVersion ?? "0.1.0",
        tls: over.tls,
      },
      {
        clock,
        logger: over.logger ?? silentLogger,
        report: {
          positions: () => over.positions?.() ?? positionsOf(agent.current(), nodeId, over.holdsCopies?.()),
          load: () => ({ ...IDLE, ...over.load?.() }),
          peers: () => [],
          promises: (kept) =>
            [...(kept?.nodes.values() ?? [])].filter(({ state }) => state === "retired").map(({ id }) => [id, 0]),
          isReady: () => agent.isConfirmed,
        },
        onJoined: async (clusterId) => {
          running.clusterId = clusterId;
        },
        onFatal: (error) => fatal.push(error),
      },
    );
    const running: RunningNode = { agent, nodeId, directory, fatal, clusterId: over.clusterId };
    await agent.start();
    const requests = every(clock, HEARTBEAT_MS, () => changeSets(running));
    this.defer(async () => {
      requests.cancel();
      await agent.stop();
    });
    return running;
  }
}

/** Asks to join the node's awaited followers, and to drop those that are retired or moved. The next call retries a failed one. */
function changeSets({ agent, nodeId }: RunningNode): void {
  const topology = agent.current();
  const slots = [...(topology?.assignments ?? [])].flatMap(([table, its]) =>
    its.map((slot, index) => ({ table, index, slot })),
  );
  const changes = listSetChanges(slots, nodeId, ({ node }) =>
    topology?.nodes.get(node)?.state === "retired" ? "unlinked" : undefined,
  );
  if (changes === undefined) return;
  const call = { schema: changedReplySchema, body: { ...agent.caller, ...changes } };
  agent.ask("POST", "/v1/nodes/in-sync-sets", call).catch(() => {});
}

/** Reports every replica that the topology assigns to `node` as in sync. With `holdsCopies`, learners are still copying. */
function positionsOf(topology: Topology | undefined, node: NodeId, holdsCopies = false): ReplicaPosition[] {
  const positions: ReplicaPosition[] = [];
  for (const slots of topology?.assignments.values() ?? []) {
    for (const slot of slots) {
      for (const replica of slot.replicas) {
        const state = holdsCopies && replica.isLearner ? REPLICA_COPYING : REPLICA_IN_SYNC;
        if (replica.node === node) positions.push([replica.id, slot.term, 1, state]);
      }
    }
  }
  return positions;
}

export async function waitForLeader(managers: readonly Manager[]): Promise<Manager> {
  return await waitFor(() => managers.find(({ isLeading }) => isLeading), { what: "a manager to lead" });
}

export function putTableRequest(over: Partial<TableSpec> = {}) {
  return { owner: "test", generation: 1, spec: tableSpec(over) };
}

export function putClusterRequest(nodes: number) {
  return { owner: "test", generation: 1, spec: { nodes, adminPasswordHashes: [] } };
}
