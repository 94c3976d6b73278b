/**
 * Connects a node to the managers. It registers this process, sends heartbeats, follows the topology, and stores it in the data
 * directory. It is the node's TopologySource.
 * Invariants:
 * - The epoch never goes back.
 * - While no manager answers, the node keeps working with the last known topology.
 * - A topology is used before it is on disk. A node that restarts without it fetches it again.
 * - If the managers do not know this node's topology, the node sends it to them before it accepts another.
 * Refuses a manager that does not prove the cluster secret, and a topology that is of another cluster or does not decode.
 */

import type { ZodType } from "zod";
import { secretIdOf, secretsOf } from "../base/auth/cluster-secret.ts";
import { randomHex } from "../base/auth/mac.ts";
import { ProvenCaller, readRefusal, readReply } from "../base/auth/proven-caller.ts";
import { type BackoffOptions, backoffMs } from "../base/backoff.ts";
import { type Clock, delay } from "../base/clock.ts";
import { codeOf, OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import {
  type HeartbeatReply,
  type HeartbeatRequest,
  heartbeatReplySchema,
  MAX_POLL_MS,
  type NodeLoad,
  type PeerReport,
  type RegisterRequest,
  type ReplicaPosition,
  type ReportTopologyRequest,
  registerReplySchema,
  reportTopologyReplySchema,
  type TopologyReply,
  topologyReplySchema,
} from "../meta/api/manager-api.ts";
import type { WarmingOrder } from "../meta/api/warming-api.ts";
import type { ClusterId, NodeId, ReplicaId } from "../meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../meta/protocol-version.ts";
import { decodeTopology, encodeTopology } from "../meta/topology/codec.ts";
import { applyDelta } from "../meta/topology/delta.ts";
import { forgetUnheld, keepDisplaced, listDisplaced } from "../meta/topology/displaced-tables.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology, TopologyNode } from "../meta/topology/topology.ts";
import { ManagerErrorLog } from "./manager-error-log.ts";
import { type ManagerCaller, ManagerLink, type ManagerLinkOptions } from "./manager-link.ts";
import { readTopologyFile, writeTopologyFile } from "./topology-file.ts";
import { TopologySaver } from "./topology-saver.ts";

export interface ManagerAgentOptions extends ManagerLinkOptions, Omit<TopologyNode, "id" | "state"> {
  readonly dataDirectory: string;
  readonly nodeId: NodeId;
  /** The cluster that the data directory belongs to; undefined before the first registration. */
  readonly clusterId: ClusterId | undefined;
  readonly machine?: string | undefined;
  readonly programVersion: string;
}

/** The node's state as reported to the managers. The methods run for each registration and heartbeat, so they must be quick. */
export interface NodeReport {
  /** Every replica that the node holds. */
  positions(): Iterable<ReplicaPosition>;
  load(): NodeLoad;
  peers(): readonly PeerReport[];
  /**
   * Returns `[node, ms]` for each node that is retired, or has its lease revoked, in the stored topology `kept`.
   * `ms` is the time until our last lease vote for that node expires.
   */
  promises(kept: Topology | undefined): [NodeId, number][];
  /** Returns the slot loads and the progress of copies, with which the manager plans and monitors moves. */
  moves?(isFull: boolean): Pick<HeartbeatRequest, "slotLoads" | "copies">;
  /** Returns the replicas that cannot lead: suspect replicas, those whose term is already in use, and those that wait after a restore. */
  blockedReplicas?(): Pick<HeartbeatRequest, "suspectReplicas" | "usedTerms" | "restoreWaits">;
  /** Whether the node's volume was restored from a snapshot, and its replicas have not caught up since. */
  isRestored?(): boolean;
  /** Returns the evidence that followers can take over without loss: peers' stop records, and the local followers that are intact. */
  completeReplicas?(): Pick<HeartbeatRequest, "stopRecords" | "intactReplicas">;
  /** Starts the log syncs that a move or a change of mode waits for, and returns the replicas that need them. */
  startAwaitedSyncs?(): Pick<HeartbeatRequest, "unsyncedReplicas">;
  /** Measures the replicas' replay backlogs. */
  backlogs?(): Pick<HeartbeatRequest, "backlogs">;
  warmings?(): HeartbeatRequest["warmings"];
  /** Whether clients are served. */
  isReady(): boolean;
}

interface TopologyFile {
  readonly read: () => Promise<Topology | undefined>;
  readonly write: (topology: Topology) => Promise<void>;
}

export interface ManagerAgentDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly report: NodeReport;
  /** The transport to the managers. The default is HTTP, authenticated with the cluster secret. */
  readonly caller?: ManagerCaller;
  /** Where the topology is stored. The default is the file in the data directory. */
  readonly file?: TopologyFile;
  /** Called at the first registration, to bind the data directory to this cluster. Resolves once that is on disk. */
  readonly onJoined: (clusterId: ClusterId) => Promise<void>;
  /**
   * Called at most once, when the node cannot continue. The code is `NodeRetired`, `WrongCluster` or `ProtocolVersion`.
   * A retired node must quarantine its data, and join with a new id.
   */
  readonly onFatal: (error: OperatingError) => void;
}

/** The timeout of a call to a manager. After a timeout, the next call goes to another manager. */
const CALL_TIMEOUT_MS = 3000;
/** The heartbeat interval until a manager sets it at registration. */
const DEFAULT_HEARTBEAT_MS = 500;
/** Retries are quick for about ten seconds, which covers an election. After that, SLOW_RETRY applies. */
const QUICK_RETRY: BackoffOptions = { initialMs: 20, maxMs: 300 };
const QUICK_RETRY_COUNT = 50;
const SLOW_RETRY: BackoffOptions = { initialMs: 2000, maxMs: 2000 };
/**
 * The manager's refusal when another live node has this node's id or name.
 * This node must not act as a member until the other is gone.
 */
const NOT_ADMITTED = "NameInUse";
/** Faults that no retry heals. */
const FATAL_CODES: readonly string[] = ["WrongCluster", "ProtocolVersion"];

export class ManagerAgent implements Service, TopologySource {
  /** The topology that the node's previous process left on the disk. */
  keptAtStart: Topology | undefined;
  readonly topologySaver: TopologySaver;
  /** Called when a heartbeat's reply asks this node to poll for the manager's questions, for example because a console is open. */
  onWatched: (() => void) | undefined;
  /** Called with the warming orders in each reply to a heartbeat. */
  onWarmingOrders: ((orders: readonly WarmingOrder[]) => void) | undefined;
  /** The zone label of this node's machine, as a manager last reported it. */
  machineZone: string | undefined;
  /** The reply to the latest heartbeat that got one. */
  lastReply: HeartbeatReply | undefined;
  readonly #options: ManagerAgentOptions;
  readonly #deps: ManagerAgentDeps;
  readonly #link: ManagerLink;
  readonly #file: TopologyFile;
  readonly #startId = randomHex(16);
  readonly #stopping = new AbortController();
  readonly #listeners = new Set<() => void>();
  #sent = new Map<ReplicaId, ReplicaPosition>();
  #loops: Promise<unknown> = Promise.resolve();
  #clusterId: ClusterId | undefined;
  #topology: Topology | undefined;
  /**
   * The topology exactly as a manager sent it, which is the base for deltas.
   * `#topology` may differ, because it also keeps displaced tables (meta/topology/displaced-tables.ts).
   */
  #received: Topology | undefined;
  /**
   * The topology epoch at which a manager registered this process.
   * An older topology may still have the leader terms of the node's previous process.
   */
  #confirmedEpoch: number | undefined;
  readonly #admitted = Promise.withResolvers<void>();
  /** Ends the wait for the next heartbeat. */
  #heartbeatPause = new AbortController();
  readonly #wait = { isLogged: false };
  #heartbeatMs = DEFAULT_HEARTBEAT_MS;
  #poll = new AbortController();
  #sequence = 0;
  #differed = false;
  #wantsFull = true;
  #registering: Promise<void> | undefined;
  /** The local tables whose ids now belong to other tables. Their data is kept, but not served. */
  #displaced: readonly string[] = [];
  #isEnded = false;

  constructor(options: ManagerAgentOptions, deps: ManagerAgentDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#clusterId = options.clusterId;
    const { secret, nodeId, tls, dataDirectory } = options;
    this.#link = new ManagerLink(
      options,
      deps.caller ?? new ProvenCaller({ secret, caller: nodeId }, deps.clock, tls),
      deps.clock,
    );
    this.#file = deps.file ?? {
      read: () => readTopologyFile(dataDirectory, options.clusterId),
      write: (topology) => writeTopologyFile(dataDirectory, topology),
    };
    this.topologySaver = new TopologySaver({ ...deps, write: this.#file.write, signal: this.#stopping.signal });
  }

  current(): Topology | undefined {
    return this.#topology;
  }

  /**
   * Resolves once the node may act as a member: a manager has registered it, or no manager is available. Without managers, the
   * node uses the stored topology. The promise stays pending while managers report that a live node has the same id or name.
   *
   * A node on a restored volume waits for a manager's topology. Its stored one may name replaced leaders and former in-sync sets,
   * and it has forgotten the terms that it promised and the leases that it must not vote for.
   */
  get admitted(): Promise<void> {
    return this.#admitted.promise;
  }

  get isConfirmed(): boolean {
    return this.#confirmedEpoch !== undefined && (this.#topology?.epoch ?? -1) >= this.#confirmedEpoch;
  }

  /** The ids that identify this node and this process in requests to the managers. */
  get caller(): { readonly nodeId: NodeId; readonly startId: string } {
    return { nodeId: this.#options.nodeId, startId: this.#startId };
  }

  /** Sends the next heartbeat as soon as the last one is answered. */
  heartbeatNow(): void {
    // Pass a reason, or `abort` would create an exception with a stack trace on each call.
    this.#heartbeatPause.abort("a heartbeat is due");
  }

  /** Base URLs of all managers that are known. */
  get managers(): readonly string[] {
    return this.#link.managers;
  }

  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  /** Reads the stored topology, and starts the heartbeat and topology loops. It does not wait for a manager. */
  async start(): Promise<void> {
    try {
      const kept = await this.#file.read();
      this.topologySaver.kept = kept;
      this.keptAtStart = kept;
      this.#topology = kept && forgetUnheld(kept);
      this.#displaced = kept === undefined ? [] : listDisplaced(kept);
      this.#received = kept && this.#topology === kept && this.#displaced.length === 0 ? kept : undefined;
    } catch (error) {
      // Continue without the file. The managers have the topology, so the file matters only if they are all down.
      this.#deps.logger.error({ error }, "ignoring the stored topology");
    }
    if (this.#topology !== undefined) {
      this.#link.learn(this.#topology.managers, undefined);
      this.#notify();
    }
    this.#loops = Promise.all([this.#repeat(() => this.#beat()), this.#repeat(() => this.#follow())]);
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new OperatingError("Stopping", "the node stops"));
    this.heartbeatNow();
    await this.#loops;
    await this.topologySaver.idle();
    this.#link.close();
  }

  /**
   * Repeats `step` until the agent stops, with a backoff after failures.
   * There is no delay after a success, so `step` must pace itself.
   */
  async #repeat(step: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#deps;
    const { signal } = this.#stopping;
    const errorLog = new ManagerErrorLog(clock, logger, this.#wait);
    let failureCount = 0;
    while (!signal.aborted && !this.#isEnded) {
      try {
        await step();
        failureCount = 0;
        errorLog.end();
      } catch (error) {
        if (signal.aborted) return;
        errorLog.add(error);
        // Send a heartbeat at once. A broken poll is the first sign of a new leading manager, which waits for heartbeats.
        if (failureCount === 0) this.heartbeatNow();
        const retry = failureCount < QUICK_RETRY_COUNT ? QUICK_RETRY : SLOW_RETRY;
        await delay(clock, backoffMs(retry, failureCount++, Math.random()), signal).catch(() => undefined);
      }
    }
  }

  /** Registers if necessary, sends one heartbeat, and waits until the next is due. */
  async #beat(): Promise<void> {
    await this.#registered();
    if (this.#isEnded) return;
    const { clock, report } = this.#deps;
    const { kept } = this.topologySaver;
    this.#heartbeatPause = new AbortController();
    const isFull = this.#wantsFull;
    const positions = this.#changedPositions(isFull);
    const request: HeartbeatRequest = {
      nodeId: this.#options.nodeId,
      startId: this.#startId,
      knownEpoch: this.#topology?.epoch ?? 0,
      sequence: ++this.#sequence,
      machine: this.#options.machine,
      isReady: report.isReady(),
      isFull,
      positions,
      load: report.load(),
      ...report.moves?.(isFull),
      ...(report.isRestored?.() && { isRestored: true }),
      ...report.blockedReplicas?.(),
      ...report.completeReplicas?.(),
      ...report.startAwaitedSyncs?.(),
      ...report.backlogs?.(),
      warmings: report.warmings?.(),
      peers: [...report.peers()],
      keptEpoch: kept?.epoch ?? 0,
      promises: report.promises(kept),
      secretIds: secretsOf(this.#options.secret).map(secretIdOf),
      ...(this.#displaced.length > 0 && { displacedTables: [...this.#displaced] }),
    };
    const reply = await this.ask("POST", "/v1/nodes/heartbeat", {
      schema: heartbeatReplySchema,
      body: request,
      isHedged: true,
    });
    for (const position of positions) this.#sent.set(position[0], position);
    this.lastReply = reply;
    this.#wantsFull = reply.wantsFull;
    // Keep the known zone if the reply has none. A process never changes its machine.
    this.machineZone = reply.machineZone ?? this.machineZone;
    if (reply.wantsFull && !isFull) this.heartbeatNow();
    this.#link.learn(reply.managers, reply.leaderUrl);
    if (reply.state === "retired") this.#fail("NodeRetired", this.#retiredText());
    if (reply.mustRegister) this.#registering = undefined;
    if (reply.isWatched) this.onWatched?.();
    this.onWarmingOrders?.(reply.warmings ?? []);
    this.#watchPoll(reply.epoch);
    await delay(clock, this.#heartbeatMs, this.#heartbeatPause.signal).catch(() => undefined);
  }

  /**
   * Restarts the long poll for the topology if two heartbeat replies in a row have another epoch than this node.
   * By then the poll should have delivered a newer epoch, or shown that the metadata were restored and need this node's topology.
   * So the polled manager must be hanging or no longer leading.
   */
  #watchPoll(epoch: number): void {
    const differs = epoch !== (this.#topology?.epoch ?? 0);
    if (differs && this.#differed) this.#poll.abort();
    this.#differed = differs;
  }

  #changedPositions(isFull: boolean): ReplicaPosition[] {
    if (isFull) this.#sent.clear();
    const changed: ReplicaPosition[] = [];
    const same: ReplicaPosition[] = [];
    for (const position of this.#deps.report.positions()) {
      const sent = this.#sent.get(position[0]);
      if (sent?.length !== position.length || sent.some((value, i) => value !== position[i])) changed.push(position);
      else same.push(sent);
    }
    // Remove changed and dropped replicas from `#sent`, which records the positions that the manager is known to have.
    // Until this heartbeat is answered, the manager may have either the old or the new position.
    if (same.length < this.#sent.size) this.#sent = new Map(same.map((position) => [position[0], position]));
    return changed;
  }

  /** One long poll for the next topology. */
  async #follow(): Promise<void> {
    await this.#registered();
    if (this.#isEnded) return;
    const from = this.#topology?.epoch ?? 0;
    const poll = new AbortController();
    this.#poll = poll;
    let reply: TopologyReply;
    try {
      reply = await this.ask("GET", `/v1/topology?from=${from}&waitMs=${MAX_POLL_MS}`, {
        schema: topologyReplySchema,
        timeoutMs: MAX_POLL_MS + CALL_TIMEOUT_MS,
        signal: AbortSignal.any([this.#stopping.signal, poll.signal]),
      });
    } catch (error) {
      if (poll.signal.aborted) return;
      if (codeOf(error) === "EpochAhead" && this.#topology) return await this.#sendTopology(this.#topology);
      throw error;
    }
    try {
      this.#take(reply);
    } catch (error) {
      if (reply.kind !== "delta") throw error;
      // The delta could not be applied, so fetch the whole topology.
      this.#take(await this.ask("GET", "/v1/topology?from=0", { schema: topologyReplySchema }));
    }
  }

  /** Sends this node's topology to managers whose metadata was restored from an older copy. */
  async #sendTopology(topology: Topology): Promise<void> {
    const body: ReportTopologyRequest = { topology: encodeTopology(topology) };
    const { epoch } = await this.ask("POST", "/v1/topology", { schema: reportTopologyReplySchema, body });
    this.#deps.logger.info({ told: topology.epoch, epoch }, "sent this node's newer topology to the managers");
  }

  /** @throws OperatingError `BadTopology` where the reply does not decode or is of another cluster. */
  #take(reply: TopologyReply): void {
    if (reply.kind === "same") return;
    const known = this.#topology;
    const base = this.#received;
    if (reply.kind === "delta" && base === undefined) {
      throw new OperatingError("BadTopology", "a manager sent a topology delta, but this node has no base topology");
    }
    const decoded = reply.kind === "whole" ? decodeTopology(reply.topology) : applyDelta(base as Topology, reply.delta);
    const fault = decoded.ok
      ? decoded.value.clusterId !== this.#clusterId && `it belongs to cluster ${decoded.value.clusterId}`
      : `${decoded.path}: ${decoded.message}`;
    if (!decoded.ok || fault !== false) {
      throw new OperatingError("BadTopology", `rejected a manager's topology: ${fault}`);
    }
    if (decoded.value.epoch < (known?.epoch ?? 0)) return;
    if (this.#isRetiredIn(decoded.value)) {
      // Do not apply this topology. It would make the node drop the replicas that it must quarantine.
      this.#fail("NodeRetired", this.#retiredText());
      return;
    }
    this.#received = decoded.value;
    this.#topology = keepDisplaced(known, decoded.value, this.#options.nodeId);
    this.#noteDisplaced(this.#topology);
    this.topologySaver.keep({ ...this.#topology, managers: this.#link.managers });
    this.#notify();
  }

  #noteDisplaced(topology: Topology): void {
    const displaced = listDisplaced(topology);
    if (displaced.length > this.#displaced.length) {
      const text = "the ids of local tables now belong to other tables; their data is kept but not served";
      this.#deps.logger.error({ displaced }, `${text} (docs/operations/metadata.md)`);
    }
    this.#displaced = displaced;
  }

  /** Whether `topology` shows that this node was retired. A registered node that is missing from the topology counts as retired. */
  #isRetiredIn(topology: Topology): boolean {
    if (this.#confirmedEpoch === undefined || topology.epoch < this.#confirmedEpoch) return false;
    const self = topology.nodes.get(this.#options.nodeId);
    return self === undefined || self.state === "retired";
  }

  /** Registers this process once. The heartbeat loop and the topology loop both wait for the result. */
  #registered(): Promise<void> {
    this.#registering ??= this.#register().then(
      // A retired node is not admitted, because it must not act on its stored topology.
      () => (this.#isEnded ? undefined : this.#admit()),
      (error) => {
        this.#registering = undefined;
        if (codeOf(error) !== NOT_ADMITTED) this.#admit();
        throw error;
      },
    );
    return this.#registering;
  }

  #admit(): void {
    if (this.isConfirmed || !this.#deps.report.isRestored?.()) this.#admitted.resolve();
  }

  async #register(): Promise<void> {
    const options = this.#options;
    const request: RegisterRequest = {
      nodeId: options.nodeId,
      startId: this.#startId,
      name: options.name,
      host: options.host,
      peerPort: options.peerPort,
      httpPort: options.httpPort,
      announceHost: options.announceHost,
      announcePort: options.announcePort,
      zone: options.zone,
      machine: options.machine,
      programVersion: options.programVersion,
      maxFeatureLevel: MAX_FEATURE_LEVEL,
      knownEpoch: this.#topology?.epoch ?? 0,
      knownTable: Math.max(0, ...(this.#topology?.tables.keys() ?? [])),
      replicas: [...this.#deps.report.positions()],
      ...(this.#deps.report.isRestored?.() && { isRestored: true }),
    };
    const reply = await this.ask("POST", "/v1/nodes/register", { schema: registerReplySchema, body: request });
    if (reply.state === "retired") {
      this.#fail("NodeRetired", this.#retiredText());
      return;
    }
    if (this.#clusterId === undefined) {
      await this.#deps.onJoined(reply.clusterId);
      this.#clusterId = reply.clusterId;
    }
    this.#heartbeatMs = reply.heartbeatMs;
    this.machineZone = reply.machineZone ?? this.machineZone;
    this.#wantsFull = true;
    this.#link.learn(reply.managers, reply.leaderUrl);
    // Keep the epoch of the first registration. The node registers again if a manager has forgotten this process.
    // That does not change the terms in which it leads its slots, so it need not wait for a newer topology.
    this.#confirmedEpoch ??= reply.epoch;
    this.#deps.logger.info({ epoch: reply.epoch, cluster: reply.clusterId }, "registered");
    if (this.isConfirmed) this.#notify();
  }

  /**
   * Sends one request to the managers, and returns the decoded reply.
   * @throws OperatingError if the manager refuses the request, or does not answer.
   */
  async ask<T>(
    method: string,
    path: string,
    call: {
      readonly schema: ZodType<T>;
      readonly body?: object;
      readonly timeoutMs?: number;
      readonly signal?: AbortSignal;
      readonly isHedged?: boolean;
    },
  ): Promise<T> {
    const reply = await this.#link.call({
      method,
      path,
      body: call.body,
      isHedged: call.isHedged,
      cluster: this.#clusterId,
      timeoutMs: call.timeoutMs ?? CALL_TIMEOUT_MS,
      signal: call.signal ?? this.#stopping.signal,
    });
    const refusal = readRefusal(reply);
    if (refusal === undefined) return readReply(reply, call.schema);
    const text = `a manager refuses ${method} ${path}: ${refusal.code} ${refusal.message}`;
    if (FATAL_CODES.includes(refusal.code)) this.#fail(refusal.code, text);
    throw new OperatingError(refusal.code, text, {
      data: { refusal: refusal.message, reason: refusal.data.reason ?? null },
    });
  }

  #retiredText(): string {
    return `node id ${this.#options.nodeId} was retired by its cluster: its data will be quarantined, and it will join as a new node`;
  }

  #fail(code: string, message: string): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#deps.onFatal(new OperatingError(code, message));
  }

  #notify(): void {
    if (this.isConfirmed) this.#admit();
    for (const listener of [...this.#listeners]) listener();
  }
}
