/** Assembles the client-facing side of a node: listener, dispatcher, configuration and INFO. */

import type { Clock } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import type { Calls } from "../calls/calls.ts";
import { CommandRegistry, dataCommands } from "../commands/registry.ts";
import type { UserStore } from "../meta/tables/user-store.ts";
import type { NodeTime } from "../shard/time/node-time.ts";
import { zoneLines, zoneParameter } from "./admin/availability-zone.ts";
import { ClientList } from "./admin/client-list.ts";
import { createClusterView } from "./admin/cluster-view.ts";
import { Config, type Parameter } from "./admin/config.ts";
import { type InfoLines, InfoText } from "./admin/info.ts";
import { createNodeControl } from "./admin/node-control.ts";
import {
  listParameters,
  listScriptParameters,
  type OpenFileRoom,
  type ScriptOptions,
  type ServerSettings,
} from "./admin/parameters.ts";
import { Saves, type SaveTarget } from "./admin/saves.ts";
import { SlowLog } from "./admin/slow-log.ts";
import { Statistics } from "./admin/statistics.ts";
import { closeClientsOfReplacedTables } from "./auth/replaced-tables.ts";
import { closeRevokedLogins } from "./auth/revoked-logins.ts";
import { ScriptDenials } from "./auth/script-denials.ts";
import { UserDirectory } from "./auth/user-directory.ts";
import { UserGate } from "./auth/user-gate.ts";
import type { Session } from "./commands/session.ts";
import { sessionCommands } from "./commands/session-commands.ts";
import { ClientMemory } from "./connection/client-memory.ts";
import type { SocketHost } from "./connection/client-socket.ts";
import { ClientTls, type ClientTlsOptions } from "./connection/client-tls.ts";
import { Uploads } from "./connection/input.ts";
import { Listener, type ListenerSettings, SURPLUS_SOCKETS } from "./connection/listener.ts";
import { LocalSockets } from "./connection/local-sockets.ts";
import { memoryOwnerOf } from "./connection/memory-use.ts";
import {
  DEFAULT_OUTPUT_LIMITS,
  DEFAULT_PUBSUB_LIMITS,
  limitSubscribers,
  type OutputLimits,
} from "./connection/output-limits.ts";
import { TableConnections } from "./connection/table-connections.ts";
import { DepartureGate } from "./dispatch/departure-gate.ts";
import { Dispatcher } from "./dispatch/dispatcher.ts";
import { ErrorHints } from "./dispatch/error-hints.ts";
import { Observers } from "./dispatch/observers.ts";
import { ClientPause } from "./dispatch/pause.ts";
import { releaseBlockedWriters } from "./dispatch/read-only-gate.ts";
import { RestoreGate } from "./dispatch/restore-gate.ts";
import { createCommandDirectory } from "./dispatch/script-directory.ts";
import { ThreadSockets } from "./io/thread-sockets.ts";
import { PubSub } from "./pubsub/pubsub.ts";
import { MasterSwitches } from "./sentinel/master-switches.ts";
import type { ClientSession, SessionServices } from "./state/session.ts";
import { createSessionScripts, describeScripts } from "./state/session-scripts.ts";
import { Visitors } from "./state/visits.ts";

export interface ClientServerOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly maxClients: number;
  /** How many open files client sockets may use. Default: no limit. */
  readonly openFiles?: OpenFileRoom;
  /** Idle connections are closed after so many seconds; 0: never. */
  readonly idleSeconds: number;
  /** The idle seconds after which a connection gets TCP keepalive probes. 0 disables them. */
  readonly tcpKeepalive: number;
  /** The threshold of the slow log. A negative value disables the log. */
  readonly slowLogMicros: number;
  readonly cacheBytes: number;
  readonly scripts?: ScriptOptions;
  /** Where the settings of tables are kept; default: in memory only. */
  readonly dataDirectory?: string;
  readonly outputLimits?: OutputLimits;
  /** Where the ids of clients begin; default: 0. */
  readonly idsFrom?: number;
  /** Redis's protected mode; default: off. */
  readonly isProtected?: boolean;
  /** Whether the node runs without managers, so that protected mode refuses whole connections. */
  readonly isStandalone?: boolean;
  /** Threads that own the sockets and TLS; default: none. */
  readonly ioThreads?: number;
  /** The TLS settings of the client port. Default: no TLS. */
  readonly tls?: ClientTlsOptions;
  /**
   * `clientBytes` is the memory that all clients together may hold before they are throttled.
   * `limitBytes` is the node's total memory limit. Default: no limits.
   */
  readonly memory?: { readonly clientBytes: number; readonly limitBytes: number };
}

/** The client server's interface to the rest of the node, apart from `Calls`. */
export interface NodeServices {
  /** Lines for INFO by section. */
  readonly infoLines: (section: string) => InfoLines;
  /** Returns the node's availability zone. The node has no zone if this returns "" or is absent. */
  readonly zone?: () => string;
  readonly setActiveExpiry: (isOn: boolean) => void;
  /** Corrects the time that TIME reports. If absent, TIME reports the plain wall clock. */
  readonly time?: Pick<NodeTime, "correct">;
  /** Resets the counters outside the client server, for CONFIG RESETSTAT. */
  readonly resetStatistics: () => void;
  /** The storage that SAVE flushes, and that LASTSAVE reports on. */
  readonly saveTarget: SaveTarget;
  /** Starts a compaction for COMPACT. Returns an error text if it will not run. Absent if the node has no files to compact. */
  readonly compact?: () => string | undefined;
  /** Called when a client sends SHUTDOWN. */
  readonly onShutdown: () => void;
  /** Reports an error after which the node must stop. */
  readonly fatal: (error: unknown) => void;
  /** The CONFIG parameters of the node's other components. */
  readonly parameters: readonly Parameter[];
}

export interface ClientServerDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly calls: Calls;
  readonly node: NodeServices;
}

export class ClientServer implements Service {
  readonly statistics: Statistics;
  readonly slowLog: SlowLog;
  readonly clients: ClientList;
  readonly tableConnections: TableConnections;
  readonly memory: ClientMemory;
  readonly config: Config;
  readonly scripting: Calls["scripting"];
  readonly tables: Calls["tables"];
  readonly observers: Observers;
  readonly pubsub: PubSub;
  readonly tls: ClientTls;
  readonly restoreGate: RestoreGate;
  readonly #listener: Listener;
  readonly #sockets: SocketHost;
  readonly #switches: MasterSwitches;
  /** TLS handshakes that failed, were given up or took too long. */
  #failedHandshakes = 0;
  #userStore: UserStore | undefined;

  constructor(options: ClientServerOptions, deps: ClientServerDeps) {
    const { clock, calls, log } = deps;
    const registry = new CommandRegistry<Session>([...dataCommands, ...sessionCommands]);
    const { turn, backlog } = calls;
    this.scripting = calls.scripting;
    this.tables = calls.tables;
    const pause = new ClientPause(clock);
    this.slowLog = new SlowLog(clock);
    this.statistics = new Statistics(clock, this.slowLog);
    const hints = new ErrorHints(clock, log);
    this.statistics.onError = (reply, client, plan) =>
      hints.note(reply, client, plan?.command.name ?? client.lastCommand);
    calls.tables.onUpdate(() => this.statistics.keepTables((table) => calls.tables.get(table)?.exists !== false));
    this.clients = new ClientList(clock, pause, { log, idsFrom: options.idsFrom ?? 0 });
    closeRevokedLogins(calls.tables, this.clients);
    this.restoreGate = new RestoreGate({ clock, tables: calls.tables, clients: this.clients });
    calls.tables.onUpdate(() => {
      if (calls.tables.all().some(({ isReadOnly }) => isReadOnly)) releaseBlockedWriters(this.clients.all());
    });
    const { clientBytes, limitBytes } = options.memory ?? NO_MEMORY_LIMIT;
    const observers = new Observers({ clock, calls, clients: this.clients, clientBytes });
    this.observers = observers;
    this.statistics.onExec = (exec, hasRun) => observers.noteExec(exec, hasRun);
    const { clients, statistics } = this;
    const users = new UserGate({ tables: calls.tables, clients, registry, trackers: observers.trackers });
    closeClientsOfReplacedTables({ tables: calls.tables, clients, trackers: observers.trackers });
    this.tls = new ClientTls(options.tls ?? { tlsMode: "disabled", tlsDir: "" }, { clock, log });
    this.#sockets = this.#createSockets(options, deps);
    const departures = new DepartureGate(this.#sockets);
    const dispatcher = new Dispatcher({ registry, calls, pause, departures, observers, users, statistics, clock, log });
    this.pubsub = new PubSub(deps, { dataDirectory: options.dataDirectory, limitBytes: clientBytes / 2 });
    this.#switches = new MasterSwitches({ clock, calls, clients: this.clients, interests: this.pubsub.interests });
    const settings = settingsOf(options, { statistics, slowLog: this.slowLog, tables: calls.tables });
    this.tableConnections = new TableConnections({ clock, statistics });
    const memory = this.#createMemory(clientBytes, calls);
    this.memory = memory;
    // Limit a turn's replies to a fraction of the client memory, because they are briefly held in memory twice.
    turn.limitTo(memory.limitBytes / 8);
    const facts = { ...options, portOf: () => this.port, memory, limitBytes, log };
    this.config = new Config([
      ...listParameters(settings, facts),
      zoneParameter(deps.node),
      ...this.tls.listParameters(),
      ...observers.parameters,
      ...listScriptParameters(calls.scripting, options.scripts),
      ...deps.node.parameters,
    ]);
    const services = this.#createServices({ options, deps, registry, dispatcher, settings });
    const connection = {
      dispatcher,
      turn,
      backlog,
      uploads: new Uploads(turn),
      clock,
      log,
      statistics,
      memory,
      outputLimits: (session: ClientSession) => outputLimitsOf(session, settings, memory),
    };
    this.#listener = new Listener(options, {
      clock,
      log,
      clients,
      tableConnections: this.tableConnections,
      maxSockets: options.openFiles?.clients ?? Number.POSITIVE_INFINITY,
      statistics,
      services,
      settings: settings.listener,
      tls: this.tls,
      sockets: this.#sockets,
      externalPort: () => calls.routes.table && calls.routes.topology.external?.port,
      connection,
    });
  }

  #createMemory(clientBytes: number, calls: Calls): ClientMemory {
    return new ClientMemory(clientBytes, {
      working: calls.memory,
      atTurnEnd: calls.turn.atEnd,
      hasSeveralTables: () => calls.tables.hasSeveral,
      isContended: () => this.tableConnections.tableCount > 1,
    });
  }

  #createSockets(
    { ioThreads = 0, openFiles }: ClientServerOptions,
    { log, node, calls }: ClientServerDeps,
  ): SocketHost {
    const onHandshakeFailed = (address: string, why: string) => {
      this.#failedHandshakes++;
      log.debug({ address, why }, "a client's handshake of TLS failed");
    };
    if (ioThreads === 0) return new LocalSockets(this.tls, onHandshakeFailed);
    const sockets = new ThreadSockets(
      { threadCount: ioThreads, maxSockets: (openFiles?.clients ?? Number.POSITIVE_INFINITY) + SURPLUS_SOCKETS },
      { tls: this.tls, onHandshakeFailed, fatal: node.fatal },
    );
    calls.sockets.pollThreads = (done) => sockets.catchUp(done);
    return sockets;
  }

  /** Creates the services through which session commands access the node. */
  #createServices(what: {
    options: ClientServerOptions;
    deps: ClientServerDeps;
    registry: CommandRegistry<Session>;
    dispatcher: Dispatcher;
    settings: ServerSettings;
  }): SessionServices {
    const { options, deps, registry, dispatcher, settings } = what;
    const { statistics, slowLog } = settings;
    const { clock, calls, node } = deps;
    const portOf = () => this.#listener.port;
    const plans = () => dispatcher.plans.values();
    const resetStatistics = () => {
      this.clients.aclLog.resetStatistics();
      this.memory.evictedCount = 0;
      node.resetStatistics();
    };
    const { ioThreads = 0 } = options;
    const saves = new Saves(clock, node.saveTarget);
    const info = new InfoText({
      clock,
      nodeId: calls.routes.self,
      calls,
      host: options.host,
      clients: this.clients,
      countConnections: (table) => this.tableConnections.countOf(table),
      statistics,
      pubsub: () => this.pubsub.describe(),
      scripts: () => describeScripts(calls.scripting),
      saves,
      plans,
      port: portOf,
      maxClients: () => settings.listener.maxClients,
      cacheBytes: options.cacheBytes,
      extra: (section) => ({
        ...this.observers.infoLines(section),
        ...(section === "stats"
          ? { ...this.clients.aclLog.describe(), evicted_clients: this.memory.evictedCount }
          : {}),
        ...(section === "server" ? { io_threads_active: Math.min(1, ioThreads), io_threads: ioThreads } : {}),
        ...(section === "server" && zoneLines(node)),
        ...node.infoLines(section),
      }),
    });
    const denials = new ScriptDenials(calls.bus, this.clients);
    const forScripts = { registry, info, calls, announcer: this.pubsub, denials, services: () => services };
    calls.scripting.runner.directory = createCommandDirectory(forScripts);
    const services: SessionServices = {
      tables: calls.tables,
      visitors: new Visitors(calls.tables),
      newLane: () => calls.newLane(),
      config: this.config,
      commands: { list: () => registry.all, named: (name) => registry.named(name.toLowerCase()) },
      noteRefusedLogin: (id, attempt) => this.clients.noteRefusedLogin(id, attempt),
      aclOf: ({ access }) =>
        new UserDirectory(access, { tables: calls.tables, log: this.clients.aclLog, store: () => this.#userStore }),
      subscriberOf: (session) => this.pubsub.subscriberOf(session),
      clientsOf: (session) => this.clients.viewOf(session),
      slowLogOf: ({ access }) =>
        slowLog.viewOf({
          isSeen: (table) => access.couldEnter(calls.tables.get(table)),
          isOwn: (table) => access.governs(calls.tables.get(table)),
        }),
      latencyEventsOf: (session) => statistics.latencyEvents.viewOf(() => session.access.table.id),
      trackingOf: (session) => this.observers.trackers.viewOf(session),
      monitorOf: (session) => this.observers.monitors.viewOf(session),
      clusterOf: (session) => createClusterView(calls, () => session.access.table),
      scriptsOf: (session) => createSessionScripts(calls.scripting, clock, () => session.access.table),
      restoreOf: (session) => this.restoreGate.viewOf(session),
      nodeOf: (session) =>
        createNodeControl(session, {
          clock,
          info,
          saves,
          node: { ...node, resetStatistics },
          calls,
          statistics,
          plans,
        }),
    };
    return services;
  }

  /** ACL SETUSER and DELUSER are refused until this is called. */
  useUserStore(store: UserStore): void {
    this.#userStore = store;
  }

  /** The client port in use, once started. */
  get port(): number {
    return this.#listener.port;
  }

  get tlsCounts(): { readonly plainClients: number; readonly failedHandshakes: number } {
    return { plainClients: this.#listener.plainCount, failedHandshakes: this.#failedHandshakes };
  }

  async start(): Promise<void> {
    await this.tls.start();
    await this.#sockets.start();
    await this.#listener.start();
    this.#switches.start();
  }

  async stop(): Promise<void> {
    this.#switches.stop();
    await Promise.all([this.#listener.stop(), this.tls.stop()]);
    await this.#sockets.stop();
    await this.pubsub.idle();
  }
}

const NO_MEMORY_LIMIT = { clientBytes: Number.POSITIVE_INFINITY, limitBytes: Number.POSITIVE_INFINITY };

function outputLimitsOf(session: ClientSession, settings: ServerSettings, memory: ClientMemory): OutputLimits {
  const { isSubscribed, isMonitor, lane, access } = session;
  const limits = settings.outputLimits[isSubscribed ? "pubsub" : "normal"];
  // When memory is short, tighten the limits of subscribers, MONITOR clients and tracking clients (`lane.origin`).
  // Their output is caused by other clients, so pausing their own commands would not stop it from growing.
  if (!memory.isFull || !(isSubscribed || isMonitor || lane.origin !== undefined)) return limits;
  return limitSubscribers(limits, memory.isThrottled(memory.shareOf(memoryOwnerOf(access))), memory.working);
}

function settingsOf(
  options: ClientServerOptions,
  parts: Pick<ServerSettings, "statistics" | "slowLog" | "tables">,
): ServerSettings {
  const listener: ListenerSettings = {
    maxClients: options.maxClients,
    idleMs: 1000 * options.idleSeconds,
    keepAliveMs: 1000 * options.tcpKeepalive,
    isStandalone: options.isStandalone ?? false,
  };
  const outputLimits = { normal: options.outputLimits ?? DEFAULT_OUTPUT_LIMITS, pubsub: DEFAULT_PUBSUB_LIMITS };
  const settings = { listener, outputLimits, ...parts };
  parts.tables.setProtected(options.isProtected ?? false);
  parts.statistics.setThreshold(
    "slowLog",
    options.slowLogMicros < 0 ? Number.POSITIVE_INFINITY : options.slowLogMicros / 1000,
  );
  return settings;
}
