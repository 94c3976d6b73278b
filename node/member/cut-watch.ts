/**
 * Notices lasting network cuts: of one link, or of this node from the whole cluster (docs/decisions/0021-who-leads.md#cuts-and-lossy-links).
 * It only reads the results of heartbeats, and sends nothing while the peers answer.
 *
 * Invariants
 * 1. A stall of this node's thread does not count as silence of others.
 * 2. A peer whose thread is blocked is not cut off. Neither is a peer that the managers have lost too, for MAX_RESTART_MS.
 * 3. A link that is open is not cut, and one answer ends a silence.
 * 4. The loss of the managers alone changes nothing.
 */

import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { Cuts } from "../calls/cuts.ts";
import type { Routes } from "../calls/routes.ts";
import { MIN_STALL_MS } from "../calls/scheduling/stall-time.ts";
import type { NodeId } from "../meta/ids.ts";
import { countNeededGrants, RENEW_MS } from "../meta/lease-rules.ts";
import type { BusyPeers } from "../peers/busy-peers.ts";
import type { ManagerPort } from "../replication/manager-port.ts";

/** A node reports itself as isolated after this time. It is longer than an election of the managers and a failover together. */
const ISOLATED_MS = 10_000;
/** For this long, calls keep waiting for a peer that is down or starting, because its slots should soon be served again. */
const MAX_RESTART_MS = 60_000;
/** A peer that has no link is probed for a blocked thread at this interval. A healthy peer is never silent for so long. */
const PROBE_EVERY_MS = 2000;

export interface CutWatchDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly routes: Pick<Routes, "self" | "table" | "topology" | "waitMs">;
  readonly manager: Pick<ManagerPort, "lastReply">;
  readonly busy: Pick<BusyPeers, "isBusy" | "explainsSilence">;
  /** Returns when the peer last answered a heartbeat, or undefined if it never did. */
  readonly heardMs: (node: NodeId) => number | undefined;
  readonly isLinked: (node: NodeId) => boolean;
}

interface Silence {
  heardMs: number | undefined;
  /** The time since the peer last answered. */
  silentMs: number;
  /** The time since the peer last answered, led no slot, was blocked, or was known to be down. */
  unexplainedMs: number;
}

export class CutWatch implements Cuts {
  isIsolated = false;
  readonly #deps: CutWatchDeps;
  readonly #peers = new Map<NodeId, Silence>();
  #roundMs: number | undefined;
  #lastReply: ManagerPort["lastReply"];
  #managerSilentMs = 0;
  #isStranded = false;
  #isAlone = false;

  constructor(deps: CutWatchDeps) {
    this.#deps = deps;
  }

  isCutFrom(node: NodeId): boolean {
    const { routes, isLinked } = this.#deps;
    return (this.#peers.get(node)?.unexplainedMs ?? 0) >= routes.waitMs && !isLinked(node);
  }

  isStranded(isElected: boolean): boolean {
    return isElected ? this.#isAlone : this.#isStranded;
  }

  /** Call this every RENEW_MS. */
  noteRound(): void {
    const { clock, routes, manager } = this.#deps;
    if (routes.table === undefined) return;
    const nowMs = clock.monotonicMs();
    const gapMs = nowMs - (this.#roundMs ?? nowMs);
    const passedMs = gapMs < MIN_STALL_MS ? gapMs : RENEW_MS;
    const reply = manager.lastReply === this.#lastReply ? undefined : manager.lastReply;
    this.#roundMs = nowMs;
    this.#lastReply = manager.lastReply;
    this.#managerSilentMs = reply === undefined ? this.#managerSilentMs + passedMs : 0;
    const { nodes } = routes.topology;
    for (const node of this.#peers.keys()) if (!nodes.has(node)) this.#peers.delete(node);
    for (const { id, state } of nodes.values()) {
      if (state === "retired") this.#peers.delete(id);
      else if (id !== routes.self) this.#notePeer(id, passedMs, reply?.downPeers);
    }
    this.#isStranded = this.#lacksLease(routes.waitMs);
    this.#isAlone = this.#isStranded && this.#reachesNoPeer(routes.waitMs);
    this.#setIsolated(this.#lacksLease(ISOLATED_MS) || (this.#reachesNoPeer(ISOLATED_MS) && this.#onlyForwards()));
  }

  #notePeer(node: NodeId, passedMs: number, downPeers: readonly NodeId[] | undefined): void {
    const { busy, isLinked } = this.#deps;
    const heardMs = this.#deps.heardMs(node);
    const peer = this.#peers.get(node);
    if (peer === undefined) this.#peers.set(node, { heardMs, silentMs: 0, unexplainedMs: 0 });
    else if (peer.heardMs !== heardMs) {
      peer.heardMs = heardMs;
      peer.silentMs = 0;
      peer.unexplainedMs = 0;
    } else {
      const probeCount = Math.floor(peer.unexplainedMs / PROBE_EVERY_MS);
      peer.silentMs += passedMs;
      peer.unexplainedMs += passedMs;
      if (peer.silentMs < PROBE_EVERY_MS) return;
      const mayReturn = peer.silentMs < MAX_RESTART_MS;
      if (busy.isBusy(node) || (mayReturn && downPeers?.includes(node)) || !this.#leads(node)) peer.unexplainedMs = 0;
      // An open link probes its silent peer by itself.
      else if (mayReturn && !isLinked(node) && Math.floor(peer.unexplainedMs / PROBE_EVERY_MS) > probeCount)
        void busy.explainsSilence(node, peer.silentMs);
    }
  }

  /** Whether this node has reached neither a manager nor enough voters for a lease in the last `spanMs`. */
  #lacksLease(spanMs: number): boolean {
    const { self, topology } = this.#deps.routes;
    if (this.#managerSilentMs < spanMs || topology.leases === undefined) return false;
    const voters = topology.leases.granters.filter((node) => node !== self);
    return voters.filter((node) => this.#isReached(node, spanMs)).length < countNeededGrants(voters.length);
  }

  #reachesNoPeer(spanMs: number): boolean {
    for (const node of this.#peers.keys()) if (this.#isReached(node, spanMs)) return false;
    return true;
  }

  #isReached(node: NodeId, spanMs: number): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && (peer.silentMs < spanMs || this.#deps.busy.isBusy(node));
  }

  /** Whether peers lead slots and this node leads none, so that every command needs a link. */
  #onlyForwards(): boolean {
    return this.#peers.keys().some((node) => this.#leads(node)) && !this.#leads(this.#deps.routes.self);
  }

  #leads(node: NodeId): boolean {
    const { table, topology } = this.#deps.routes;
    return topology.assignments.keys().some((id) => table?.leaders(id).includes(node));
  }

  #setIsolated(isIsolated: boolean): void {
    if (isIsolated === this.isIsolated) return;
    this.isIsolated = isIsolated;
    if (isIsolated)
      this.#deps.logger.warn({}, "this node is cut off from its cluster: /servingz and cluster_state fail");
    else this.#deps.logger.info({}, "this node has reached its cluster again");
  }
}
