/**
 * A node in the test's process, on an in-memory disk: its data plane, its client port and, in a cluster, its peer port.
 * A standalone node never truncates its log, so that `digests` can rebuild the data from the log alone.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import type { Calls } from "../../../node/calls/calls.ts";
import { ClientServer, type ClientServerOptions } from "../../../node/clients/client-server.ts";
import type { DataPlane, DataPlaneOptions } from "../../../node/data-plane.ts";
import { Peering } from "../../../node/member/peering.ts";
import { waitAtLeader } from "../../../node/member/wait-at-leader.ts";
import { type ReplicaId, type TableId, tableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { firstKeysOf } from "../../../node/meta/tables/split-keys.ts";
import type { TopologySource } from "../../../node/meta/topology/source.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { ElectedTopology } from "../../../node/replication/consensus/elected-topology.ts";
import type { ManagerPort } from "../../../node/replication/manager-port.ts";
import { type DefaultTableOptions, leadAll, StandaloneTopology } from "../../../node/standalone/standalone.ts";
import { describeNode } from "../../../node/status/node-info.ts";
import { RespClient } from "../clients/resp-client.ts";
import type { MemoryFileSystem } from "../storage/memory-file-system.ts";
import { createDataPlane, TestDisk } from "../storage/test-data-plane.ts";
import { LOG_IDENTITY } from "../storage/test-log.ts";
import { PEER_SECRET, topologyNode } from "../topology-arbitrary.ts";
import { waitFor } from "../wait-for.ts";
import { ScriptedTopology } from "./scripted-topology.ts";
import { createCalls } from "./test-calls.ts";

const TABLE = tableId(1);
const HOST = "127.0.0.1";
const MIB = 1024 * 1024;
const WHOLE_LOG = { followerLogBytes: 4096 * MIB, pinnedLogBytes: 4096 * MIB };

/** An event that a test does not expect: a logged warning or error, or a fatal error that would have ended the process. */
export interface Complaint {
  readonly level: string;
  readonly message: string;
  readonly fields: unknown;
}

/** The options of a `LiveNode`. `slots`, `table` and `splitKeys` apply only to a standalone node. */
export interface LiveNodeOptions {
  readonly slots?: number;
  readonly cacheBytes?: number;
  readonly poolThreads?: number;
  readonly clock?: Clock;
  readonly disk?: TestDisk;
  /**
   * Whether the node keeps running on damaged data, as a node with the only copy does. Otherwise, damage is a fatal complaint.
   */
  readonly toleratesDamage?: boolean;
  /** Returns the feature level of new log entries. Defaults to the highest level. */
  readonly level?: () => number;
  readonly server?: Partial<ClientServerOptions>;
  /** The table's settings, as the flags of a standalone `pika node` give them. */
  readonly table?: Omit<DefaultTableOptions, "standaloneSlots">;
  /**
   * If set, the table is a Range table with `leaders: Spread`, and `slots` is ignored.
   * A command on keys in two ranges then gets CROSSSLOT.
   */
  readonly splitKeys?: readonly string[] | undefined;
}

/** The extra dependencies of a node that belongs to a cluster. */
interface Membership {
  readonly identity: DataPlaneOptions["identity"];
  readonly source: TopologySource;
  readonly manager: ManagerPort;
  /** One list for all nodes of the cluster. It omits warnings, because nodes log a warning for every lost link. */
  readonly complaints: Complaint[];
}

export class LiveNode {
  readonly complaints: Complaint[];
  readonly fatal: (error: unknown) => void;
  readonly files: MemoryFileSystem;
  readonly store: TestDisk["store"];
  readonly plane: DataPlane;
  readonly calls: Calls;
  readonly source: TopologySource;
  readonly server: ClientServer;
  readonly #peering: Peering | undefined;
  readonly #log: Logger;
  readonly #identity: DataPlaneOptions["identity"];
  readonly #clients: RespClient[] = [];
  readonly #copies: DataPlane[] = [];

  private constructor(
    { plane, files, store, clock, complaints, log, fatal }: StartedPlane,
    options: LiveNodeOptions,
    place: Membership | Pick<Membership, "source">,
  ) {
    const { source } = place;
    const membership = "manager" in place ? place : undefined;
    const identity = membership?.identity ?? LOG_IDENTITY;
    const routes = new ElectedTopology(source);
    const calls = createCalls({
      self: identity.node,
      clock,
      log,
      fatal,
      executors: plane.executors,
      // A standalone node does not wait for followers, so that random commands cannot block a test for ever.
      waitFollowers: (question) =>
        waitAtLeader(membership ? question : { ...question, count: 0 }, {
          plane,
          clock,
          source: this.#peering?.followerProgress,
        }),
      ...(membership ? { topology: routes } : { topology: source, writeDelayMs: () => plane.writeDelayMs() }),
    });
    const peering =
      membership &&
      new Peering(
        { identity, host: HOST, port: 0, secret: PEER_SECRET },
        {
          clock,
          calls,
          logger: log,
          random: () => 0,
          source,
          host: plane.replicas,
          manager: membership.manager,
          routes,
          onLostWrites: fatal,
        },
      );
    const described = { programVersion: "", plane, peering, topology: () => membership?.source.current() };
    this.server = new ClientServer(
      {
        host: HOST,
        port: 0,
        maxClients: 1000,
        idleSeconds: 0,
        tcpKeepalive: 300,
        slowLogMicros: 0,
        cacheBytes: options.cacheBytes ?? 0,
        ...options.server,
      },
      {
        clock,
        log,
        calls,
        node: {
          infoLines: (section) => describeNode(section, described),
          setActiveExpiry: (isOn) => plane.setActiveExpiry(isOn),
          time: plane.time,
          resetStatistics: () => plane.executors.resetKeyspace(),
          saveTarget: plane,
          onShutdown: () => fatal("shutdown"),
          fatal,
          parameters: [],
        },
      },
    );
    this.complaints = complaints;
    this.fatal = fatal;
    this.files = files;
    this.store = store;
    this.plane = plane;
    this.calls = calls;
    this.source = source;
    this.#peering = peering;
    this.#log = log;
    this.#identity = identity;
  }

  /** Starts a standalone node. */
  static async start(options: LiveNodeOptions = {}): Promise<LiveNode> {
    const source = topologyOf(options);
    const started = await startPlane(options);
    const { plane } = started;
    await leadAll(plane.replicas, source.value);
    for (const replica of plane.replicas.all())
      replica.setFollowerProgress({ needFrom: 1, copiesNeedFrom: Number.POSITIVE_INFINITY, acknowledged: Infinity });
    const node = new LiveNode(started, options, { source });
    await node.calls.start();
    await node.server.start();
    return node;
  }

  static async join(membership: Membership, options: LiveNodeOptions): Promise<LiveNode> {
    const node = new LiveNode(await startPlane(options, membership), options, membership);
    for (const part of [node.calls, node.peering, node.server]) await part.start();
    return node;
  }

  /** Returns a new client, which is closed when the node stops. */
  client(): RespClient {
    const client = new RespClient(this.port, { keepsHistory: true });
    this.#clients.push(client);
    return client;
  }

  get peering(): Peering {
    return present(this.#peering, "the peering of a node of a cluster");
  }

  get port(): number {
    return this.server.port;
  }

  /** The total number of log entries in all slots. */
  get entryCount(): number {
    return [...this.plane.replicas.all()].reduce((sum, { last }) => sum + last.index, 0);
  }

  /**
   * Returns a digest of each slot's data (`live`), and the same from a new data plane that replays the whole log (`replayed`).
   */
  async digests(): Promise<{ readonly live: readonly string[]; readonly replayed: readonly string[] }> {
    const copy = createDataPlane(
      new TestDisk(),
      { ...WHOLE_LOG, cacheBytes: 64 * 1024, level: () => MAX_FEATURE_LEVEL },
      { clock: new SystemClock(), logger: this.#log, fatal: this.fatal },
    );
    this.#copies.push(copy);
    await copy.start();
    const sources = [...this.plane.replicas.all()];
    await copy.replicas.create(
      sources.map(({ table, slot, replica }) => ({ table, slot, replica: (replica + 1000) as ReplicaId })),
    );
    const live: string[] = [];
    const replayed: string[] = [];
    for (const source of sources) {
      const target = copy.replicas.find(source.table, source.slot);
      if (target === undefined) throw new Error("a replica that was made is there");
      target.becomeFollower(source.term);
      for (let index = 1; index <= source.last.index;) {
        const bodies = source.entriesFrom(index, 1024 * 1024);
        if (bodies === undefined) throw new Error(`the log lacks entry ${index} of slot ${source.slot}`);
        target.appendFromLeader(bodies);
        copy.executors.endTurn();
        index += bodies.length;
      }
      const { index } = source.applied;
      await waitFor(() => target.applied.index === index, { what: `slot ${source.slot} to be replayed` });
      live.push(await source.digest());
      replayed.push(await target.digest());
    }
    return { live, replayed };
  }

  /** Returns the total of the keys and of the log entries that the node would have after losing all unsynced data now. */
  async countAfterPowerCut(): Promise<{ readonly keyCount: number; readonly entryCount: number }> {
    const disk = new TestDisk({ store: this.store.copySynced(), files: this.files });
    for (const file of disk.files.files.values()) file.sizeBytes = file.synced.length;
    await disk.losePower(0);
    const copy = createDataPlane(
      disk,
      { identity: this.#identity },
      { clock: new SystemClock(), logger: silentLogger, fatal: this.fatal },
    );
    this.#copies.push(copy);
    await copy.start();
    const replicas = [...copy.replicas.all()];
    const keyCount = replicas.reduce((sum, { shard }) => sum + shard.recordCount, 0);
    return { keyCount, entryCount: replicas.reduce((sum, { last }) => sum + last.index, 0) };
  }

  async stop(): Promise<void> {
    for (const client of this.#clients) client.close();
    for (const part of [this.server, this.#peering, this.calls, this.plane, ...this.#copies]) await part?.stop();
  }
}

type StartedPlane = Awaited<ReturnType<typeof startPlane>>;

async function startPlane(options: LiveNodeOptions, membership?: Membership) {
  const { clock = new SystemClock(), disk = new TestDisk(), level = () => MAX_FEATURE_LEVEL } = options;
  const complaints = membership?.complaints ?? [];
  const log = keepingLogger(complaints, membership === undefined);
  const fatal = (error: unknown) => void complaints.push({ level: "fatal", message: String(error), fields: error });
  const own = membership
    ? { identity: membership.identity, hasPeers: () => true, segmentBytes: 4 * MIB }
    : { ...WHOLE_LOG, hasOrderedKeys: () => options.splitKeys !== undefined || options.table?.orderedKeys === true };
  const isApproximate = (table: TableId) =>
    (membership?.source.current()?.tables.get(table) ?? options.table)?.keyCount === "Approximate";
  const plane = createDataPlane(
    disk,
    { ...own, level, isApproximate, cacheBytes: options.cacheBytes ?? MIB / 4, poolThreads: options.poolThreads },
    { clock, fatal, logger: log, ...(options.toleratesDamage && { onDamage: () => {} }) },
  );
  await plane.start();
  return { plane, files: disk.files, store: disk.store, clock, complaints, log, fatal };
}

function topologyOf({ slots = 4, table, splitKeys }: LiveNodeOptions): ScriptedTopology {
  const node = topologyNode(1, { id: LOG_IDENTITY.node });
  const firstKeys = splitKeys && firstKeysOf(splitKeys);
  const standaloneSlots = firstKeys === undefined ? slots : 2 ** Math.ceil(Math.log2(firstKeys.length));
  const source = new StandaloneTopology(LOG_IDENTITY.cluster, node, { ...table, standaloneSlots });
  if (firstKeys === undefined) return new ScriptedTopology(source.current());
  const { tables, assignments } = source.current();
  const { leaders: _together, ...hashed } = present(tables.get(TABLE), "the table default");
  const topology: Topology = {
    ...source.current(),
    tables: new Map([[TABLE, { ...hashed, slots: firstKeys.length, firstKeys, orderedKeys: true }]]),
    assignments: new Map([[TABLE, assignments.get(TABLE)?.slice(0, firstKeys.length) ?? []]]),
  };
  return new ScriptedTopology(topology);
}

/**
 * Returns a logger that adds errors, and optionally warnings, to `complaints`.
 * It ignores the messages about closed clients and refused logins, which tests cause on purpose.
 */
function keepingLogger(complaints: Complaint[], keepsWarnings: boolean): Logger {
  const keep = (level: string) => (fields: unknown, message: string) => {
    if (!/^(closed client$|refused a login)/.test(message)) complaints.push({ level, message, fields });
  };
  const logger = {
    debug() {},
    info() {},
    warn: keepsWarnings ? keep("warn") : () => {},
    error: keep("error"),
    child: () => logger,
  };
  return logger;
}
