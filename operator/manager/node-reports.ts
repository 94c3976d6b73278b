/** Answers the nodes' registrations and heartbeats, and passes the reported data to the components of `LeaderSession`. */

import type { Clock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import type { Logger } from "../../node/base/log.ts";
import type {
  HeartbeatReply,
  HeartbeatRequest,
  LeadPause,
  RegisterReply,
  RegisterRequest,
} from "../../node/meta/api/manager-api.ts";
import { SLOW_LATENCY_MS } from "../../node/meta/reports/disk-latency.ts";
import { type PeerDisks, summarizePeerDisks } from "../../node/meta/reports/disk-speed.ts";
import { type ApiReply, answer, fault } from "./api/api-reply.ts";
import type { ConsensusReconciler } from "./consensus/reconciler.ts";
import { noteFoundVolume, noteMissingVolume } from "./core/adopted-nodes.ts";
import { type ClusterState, memberIds, type Observations } from "./core/cluster-state.ts";
import { describeMachine } from "./core/locations.ts";
import {
  judgeRegistration,
  type RegistrationVerdict,
  raiseTerms,
  recordStart,
  replaceUsedTerms,
} from "./core/registration.ts";
import { judgeLeading } from "./core/status.ts";
import { listDownPeers } from "./failover/core/down-peers.ts";
import { isUnresponsive } from "./failover/core/witnesses.ts";
import type { HandOverGrace } from "./failover/hand-over-grace.ts";
import type { Incidents } from "./failover/incidents.ts";
import type { LeadPauses } from "./failover/lead-pauses.ts";
import type { Leadership } from "./failover/leadership.ts";
import type { Setbacks } from "./failover/setbacks.ts";
import type { HeartbeatBook } from "./heartbeats.ts";
import type { InSyncSets } from "./in-sync/in-sync-sets.ts";
import type { Insight } from "./insight/insight.ts";
import type { Liveness } from "./liveness.ts";
import type { Mover } from "./moves/mover.ts";
import type { FoundTopologies } from "./recovery/found-topologies.ts";
import type { Rebuilder } from "./recovery/rebuilder.ts";

interface SessionParts {
  readonly options: { readonly selfUrl: string; readonly heartbeatMs: number };
  readonly observed: Observations;
  readonly consensus: ConsensusReconciler;
  readonly found: FoundTopologies;
  readonly heartbeats: HeartbeatBook;
  readonly incidents: Incidents;
  readonly insight: Insight;
  readonly leadership: Leadership;
  readonly liveness: Liveness;
  readonly mover: Mover;
  readonly pauses: LeadPauses;
  readonly rebuilder: Rebuilder;
  readonly setbacks: Setbacks;
  readonly sets: InSyncSets;
  readonly shown: HandOverGrace;
  change(change: (state: ClusterState) => ClusterState): Promise<ClusterState>;
}

interface NodeReportsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly managerUrls: () => readonly string[];
  readonly onPause?: (pause: LeadPause) => void;
  /** The committed state. @throws OperatingError NotLeader while the metadata is being read. */
  readonly loaded: () => ClusterState;
  readonly requestPlan: () => Promise<void>;
  /** Whether planning passes are fast enough that a heartbeat may trigger an extra pass between the periodic ones. */
  readonly isPlanningCheap: () => boolean;
}

export class NodeReports {
  readonly #parts: SessionParts;
  readonly #deps: NodeReportsDeps;
  /** The registrations in flight, keyed by node id and start id. */
  readonly #registering = new Map<string, Promise<ApiReply>>();

  constructor(parts: SessionParts, deps: NodeReportsDeps) {
    this.#parts = parts;
    this.#deps = deps;
  }

  /**
   * Registers a node. If the node times out and retries while its first request is still in flight,
   * both requests share one result.
   */
  register(request: RegisterRequest): Promise<ApiReply> {
    const refusal = this.#parts.rebuilder.refuseRegistration(request);
    if (refusal !== undefined) return Promise.resolve(refusal);
    const key = `${request.nodeId} ${request.startId}`;
    const registering =
      this.#registering.get(key) ?? this.#register(request).finally(() => this.#registering.delete(key));
    this.#registering.set(key, registering);
    return registering;
  }

  async #register(request: RegisterRequest): Promise<ApiReply> {
    const { found, heartbeats, leadership, liveness, mover, observed, options, pauses, shown } = this.#parts;
    const { clock } = this.#deps;
    let verdict: RegistrationVerdict = judgeRegistration(this.#deps.loaded(), request, (node) =>
      liveness.mayBeAlive(node),
    );
    if (verdict.kind === "refused") {
      const { code, message, missing } = verdict;
      if (missing !== undefined) await this.#parts.change((state) => noteMissingVolume(state, missing));
      return fault(code, message);
    }
    if (verdict.kind === "accepted") {
      const isNewStart = this.#deps.loaded().nodes.get(request.nodeId)?.startId !== request.startId;
      await found.raiseCounters(request);
      await this.#parts.change((state) => raiseTerms(state, request));
      await this.#parts.change((state) => {
        verdict = judgeRegistration(state, request, (node) => liveness.mayBeAlive(node));
        return verdict.kind === "accepted" ? recordStart(state, request) : state;
      });
      const settled = verdict as RegistrationVerdict;
      if (settled.kind === "refused") return fault(settled.code, settled.message);
      const nowMs = clock.monotonicMs();
      const { startId, replicas, knownEpoch, isRestored } = request;
      const { slots } = judgeLeading(this.#deps.loaded(), request.nodeId, observed);
      this.#compare(request, nowMs);
      shown.forget(request.nodeId);
      mover.machines.note(request);
      pauses.registered(request.nodeId, { startId, slots });
      heartbeats.register(request.nodeId, { startId, positions: replicas, knownEpoch, isRestored, nowMs });
      if (isNewStart) await leadership.noteStart(request);
      await this.#deps.requestPlan();
    }
    const state = this.#deps.loaded();
    const reply: RegisterReply = {
      clusterId: state.clusterId,
      state: state.nodes.get(request.nodeId)?.node.state ?? "active",
      epoch: state.epoch,
      heartbeatMs: options.heartbeatMs,
      machineZone: describeMachine(state, request.machine).machineZone,
      managers: [...this.#deps.managerUrls()],
      leaderUrl: options.selfUrl,
    };
    return answer(reply);
  }

  #compare(request: RegisterRequest, nowMs: number): void {
    const { positionOf } = this.#parts.observed;
    const tables = this.#parts.setbacks.compare(this.#deps.loaded(), request, { positionOf, nowMs });
    if (tables.size === 0) return;
    const text = "a node came back with missing data in slots that have no other replica";
    this.#deps.logger.error({ node: request.name, slotsByTable: Object.fromEntries(tables) }, text);
  }

  heartbeat(request: HeartbeatRequest): ApiReply {
    const { consensus, heartbeats, incidents, insight, leadership, mover, options, sets } = this.#parts;
    const nowMs = this.#deps.clock.monotonicMs();
    const state = this.#deps.loaded();
    const record = state.nodes.get(request.nodeId);
    // An old node that kept running through a migration must register again, which refuses it.
    const isCurrent = record?.startId === request.startId && record.maxFeatureLevel >= state.settings.featureLevel;
    const isMember = isCurrent && record.node.state !== "retired";
    const hasUpdate = isMember && (consensus.hasElectionUpdate(request) || sets.hasUpdate(state, request));
    const isComplete = isMember && heartbeats.heartbeat(request, nowMs);
    if (isMember) incidents.noteHeartbeat(record.node.name, request);
    const hasCopied = isMember && mover.noteHeartbeat(request, nowMs);
    const hasWarmed = isMember && leadership.warmings.orders.hasDone(request.nodeId);
    if (hasWarmed || ((hasCopied || hasUpdate) && this.#deps.isPlanningCheap())) void this.#deps.requestPlan();
    if (isMember) this.#replaceUsedTerms(request);
    if (isMember && record.volume) this.#store("a node's return", (now) => noteFoundVolume(now, request.nodeId));
    if (isMember && request.isReady) this.#noteServed(request, nowMs);
    if (isMember && (request.peers.some(isUnresponsive) || request.promises?.length)) leadership.scheduleCheck();
    const { isAlive } = this.#parts.observed;
    const downPeers = listDownPeers(request.peers, { isAlive, reportOf: (node) => heartbeats.of(node) });
    const peerDisks = this.#describePeerDisks(state, request);
    const warmings = isMember ? leadership.warmings.ordersOf(request.nodeId) : [];
    const reply: HeartbeatReply = {
      epoch: state.epoch,
      state: record?.node.state ?? "active",
      mustRegister: !isCurrent,
      wantsFull: isMember && !isComplete,
      ...(insight.relay.isWatched && { isWatched: true }),
      ...(downPeers.length > 0 && { downPeers }),
      ...(peerDisks && { peerDisks }),
      ...(warmings.length > 0 && { warmings: [...warmings] }),
      machineZone: describeMachine(state, request.machine).machineZone,
      managers: [...this.#deps.managerUrls()],
      leaderUrl: options.selfUrl,
    };
    return answer(reply);
  }

  #describePeerDisks(state: ClusterState, { nodeId, load }: HeartbeatRequest): PeerDisks | undefined {
    if ((load.diskLoad?.latencyMs ?? 0) < SLOW_LATENCY_MS) return undefined;
    const { heartbeats, observed } = this.#parts;
    const peers = memberIds(state).filter((node) => node !== nodeId && observed.isAlive(node));
    return summarizePeerDisks(peers.flatMap((node) => heartbeats.of(node)?.load?.diskLoad ?? []));
  }

  /** Assigns new terms to the slots whose leader reports that its term was already used. */
  #replaceUsedTerms({ nodeId, usedTerms }: HeartbeatRequest): void {
    if (usedTerms !== undefined) this.#store("new terms", (state) => replaceUsedTerms(state, nodeId, usedTerms));
  }

  /** Commits what a heartbeat has shown. A failed commit is not retried here, because the next heartbeat shows it again. */
  #store(what: string, change: (state: ClusterState) => ClusterState): void {
    this.#parts
      .change(change)
      .catch((error: unknown) => this.#deps.logger.warn({ reason: messageOf(error) }, `could not store ${what}`));
  }

  #noteServed({ nodeId, startId }: HeartbeatRequest, nowMs: number): void {
    const { observed, pauses } = this.#parts;
    if (pauses.isPaused(nodeId) && !judgeLeading(this.#deps.loaded(), nodeId, observed).isServing) return;
    const pause = pauses.served(nodeId, { startId, nowMs, wallMs: this.#deps.clock.wallMs() });
    if (pause) this.#deps.onPause?.(pause);
  }
}
