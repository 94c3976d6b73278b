/**
 * Runs the client servers of one or more nodes on `MapExecutors`, for tests that need real sockets but no data plane.
 * The test controls the topology. ACL user changes go through the same code as in a manager, and reach all nodes immediately.
 */

import { createHash } from "node:crypto";
import type { Socket } from "node:net";
import { onTestFinished } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import type { Calls } from "../../../node/calls/calls.ts";
import type { WaitFollowers } from "../../../node/calls/multi-slot/replica-waits.ts";
import { ClientServer, type ClientServerOptions } from "../../../node/clients/client-server.ts";
import { declaredRules } from "../../../node/meta/acl/rules.ts";
import type { UserChange } from "../../../node/meta/api/users-api.ts";
import type { ClusterId, NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { changeUsers, createUserStore, userRefusal } from "../../../node/meta/tables/user-changes.ts";
import type { SlotAssignment, Topology, TopologyNode, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { RespClient } from "../clients/resp-client.ts";
import { type HarnessLinkOptions, HarnessLinks } from "./harness-links.ts";
import { MapExecutors } from "./map-executors.ts";
import { ScriptedTopology, topologyWith } from "./scripted-topology.ts";
import { createCalls, waitForNobody } from "./test-calls.ts";

export interface HarnessTable {
  readonly name: string;
  readonly slots: number;
  readonly password?: string;
  /** If set, the first node leads all slots of the table. */
  readonly leaders?: "Together";
}

export interface HarnessOptions {
  readonly tables?: readonly HarnessTable[];
  readonly adminPassword?: string;
  /** The number of nodes. Node `i % nodeCount` leads slot i. Defaults to 1. */
  readonly nodeCount?: number;
  /** Whether the nodes can store ACL users. If not, they refuse commands that change users. */
  readonly hasUserStore?: boolean;
  readonly server?: Partial<ClientServerOptions>;
  readonly links?: HarnessLinkOptions;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly writeDelayMs?: () => number;
  readonly zone?: () => string;
  /** Returns a node's implementation of waiting for followers, as WAIT does. By default, no follower acknowledges. */
  readonly waitFollowers?: (index: number) => WaitFollowers;
}

export const sha256 = (text: string) => createHash("sha256").update(text).digest("hex");
const nodeIdOf = (index: number) => String(index + 1).padStart(32, "0") as NodeId;

export interface HarnessNode {
  readonly id: NodeId;
  readonly server: ClientServer;
  readonly calls: Calls;
  readonly executors: MapExecutors;
  readonly port: number;
}

export class Harness {
  /** The number of I/O threads of each node, unless `options.server` overrides it. */
  static ioThreads = 0;
  readonly topology: ScriptedTopology;
  readonly links = new HarnessLinks();
  readonly nodes: HarnessNode[] = [];
  /** All ACL user changes that the nodes have sent to the user store. */
  readonly changes: UserChange[] = [];
  readonly #options: HarnessOptions;
  readonly #sockets: Socket[] = [];

  constructor(options: HarnessOptions = {}) {
    this.#options = options;
    this.topology = new ScriptedTopology(makeTopology(options));
  }

  get port(): number {
    return this.nodes[0]?.port ?? 0;
  }

  get executors(): MapExecutors {
    return this.node(0).executors;
  }

  node(index: number): HarnessNode {
    return present(this.nodes[index], `node ${index}`);
  }

  async start(): Promise<this> {
    for (let index = 0; index < (this.#options.nodeCount ?? 1); index++) this.nodes.push(await this.#startNode(index));
    const calls = this.nodes.map((node) => node.calls);
    if (calls.length > 1) await this.links.start(calls, this.#options.links);
    return this;
  }

  async stop(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(this.nodes.map(({ server }) => server.stop()));
    await this.links.stop();
  }

  /** Returns the CLIENT ID of a node's n-th connection, counting from 1. Each node's ids start after a multiple of a million. */
  clientId(node: number, number: number): number {
    const [any] = this.node(node).server.clients.all();
    return Math.floor((any?.session.id ?? 0) / 1_000_000) * 1_000_000 + number;
  }

  /** Connects a client to a node, and runs the commands in `lines` on it. @throws ReplyError if one of them fails. */
  async client(node = 0, ...lines: readonly string[]): Promise<RespClient> {
    const client = await RespClient.connect(this.node(node).port, { keepsHistory: true });
    this.#sockets.push(client.socket);
    for (const line of lines) await client.askAll([line]);
    return client;
  }

  /**
   * Makes node `to` the leader of a slot, with only the data that it had when it last led, as after a failover that loses writes.
   * With `hangs`, the old leader does not step down.
   */
  move(slot: number, to: number, how: "stepsDown" | "hangs" = "stepsDown"): void {
    const { topology, nodes } = this;
    const table = tableId(1);
    for (const { executors } of how === "stepsDown" ? nodes : []) {
      const replica = executors.find(table, slot);
      if (replica?.isServing) replica.isServing = false;
    }
    const { id: node, executors } = this.node(to);
    executors.add(table, slot);
    const slots = (topology.value.assignments.get(table) ?? []).map((old, i) =>
      i === slot ? { ...old, term: old.term + 1, replicas: old.replicas.map((one) => ({ ...one, node })) } : old,
    );
    topology.replace({ assignments: new Map(topology.value.assignments).set(table, slots) });
  }

  changeTable(name: string, change: Partial<TopologyTable>): void {
    const { topology } = this;
    const table = this.#tableNamed(name);
    topology.replace({ tables: new Map(topology.value.tables).set(table.id, { ...table, ...change }) });
  }

  /** Adds a declared user, as if it were listed in the table's `spec.users`. The user's password is `pw`. */
  declare(table: string, name: string, rules: string): void {
    const user = { name, rules: declaredRules(rules), passwordHashes: [sha256("pw")], isDeclared: true } as const;
    this.changeTable(table, { users: [...(this.#tableNamed(table).users ?? []), user] });
  }

  /** Gives the user `orders_<name>` these rules and no others. Its password is `pw`. */
  setRules(name: string, rules: string): void {
    this.#changeUsers("orders", {
      action: "set",
      name,
      words: ["reset", "on", `#${sha256("pw")}`, ...rules.split(" ")],
    });
  }

  /** Returns a client of node 0 that is logged in as `orders_app`, after giving that user these ACL rules. */
  user(rules: string, ...lines: readonly string[]): Promise<RespClient> {
    this.setRules("app", rules);
    return this.client(0, "AUTH orders_app pw", ...lines);
  }

  /** Returns a client that is logged in with the password of the table `orders`. */
  owner(node = 0, ...lines: readonly string[]): Promise<RespClient> {
    return this.client(node, "AUTH orders pw", ...lines);
  }

  #changeUsers(name: string, change: UserChange): number {
    const { epoch, tables } = this.topology.value;
    const hasTable = (other: string) => [...tables.values()].some((table) => table.name === other);
    const changed = changeUsers(this.#tableNamed(name), change, { newId: epoch + 1, hasTable });
    if (typeof changed === "string") throw userRefusal(changed);
    this.changeTable(name, { users: changed.users });
    return changed.deletedCount;
  }

  #tableNamed(name: string): TopologyTable {
    const table = [...this.topology.value.tables.values()].find((one) => one.name === name);
    return present(table, `the table ${name}`);
  }

  async #startNode(index: number): Promise<HarnessNode> {
    const id = nodeIdOf(index);
    const executors = new MapExecutors();
    for (const [table, assignments] of this.topology.value.assignments) {
      assignments.forEach((assignment, slot) => {
        if (assignment.replicas[assignment.leader]?.node === id) executors.add(table, slot);
      });
    }
    const { clock = new SystemClock(), log = silentLogger, writeDelayMs = () => 0 } = this.#options;
    const waitFollowers = this.#options.waitFollowers?.(index) ?? waitForNobody;
    const calls = createCalls({
      self: id,
      clock,
      log,
      executors,
      topology: this.topology.sourceOf(index),
      writeDelayMs,
      waitFollowers,
    });
    await calls.start();
    const server = new ClientServer(
      {
        host: "127.0.0.1",
        port: 0,
        maxClients: 100,
        idleSeconds: 0,
        tcpKeepalive: 300,
        slowLogMicros: 10_000,
        cacheBytes: 0,
        idsFrom: 1_000_000 * index,
        ioThreads: Harness.ioThreads,
        ...this.#options.server,
      },
      {
        clock,
        log,
        calls,
        node: {
          infoLines: () => ({}),
          zone: this.#options.zone ?? (() => ""),
          setActiveExpiry: () => {},
          resetStatistics: () => {},
          saveTarget: { lastSaveMs: 0, save: () => Promise.resolve() },
          onShutdown: () => {},
          fatal: (error) => {
            throw error;
          },
          parameters: [],
        },
      },
    );
    await server.start();
    const store = createUserStore((table, change) => {
      this.changes.push(change);
      return Promise.resolve(this.#changeUsers(table, change));
    });
    if (this.#options.hasUserStore) server.useUserStore(store);
    return { id, server, calls, executors, port: server.port };
  }
}

/** Starts a harness that stops after the current test and its `afterEach` hooks. Call it in a test or in `beforeEach`. */
export function startHarness(options: HarnessOptions = {}): Promise<Harness> {
  const harness = new Harness(options);
  onTestFinished(() => harness.stop());
  return harness.start();
}

/**
 * Like `startHarness`, for three nodes with three tables.
 * In the table `default`, node 0 leads the keys `a` and `b`, node 1 `c`, and node 2 `d`.
 */
export function startThreeNodes(options: HarnessOptions = {}): Promise<Harness> {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 4, password: "pw" },
    { name: "open", slots: 4 },
  ];
  return startHarness({ nodeCount: 3, tables, adminPassword: "root", hasUserStore: true, ...options });
}

function makeTopology(options: HarnessOptions): Topology {
  const tables = new Map<TopologyTable["id"], TopologyTable>();
  const assignments = new Map<TopologyTable["id"], readonly SlotAssignment[]>();
  const nodes = new Map<NodeId, TopologyNode>();
  const nodeCount = options.nodeCount ?? 1;
  for (let index = 0; index < nodeCount; index++) {
    const id = nodeIdOf(index);
    const port = 7000 + index;
    const host = "127.0.0.1";
    nodes.set(id, {
      id,
      name: `n${index}`,
      host,
      peerPort: port,
      httpPort: port,
      announceHost: host,
      announcePort: port,
      zone: "",
      state: "active",
    });
  }
  (options.tables ?? [{ name: "default", slots: 16 }]).forEach(({ name, slots, password, leaders }, index) => {
    const id = tableId(index + 1);
    tables.set(id, {
      id,
      name,
      slots,
      replicas: 1,
      consistency: "Asynchronous",
      clientRouting: "Forward",
      leaders,
      hashSeed: "0123456789abcdef",
      passwordHashes: password === undefined ? [] : [sha256(password)],
    });
    assignments.set(
      id,
      Array.from({ length: slots }, (_, slot) => ({
        term: 1,
        leader: 0,
        replicas: [{ id: (1000 * index + slot + 1) as ReplicaId, node: nodeIdOf(leaders ? 0 : slot % nodeCount) }],
      })),
    );
  });
  const adminPasswordHashes = options.adminPassword === undefined ? [] : [sha256(options.adminPassword)];
  return topologyWith({ clusterId: "0".repeat(32) as ClusterId, nodes, tables, assignments, adminPasswordHashes });
}
