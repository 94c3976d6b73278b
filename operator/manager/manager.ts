/**
 * One manager process: it registers, campaigns, serves the API, and leads while it is elected.
 * All durable state is in the metadata store, so a manager can be killed at any moment and another takes over.
 * If a cluster id is expected, the manager refuses another cluster's metadata, and does not create a new cluster in an empty
 * store. Lost metadata is rebuilt from the nodes only on request (rebuilder.ts).
 */

import { hostname } from "node:os";
import { present } from "../../node/base/assert.ts";
import { secretIdOf } from "../../node/base/auth/cluster-secret.ts";
import { randomHex } from "../../node/base/auth/mac.ts";
import { ProvenCaller } from "../../node/base/auth/proven-caller.ts";
import { type Clock, delay, type Timer } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Service } from "../../node/base/lifecycle.ts";
import type { Logger } from "../../node/base/log.ts";
import type { Metrics } from "../../node/base/metrics.ts";
import { hostPort, isWildcard } from "../../node/base/network/host-port.ts";
import { HttpClient } from "../../node/base/network/http-client.ts";
import type { TlsSource } from "../../node/base/tls/credentials.ts";
import { type ClusterId, parseClusterId } from "../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import { countAllNodes, countAllSlots, countBrokenLinks } from "./api/answers.ts";
import { ApiServer, FORWARDED_HEADER, type ForwardedCall } from "./api/server.ts";
import { observeBackup } from "./backup/backup-metrics.ts";
import { observeDiskForecasts } from "./capacity/disk-forecaster.ts";
import { findHeldLevelFault, findOlderManagersFault, needsMigration } from "./core/migration.ts";
import { metadataLostText, wrongCluster } from "./core/store-refusal.ts";
import { Election } from "./election.ts";
import { observeFailovers } from "./failover/failover-metrics.ts";
import { findStall, probeLiveness } from "./failover/liveness-probe.ts";
import { LeaderSession } from "./leader-session.ts";
import { SpaceReclaimer } from "./member/space-reclaimer.ts";
import { observeStandbys } from "./standby/standby-metrics.ts";
import { readFoundSettings } from "./store/found-settings.ts";
import { MetadataKeys } from "./store/keys.ts";
import type { MetadataStore } from "./store/metadata-store.ts";
import { decodeRecord } from "./store/records.ts";
import type { StoreMembers } from "./store/store-members.ts";
import { observeQuotas } from "./tables/quota-status.ts";
import { observeReadOnly } from "./tables/read-only-metric.ts";

export interface ManagerOptions {
  /** The address that the API listens on. */
  readonly host: string;
  /** The API's port, normally 9230. With 0, any free port is used. */
  readonly port: number;
  /** Whether API calls from other machines are refused (base/network/clear-text.ts). */
  readonly isConfined?: boolean;
  /**
   * The URL at which others reach this manager, such as `https://demo-manager-0.demo-manager:9230`.
   * By default it is built from `host` (or this machine's name) and the port.
   */
  readonly announceUrl?: string;
  /** Prefix of the metadata, `/pika/<namespace>/<name>`. */
  readonly prefix: string;
  /**
   * The cluster secrets that are accepted from callers. The manager uses the first for its own calls.
   * The property is read for each call, so it can be a getter that tracks a file.
   */
  readonly secrets: readonly string[];
  /** The expected cluster id, if known. The stored metadata must have this id. */
  readonly clusterId?: string;
  /** The id for a cluster that is created in an empty store, random by default. If metadata already exists, it must have this id. */
  readonly newClusterId?: string;
  /**
   * If the store is empty, the manager rebuilds the metadata of the cluster with this id from its nodes.
   * If the store has metadata, that metadata must have this id. This option overrides `clusterId` and `newClusterId`.
   */
  readonly rebuildClusterId?: string;
  /** Lets the migration of old metadata raise a held feature level. Without it, the manager refuses such metadata. */
  readonly raiseHeldLevel?: boolean;
  readonly programVersion: string;
  /** The TTL of the manager's election lease, a multiple of 1,000 ms. Defaults to 5,000. */
  readonly leaseTtlMs?: number;
  /** The interval of the nodes' heartbeats. Defaults to 500. */
  readonly heartbeatMs?: number;
  /** How long a node counts as alive after a heartbeat. Defaults to 2,000, and is at least four heartbeat intervals. */
  readonly aliveMs?: number;
}

export interface ManagerDeps {
  readonly store: MetadataStore;
  /** Access to etcd's membership, present if the managers may replace its members. */
  readonly members?: StoreMembers;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Called on an unrecoverable error, such as finding another cluster's metadata. It must end the process. */
  readonly onFatal: (error: OperatingError) => void;
  /**
   * The certificate and CA for connections with callers and other managers. Start it before the manager.
   * If absent, the manager uses plain HTTP.
   */
  readonly tls?: TlsSource;
}

const PAUSE_BUCKETS_SECONDS = [0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60, 300];
const DEFAULT_LEASE_TTL_MS = 5000;
const DEFAULT_HEARTBEAT_MS = 500;
const DEFAULT_ALIVE_MS = 2000;
/** The delay between attempts to reach an unavailable store. Each attempt may also wait for its own timeout. */
const CHECK_AGAIN_MS = 500;
/** The timeout of a request forwarded to the leader, which may be a long poll of 30 s. */
const FORWARD_TIMEOUT_MS = 40_000;

export class Manager implements Service {
  readonly #options: ManagerOptions;
  readonly #deps: ManagerDeps;
  readonly #id = randomHex(16);
  readonly #keys: MetadataKeys;
  readonly #server: ApiServer;
  readonly #caller: ProvenCaller;
  /** The client for liveness probes. It uses plain HTTP, because the nodes' HTTP ports have no TLS. */
  readonly #probeClient: HttpClient;
  #url = "";
  #pauseSeconds: ReturnType<Metrics["histogram"]> | undefined;
  #election: Election | undefined;
  #session: LeaderSession | undefined;
  readonly #space: SpaceReclaimer | undefined;
  /** At startup, the manager checks which cluster the store belongs to. This is that check's last error, until it succeeds. */
  #checkFault: string | undefined;
  #checkTimer: Timer | undefined;
  #isStopped = false;
  /**
   * The last known leading manager, kept to detect a change.
   * It is our own session if this manager leads, the leader's id if another one does, and undefined if none does.
   */
  #knownLeader: string | LeaderSession | undefined;
  #leaderChange = new AbortController();

  constructor(options: ManagerOptions, deps: ManagerDeps) {
    if (options.secrets.length === 0 || options.secrets.includes("")) {
      throw new OperatingError("InvalidOption", "a manager needs the cluster's secret, and it must not be empty");
    }
    for (const name of ["clusterId", "newClusterId", "rebuildClusterId"] as const) {
      const id = options[name];
      if (id === undefined || parseClusterId(id) !== undefined) continue;
      throw new OperatingError("InvalidOption", `${name} is ${id}; it must be 32 lower-case hex digits`);
    }
    this.#options = options;
    this.#deps = deps;
    this.#keys = new MetadataKeys(options.prefix);
    const { announceUrl } = options;
    const scheme = deps.tls === undefined ? "http" : "https";
    if (announceUrl !== undefined && !announceUrl.startsWith(`${scheme}://`)) {
      const why = deps.tls === undefined ? "without --inner-tls-dir" : "with --inner-tls-dir";
      throw new OperatingError(
        "InvalidOption",
        `announceUrl is ${announceUrl}; ${why} it must be ${scheme}://host:port`,
      );
    }
    const caller = { secret: options, caller: `manager-${this.#id}` };
    this.#caller = new ProvenCaller(caller, deps.clock, deps.tls);
    this.#probeClient = new HttpClient(deps.clock);
    this.#server = new ApiServer(options, {
      clock: deps.clock,
      logger: deps.logger,
      metrics: deps.metrics,
      session: () => (this.#election?.isLeading ? this.#session : undefined),
      forwardToLeader: (call) => this.#forwardToLeader(call),
      leaderChange: () => this.#leaderChange.signal,
      unreadyReason: () => this.#unreadyReason(),
      storeFault: () => this.#storeFault,
      tls: deps.tls,
    });
    this.#space = deps.members && new SpaceReclaimer({ ...deps, members: deps.members });
    this.#observe();
  }

  /** Base URL that others call; known after `start`. */
  get url(): string {
    return this.#url;
  }

  get isLeading(): boolean {
    return this.#election?.isLeading === true && this.#session?.state !== undefined;
  }

  /** The reasons why this manager is not ready. Empty if it is ready. */
  get unready(): readonly string[] {
    const reason = this.#unreadyReason();
    return reason === undefined ? [] : [reason];
  }

  get clusterId(): ClusterId | undefined {
    return this.#session?.state?.clusterId;
  }

  /**
   * Starts the manager. An unreachable store is not an error: the manager serves HTTP, reports the problem in /readyz, and joins
   * the election once the store answers. It waits in the same way for older managers to stop, if the metadata needs a migration.
   * @throws OperatingError if the port is taken, or if the metadata is lost, belongs to another cluster or is held at an old level.
   */
  async start(): Promise<void> {
    await this.#server.start();
    await this.#space?.start();
    const scheme = this.#deps.tls === undefined ? "http" : "https";
    this.#url =
      this.#options.announceUrl ?? `${scheme}://${hostPort(reachableHost(this.#options.host), this.#server.port)}`;
    try {
      await this.#checkCluster();
    } catch (error) {
      if (!isTransient(error)) {
        await this.#space?.stop();
        await this.#server.stop();
        throw error;
      }
      this.#deps.logger.warn(
        { error: messageOf(error) },
        isStoreUnavailable(error) ? "could not reach the metadata store" : "waiting for older managers to stop",
      );
      this.#checkFault = messageOf(error);
      this.#checkAgainSoon();
      return;
    }
    await this.#campaign();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#checkTimer?.cancel();
    await this.#space?.stop();
    // Leave the election before stopping the server,
    // so that the server can still forward its pending requests to the next leader.
    await this.#election?.withdraw();
    await this.#server.stop();
    await this.#election?.stop();
    this.#endSession();
    this.#caller.close();
    this.#probeClient.close();
  }

  get #storeFault(): string | undefined {
    const full = this.#space?.fault;
    if (full !== undefined) return full;
    return this.#election === undefined ? this.#checkFault : this.#election.storeFault;
  }

  #checkAgainSoon(): void {
    if (this.#isStopped) return;
    this.#checkTimer = this.#deps.clock.after(CHECK_AGAIN_MS, () => void this.#checkAgain());
  }

  /** Retries the startup check. The manager joins the election only after verifying which cluster the metadata belongs to. */
  async #checkAgain(): Promise<void> {
    try {
      await this.#checkCluster();
      if (!this.#isStopped) await this.#campaign();
    } catch (error) {
      if (this.#isStopped) return;
      this.#checkFault = messageOf(error);
      if (error instanceof OperatingError && isFatal(error)) this.#deps.onFatal(error);
      else this.#checkAgainSoon();
    }
  }

  async #campaign(): Promise<void> {
    this.#election = new Election(
      {
        self: { id: this.#id, url: this.url, maxFeatureLevel: MAX_FEATURE_LEVEL },
        leaseTtlMs: this.#options.leaseTtlMs ?? DEFAULT_LEASE_TTL_MS,
      },
      {
        ...this.#deps,
        keys: this.#keys,
        onElected: (token) => this.#lead(token),
        onDeposed: () => this.#endSession(),
        onMembers: () => {
          this.#session?.refreshManagers();
          this.#noteLeader();
        },
      },
    );
    await this.#election.start();
  }

  /**
   * Verifies that the store holds the expected cluster, at a usable level. Runs at startup and after each election, because the metadata may have
   * been replaced in between.
   */
  async #checkCluster(): Promise<void> {
    await this.#checkClusterId();
    await this.#checkLevel();
  }

  /** Verifies that this manager supports the metadata's feature level, or may migrate the metadata. */
  async #checkLevel(): Promise<void> {
    const { store } = this.#deps;
    const entry = await store.get(this.#keys.settings);
    // Decoding throws if the level is above the highest that this manager supports.
    const settings = entry && decodeRecord("settings", entry);
    if (settings === undefined || !needsMigration(settings)) return;
    const held = this.#options.raiseHeldLevel ? undefined : findHeldLevelFault(settings.desired?.spec.featureLevel);
    if (held !== undefined) throw new OperatingError("LevelHeld", held);
    const managers = (await store.list(this.#keys.managers)).entries.map((one) => decodeRecord("manager", one));
    const older = findOlderManagersFault(settings.featureLevel, managers);
    if (older !== undefined) throw new OperatingError("OlderManagers", older);
  }

  async #checkClusterId(): Promise<void> {
    const { clusterId, newClusterId, rebuildClusterId, prefix } = this.#options;
    const expected = rebuildClusterId ?? clusterId ?? newClusterId;
    if (expected === undefined) return;
    const entry = await this.#deps.store.get(this.#keys.cluster);
    if (entry === undefined) {
      if (clusterId === undefined || rebuildClusterId !== undefined) return;
      throw new OperatingError("MetadataLost", metadataLostText(prefix, expected));
    }
    const found = decodeRecord("cluster", entry).clusterId;
    if (found === expected) return;
    throw wrongCluster(prefix, { id: found, ...(await readFoundSettings(this.#deps.store, this.#keys)) }, expected);
  }

  #lead(token: number): void {
    const { clock, logger, store, members } = this.#deps;
    const heartbeatMs = this.#options.heartbeatMs ?? DEFAULT_HEARTBEAT_MS;
    this.#endSession();
    const session = new LeaderSession(
      {
        token,
        selfId: this.#id,
        selfUrl: this.url,
        secretIds: () => this.#options.secrets.map(secretIdOf),
        heartbeatMs,
        aliveMs: Math.max(this.#options.aliveMs ?? DEFAULT_ALIVE_MS, 4 * heartbeatMs),
      },
      {
        store,
        members,
        storeFault: () => this.#space?.fault,
        keys: this.#keys,
        clock,
        logger,
        randomHex,
        election: present(this.#election, "the election that was won"),
        probeLiveness: (node) => probeLiveness(this.#probeClient, node),
        findStall: (node) => findStall(this.#probeClient, node),
        isLeading: () => this.#election?.isLeading === true && this.#session === session,
        managerUrls: () => (this.#election?.managers ?? []).map(({ url }) => url),
        managerLevels: () => (this.#election?.managers ?? []).map(({ maxFeatureLevel }) => maxFeatureLevel),
        onPause: ({ durationMs }) => this.#pauseSeconds?.observe(durationMs / 1000),
        onFailed: (reason) => {
          if (this.#session === session) this.#election?.resign(reason);
        },
      },
    );
    this.#session = session;
    this.#load(session).catch((error) => {
      if (this.#session !== session) return;
      logger.error({ error: messageOf(error) }, "the metadata cannot be read");
      if (error instanceof OperatingError && isFatal(error)) this.#deps.onFatal(error);
      this.#election?.resign(messageOf(error));
    });
  }

  /** Loads the session's metadata. Retries for one lease TTL, so that a brief store outage does not cost the leadership. */
  async #load(session: LeaderSession): Promise<void> {
    const { clock } = this.#deps;
    const untilMs = clock.monotonicMs() + (this.#options.leaseTtlMs ?? DEFAULT_LEASE_TTL_MS);
    for (;;) {
      try {
        await this.#checkCluster();
        const { rebuildClusterId, newClusterId } = this.#options;
        const clusterId = (rebuildClusterId ?? newClusterId ?? randomHex(16)) as ClusterId;
        await session.load(clusterId, rebuildClusterId === undefined ? undefined : true);
        this.#noteLeader();
        return;
      } catch (error) {
        if (!isTransient(error) || this.#session !== session || clock.monotonicMs() > untilMs) throw error;
      }
      await delay(clock, CHECK_AGAIN_MS);
    }
  }

  #endSession(): void {
    this.#session?.close();
    this.#session = undefined;
    this.#noteLeader();
  }

  #noteLeader(): void {
    const knownLeader = this.isLeading ? this.#session : this.#election?.leader?.id;
    if (knownLeader === this.#knownLeader) return;
    this.#knownLeader = knownLeader;
    const change = this.#leaderChange;
    this.#leaderChange = new AbortController();
    change.abort();
  }

  async #forwardToLeader(call: ForwardedCall): Promise<{ status: number; body: Buffer } | undefined> {
    const leader = this.#election?.leader;
    if (leader === undefined || leader.id === this.#id) return undefined;
    return await this.#caller.call({
      ...call,
      baseUrl: leader.url,
      signal: AbortSignal.any([call.signal, this.#leaderChange.signal]),
      body: call.body === "" ? undefined : call.body,
      headers: { [FORWARDED_HEADER]: "1" },
      timeoutMs: FORWARD_TIMEOUT_MS,
    });
  }

  #unreadyReason(): string | undefined {
    if (this.isLeading) return undefined;
    if (this.#session !== undefined) return "reading the metadata";
    const fault = this.#storeFault;
    if (this.#election?.leader !== undefined) return undefined;
    return fault === undefined ? "no manager leads" : `no manager leads: ${fault}`;
  }

  #observe(): void {
    const { metrics } = this.#deps;
    this.#pauseSeconds = metrics.histogram({
      name: "pika_manager_led_slots_pause_seconds",
      help: "How long slots were not served around a restart of the node that leads them, while leading.",
      buckets: PAUSE_BUCKETS_SECONDS,
    });
    metrics.observe({ name: "pika_manager_is_leading", help: "1 while this manager leads." }, () =>
      this.isLeading ? 1 : 0,
    );
    metrics.observe(
      { name: "pika_manager_topology_epoch", help: "Epoch of the topology, while leading." },
      () => this.#session?.state?.epoch ?? 0,
    );
    this.#observeCounts();
    observeFailovers(metrics, () => this.#session);
    observeBackup(metrics, () => this.#session);
    observeStandbys(metrics, () => this.#session);
    observeQuotas(metrics, () => this.#session);
    observeReadOnly(metrics, () => this.#session?.state);
    observeDiskForecasts(metrics, () => this.#session);
  }

  /** Registers the gauges that only the leading manager can compute. Other managers report 0. */
  #observeCounts(): void {
    const observe = (name: string, help: string, read: (session: LeaderSession) => number): void =>
      this.#deps.metrics.observe({ name: `pika_manager_${name}_count`, help: `${help}, while leading.` }, () =>
        this.#session === undefined ? 0 : read(this.#session),
      );
    observe("slots_led", "Slots that are led", (session) => countAllSlots(session).withLeader);
    observe("slots_without_leader", "Slots that have no leader", (session) => {
      const { total, withLeader } = countAllSlots(session);
      return total - withLeader;
    });
    observe(
      "slots_under_replicated",
      "Slots that are under-replicated",
      (session) => countAllSlots(session).underReplicated,
    );
    observe(
      "slots_lost",
      "Slots whose data were only on nodes that are retired",
      (session) => countAllSlots(session).lost,
    );
    observe("nodes_alive", "Nodes with a recent heartbeat", (session) => countAllNodes(session).alive);
    observe("nodes_desired", "Nodes that the cluster should have", (session) => countAllNodes(session).desired);
    observe(
      "peer_links_broken",
      "Links from a ready node to a ready leader that have been down for 90 s",
      (session) => {
        const { state } = session;
        const { clock } = this.#deps;
        return state ? countBrokenLinks({ session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() }) : 0;
      },
    );
  }
}

function isStoreUnavailable(error: unknown): boolean {
  return error instanceof OperatingError && error.code === "StoreUnavailable";
}

function isTransient(error: unknown): boolean {
  return isStoreUnavailable(error) || codeOf(error) === "OlderManagers";
}

function isFatal(error: OperatingError): boolean {
  return ["WrongCluster", "MetadataLost", "LevelHeld", "BadRecord", "BadAssignment"].includes(error.code);
}

/** A host that others can dial: this machine's host name if `host` is a wildcard address. */
function reachableHost(host: string): string {
  return isWildcard(host) ? hostname() : host;
}
