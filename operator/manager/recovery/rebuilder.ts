/**
 * Rebuilds lost metadata from the nodes while `settings.isRebuilding` is set (docs/operations/metadata.md).
 * During the rebuild, the manager plans nothing, accepts no desired state and sends no topology.
 * The nodes run as if there were no manager.
 * The flag is cleared last, so if another manager is elected midway, it restarts the rebuild.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { RegisterRequest, ReportTopologyRequest } from "../../../node/meta/api/manager-api.ts";
import type { ClusterId } from "../../../node/meta/ids.ts";
import { decodeTopology } from "../../../node/meta/topology/codec.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { type ApiReply, fault } from "../api/api-reply.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { Executor } from "../executor.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import { endRebuild, findRebuildBlocker, rebuildFrom } from "./core/rebuild.ts";

export interface RebuilderDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly executor: Executor;
  readonly heartbeats: HeartbeatBook;
  /**
   * Whether this manager was elected so recently that some running nodes may not have found it yet.
   * The rebuild waits meanwhile. Such a node may have joined recently, and so be missing from every topology received so far.
   */
  readonly isEarly: () => boolean;
}

/**
 * The API calls that are served during a metadata rebuild.
 * All others are refused, because their replies would describe a cluster without tables.
 */
const OPEN_CALLS = [
  "POST /v1/nodes/register",
  "POST /v1/nodes/heartbeat",
  "POST /v1/topology",
  "GET /v1/status",
  "POST /v1/etcd/members/{member}/replace",
];

export class Rebuilder {
  readonly #deps: RebuilderDeps;
  #newest: Topology | undefined;
  /** The cluster id sent by the last caller whose id differed from ours. It suggests that the rebuild's id was mistyped. */
  #otherCluster: string | undefined;
  #loggedReason = "";
  #adoption: Promise<void> | undefined;

  constructor(deps: RebuilderDeps) {
    this.#deps = deps;
  }

  get isRunning(): boolean {
    return this.#deps.executor.state?.settings.isRebuilding === true;
  }

  /** A message that says what the rebuild is waiting for. Undefined if no rebuild is running. */
  get reason(): string | undefined {
    const { state } = this.#deps.executor;
    if (state === undefined || !this.isRunning) return undefined;
    return `rebuilding the metadata from the nodes: ${this.#findBlocker(state) ?? "storing it"}`;
  }

  /**
   * Returns the refusal for an API call that must wait for the rebuild.
   * @param cluster the caller's cluster id, if it differs from this manager's.
   */
  refuseCall(call: string, { cluster, from }: Record<"cluster" | "from", string | undefined>): ApiReply | undefined {
    if (!this.isRunning) return undefined;
    // The caller has a different cluster id, but the mistake may be ours: the user may have mistyped the id for the rebuild.
    // So tell the caller to wait. The usual answer, `WrongCluster`, would make every node exit.
    if (cluster !== undefined) {
      this.#otherCluster = cluster;
      return this.#wait();
    }
    if (call === "GET /v1/topology" && Number(from) > (this.#newest?.epoch ?? 0))
      return fault("EpochAhead", "the metadata is being rebuilt; send the manager that topology", "from");
    return OPEN_CALLS.includes(call) ? undefined : this.#wait();
  }

  /**
   * During a metadata rebuild, makes a new, empty node wait until the cluster id is confirmed by another node's topology.
   * The user may have mistyped the id for the rebuild, and an empty node would adopt the wrong id permanently.
   */
  refuseRegistration({ knownEpoch }: RegisterRequest): ApiReply | undefined {
    return this.isRunning && knownEpoch === 0 && this.#newest === undefined ? this.#wait() : undefined;
  }

  /** Receives a node's topology for the rebuild, and keeps it if it is the newest so far. */
  offer({ topology }: ReportTopologyRequest, clusterId: ClusterId): ApiReply {
    const decoded = decodeTopology(topology);
    if (!decoded.ok) return fault("BadRequest", `topology, ${decoded.path}: ${decoded.message}`, "topology");
    const found = decoded.value;
    if (found.clusterId !== clusterId) this.#otherCluster = found.clusterId;
    else if (found.epoch > (this.#newest?.epoch ?? 0)) this.#newest = found;
    return this.#wait();
  }

  /**
   * Adopts the newest of the nodes' topologies as the metadata, unless the rebuild is still blocked.
   * @throws the errors of `Executor.mutate`.
   */
  advance(): Promise<void> {
    this.#adoption ??= this.#adopt().finally(() => {
      this.#adoption = undefined;
    });
    return this.#adoption;
  }

  async #adopt(): Promise<void> {
    const { clock, executor, heartbeats, logger } = this.#deps;
    let adopted: Topology | undefined;
    await executor.mutateUnguarded((state) => {
      const isDue = state.settings.isRebuilding && this.#findBlocker(state) === undefined;
      adopted = isDue ? this.#newest : undefined;
      if (adopted === undefined) return state;
      return rebuildFrom(state, adopted, {
        nowMs: clock.wallMs(),
        isHeard: (node) => heartbeats.of(node) !== undefined,
        positionOf: (replica) => heartbeats.positionOf(replica),
        wasDeclared: () => false,
      });
    });
    if (adopted === undefined) return this.#logWait();
    const { epoch, tables } = await executor.mutateUnguarded(endRebuild);
    this.#newest = undefined;
    logger.warn({ found: adopted.epoch, epoch, tables: tables.size }, "rebuilt the metadata from the nodes");
  }

  #logWait(): void {
    const { reason } = this;
    if (reason === undefined || reason === this.#loggedReason) return;
    this.#loggedReason = reason;
    this.#deps.logger.warn({}, reason);
  }

  #findBlocker(state: ClusterState): string | undefined {
    const { heartbeats, isEarly } = this.#deps;
    if (this.#newest !== undefined) {
      const blocker = findRebuildBlocker(state, this.#newest, (node) => heartbeats.of(node)?.knownEpoch);
      return blocker ?? (isEarly() ? "waiting a few seconds for other nodes" : undefined);
    }
    if (this.#otherCluster === undefined)
      return `waiting for a node of cluster ${state.clusterId} to send its topology`;
    return (
      `the nodes that call belong to cluster ${this.#otherCluster}, not ${state.clusterId}; ` +
      "stop the managers, empty the store again, and rebuild with that id"
    );
  }

  #wait(): ApiReply {
    return fault("ManagerSettling", this.reason ?? "the metadata was just rebuilt; try again");
  }
}
