/**
 * Reconciles this node's replicas with the topology: creates and drops them,
 * and makes them lead or follow (core/replica-roles.ts).
 *
 * Invariants
 * 1. One topology is applied at a time. If several arrive meanwhile, only the newest is applied next.
 * 2. A replica stops following before it leads or is dropped, and stops leading before it follows.
 *    Before it leads, it asks the other replicas for their positions (candidacies.ts),
 *    unless it already leads or its slot is new.
 * 3. A failed change is retried with the next topology, or with the same topology after a backoff.
 * 4. A removed replica stops at once, and is kept until its lost writes are saved (removed-replicas.ts). A new replica of
 *    its slot is created after that.
 * 5. A dropped replica's data is deleted in the background. Each deletion takes a synced write, which would otherwise delay later
 *    topologies and the clients of a hand-over. Only a new replica of the same slot waits for the deletion.
 * 6. The replicas of a deleted table stop at once, and are kept until the archiver has read them (archive-ends.ts).
 */

import { assert } from "../../base/assert.ts";
import { type BackoffOptions, backoffMs } from "../../base/backoff.ts";
import { type Clock, nextTurn, type Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { displacedIds } from "../../meta/topology/displaced-tables.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { ReplicaHost } from "../../shard/replica/replica-host.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { Consensus } from "../consensus/consensus.ts";
import {
  deletedTables,
  heedPromise,
  type PresentReplica,
  planRoles,
  type RolePlan,
  type WantedReplica,
  wantedReplicas,
} from "../core/replica-roles.ts";
import type { SyncLeaders } from "../in-sync/sync-leaders.ts";
import type { Candidacies, CandidacyRequest } from "../leadership/candidacies.ts";
import type { ArchiveEnds } from "../stop/archive-ends.ts";
import type { ReplicationFollower } from "../streams/follower.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import type { RemovedReplicas } from "./removed-replicas.ts";

export interface ReplicaRolesDeps {
  readonly self: NodeId;
  readonly source: TopologySource;
  readonly host: ReplicaHost;
  readonly leader: ReplicationLeader;
  readonly follower: ReplicationFollower;
  readonly candidacies: Candidacies;
  readonly syncLeaders: Pick<SyncLeaders, "lead" | "retain">;
  /** Decides the roles of consistent tables' replicas. It may be omitted if there can be no consistent tables. */
  readonly consensus?: Pick<Consensus, "isInUse" | "release" | "adopt">;
  /** Saves the lost writes of removed replicas. If omitted, such replicas are dropped without that check. */
  readonly removed?: Pick<RemovedReplicas, "isKept" | "needsComparison" | "compare">;
  /** Lets archivers finish reading a deleted table before its replicas are dropped. It may be omitted if no table can be archived. */
  readonly archiveEnds?: Pick<ArchiveEnds, "awaitsArchiver" | "finish">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  /** Called after a topology was applied. `led` lists the asynchronous replicas that now lead on this node. */
  readonly onCarriedOut: (led: readonly WantedReplica[], epoch: number) => void;
}

const RETRY: BackoffOptions = { initialMs: 100, maxMs: 5000 };

export class ReplicaRoles {
  readonly #deps: ReplicaRolesDeps;
  #unsubscribe: (() => void) | undefined;
  #isWanted = false;
  #running: Promise<void> | undefined;
  /** The running deletions of dropped replicas. The promises never reject. */
  readonly #dropping = new Map<PresentReplica, Promise<void>>();
  #failedDropCount = 0;
  #timer: Timer | undefined;
  #attempts = 0;

  constructor(deps: ReplicaRolesDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#deps.candidacies.start();
    this.#unsubscribe ??= this.#deps.source.onChange(() => this.recheck());
    this.recheck();
  }

  /** Stops following the topology; the replicas keep their roles. Resolves when nothing is being changed. */
  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    this.#isWanted = false;
    this.#timer?.cancel();
    await this.#running;
    await Promise.all(this.#dropping.values());
    await this.#deps.candidacies.stop();
  }

  /** Resolves when the newest topology has been applied. It does not wait for candidates that are stuck on unreachable replicas. */
  async settled(): Promise<void> {
    do {
      while (this.#running !== undefined) await this.#running;
      await Promise.all(this.#dropping.values());
      await this.#deps.candidacies.settled();
    } while (this.#running !== undefined || this.#dropping.size > 0);
  }

  /** Schedules a reconcile. Call it when the topology has changed, or when a blocked change may have become possible. */
  recheck(): void {
    if (this.#unsubscribe === undefined) return;
    this.#isWanted = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    while (this.#isWanted) {
      this.#isWanted = false;
      try {
        await this.#carryOut();
        this.#attempts = 0;
      } catch (error) {
        this.#tryAgain(error, this.#attempts++);
      }
    }
    // No `await` may come between the last check of `#isWanted` and this line.
    // A topology that arrived in between would not be applied.
    this.#running = undefined;
  }

  #tryAgain(error: unknown, failedCount: number): void {
    const { logger, clock, random } = this.#deps;
    logger.error({ error }, `replicas could not be given their roles: ${messageOf(error)}`);
    const waitMs = backoffMs(RETRY, failedCount, random());
    if (!this.#isWanted && this.#unsubscribe !== undefined) this.#timer ??= clock.after(waitMs, () => this.recheck());
  }

  async #carryOut(): Promise<void> {
    const { source, host, self, candidacies, consensus, syncLeaders } = this.#deps;
    const topology = source.current();
    if (topology === undefined) return;
    host.openKnown();
    host.switchIndexes(topology.tables);
    const displaced = displacedIds(topology);
    const placed = wantedReplicas(topology, self).map((replica) => {
      const log = host.find(replica.table, replica.slot);
      if (log?.replica === replica.replica) log.hasSetMembers = replica.hasSetMembers;
      // Ignore the promises of a displaced table, because its id now belongs to another table.
      if (displaced.has(replica.table)) return replica;
      return log?.replica === replica.replica ? heedPromise(replica, self, log.promised) : replica;
    });
    const unsaved = this.#findUnsaved(placed);
    const wanted = placed.filter(({ table, slot }) => !unsaved.has(host.find(table, slot) as ReplicaLog));
    const electing = wanted.filter(({ isConsistent, table }) => isConsistent && !displaced.has(table));
    if (consensus?.isInUse) await consensus.release(electing, topology);
    const pendingRemoval = this.#findRemoval(wanted);
    if (pendingRemoval !== undefined) {
      await pendingRemoval;
      this.recheck();
      return;
    }
    const plan = planRoles(wanted, (table, slot) => host.find(table, slot), {
      all: unsaved.size === 0 ? host.all() : [...host.all()].filter((log) => !unsaved.has(log)),
      isConfirmed: source.isConfirmed,
      raisedTerm: (replica) => candidacies.termOf(replica),
    });
    const { leadNow, requests } = this.#splitLeaders(plan);
    await candidacies.retain(requests);
    for (const { log } of requests) {
      if (log.role !== "leader") continue;
      this.#deps.leader.unlead(log.table, log.slot);
      log.becomeFollower(log.term);
    }
    await this.#compare(unsaved);
    await this.#drop(plan);
    if (plan.create.length > 0) await host.create(plan.create);
    if (electing.length > 0) await consensus?.adopt(electing, topology);
    await this.#follow(plan.follow);
    await this.#lead(leadNow);
    // Compute the requests again, because some candidates' replicas may have been created just now.
    await candidacies.pursue(this.#splitLeaders(plan).requests);
    // Update all leaders and not only the new ones, because their followers may have changed.
    const led: WantedReplica[] = [];
    for (const replica of wanted) {
      const log = host.find(replica.table, replica.slot);
      if (log?.replica === replica.replica) log.hasSetMembers = replica.hasSetMembers;
      if (replica.isConsistent) continue;
      if (log?.role !== "leader" || replica.leader?.id !== replica.replica || log.term !== replica.term) continue;
      this.#deps.leader.lead(replica, log, syncLeaders.lead(replica, log));
      led.push(replica);
    }
    syncLeaders.retain(wanted);
    this.#deps.onCarriedOut(led, topology.epoch);
    if (source.isConfirmed) await this.#dropUnknown(topology);
  }

  /** The replicas that the topology has removed, and that may be the only copies of acknowledged writes. */
  #findUnsaved(placed: readonly WantedReplica[]): ReadonlySet<ReplicaLog> {
    const { host, source, removed } = this.#deps;
    const unsaved = new Set<ReplicaLog>();
    if (removed === undefined || !source.isConfirmed) return unsaved;
    const ids = new Set(placed.map(({ replica }) => replica));
    for (const log of host.all()) {
      const isRemoved = !ids.has(log.replica) && !this.#dropping.has(log);
      if (removed.isKept(log) || (isRemoved && removed.needsComparison(log))) unsaved.add(log);
    }
    return unsaved;
  }

  async #compare(unsaved: ReadonlySet<ReplicaLog>): Promise<void> {
    const { leader, follower, removed } = this.#deps;
    for (const log of unsaved) {
      if (removed?.isKept(log)) continue;
      leader.unlead(log.table, log.slot);
      await follower.unfollow(log.table, log.slot);
      removed?.compare(log);
    }
  }

  /**
   * Returns a running deletion of an old replica in one of the `wanted` slots, if there is one.
   * The slot's new replica must wait for it.
   */
  #findRemoval(wanted: readonly WantedReplica[]): Promise<void> | undefined {
    for (const { table, slot } of this.#dropping.size > 0 ? wanted : []) {
      const here = this.#deps.host.find(table, slot);
      if (here !== undefined && this.#dropping.has(here)) return this.#dropping.get(here);
    }
    return undefined;
  }

  /** Drops the leftover data of tables that were deleted while this node was down. */
  async #dropUnknown(topology: Topology): Promise<void> {
    const count = await this.#deps.host.dropUnknown(deletedTables(topology));
    if (count > 0) this.#deps.logger.info({ count }, "dropped the replicas of deleted tables");
  }

  /** Separates the replicas that may lead at once from those that ask the others first. */
  #splitLeaders(plan: RolePlan): { leadNow: readonly WantedReplica[]; requests: readonly CandidacyRequest[] } {
    const { host, candidacies } = this.#deps;
    const leadNow: WantedReplica[] = [...plan.leadRaised];
    const requests: CandidacyRequest[] = [];
    // A replica that is created in term 1 belongs to a new slot, so no other replica has entries to fetch.
    // In a later term, this node has lost its replica and must ask.
    const made = new Set(plan.create.filter(({ term }) => term === 1).map(({ replica }) => replica));
    for (const wanted of plan.lead) {
      const log = host.find(wanted.table, wanted.slot);
      const isAsked = candidacies.termOf(wanted.replica) === wanted.term;
      // A current leader continues at once if the term has risen by at most 1.
      // If it has skipped a term, another replica may have led in between, so it must first ask the others for newer entries.
      const isAlone = wanted.others.length === 0 || made.has(wanted.replica);
      if (isAlone || isAsked || (log?.role === "leader" && wanted.term <= log.term + 1)) leadNow.push(wanted);
      // A replica that does not exist yet becomes a candidate after it is created.
      else if (log !== undefined) requests.push({ wanted, log, needsAll: false });
    }
    for (const wanted of plan.raise) {
      const log = host.find(wanted.table, wanted.slot);
      if (log?.replica === wanted.replica) requests.push({ wanted, log, needsAll: true });
    }
    return { leadNow, requests };
  }

  async #drop(plan: RolePlan): Promise<void> {
    const { host, leader, follower, logger, archiveEnds } = this.#deps;
    const ended = plan.drop.filter((replica) => !this.#dropping.has(replica));
    if (ended.length === 0) return;
    for (const { table, slot } of ended) {
      leader.unlead(table, slot);
      await follower.unfollow(table, slot);
      assert(leader.followersOf({ table, slot }) === undefined, "a replica stops leading before it is dropped");
    }
    logger.info({ count: ended.length }, "dropping replicas that are no longer assigned to this node");
    for (const [table, replicas] of Map.groupBy(ended, (replica) => replica.table)) {
      if (archiveEnds?.awaitsArchiver(table)) this.#dropBeside(replicas, this.#dropArchived(table, replicas));
    }
    const others = ended.filter((replica) => !this.#dropping.has(replica));
    if (others.length === 0) return;
    const dropped = host.drop(others);
    if (plan.create.some(({ table, slot }) => host.find(table, slot) !== undefined)) await dropped;
    else this.#dropBeside(others, dropped);
  }

  async #dropArchived(table: TableId, replicas: readonly PresentReplica[]): Promise<void> {
    const { host, archiveEnds } = this.#deps;
    for (const { slot } of replicas) {
      const log = host.find(table, slot);
      log?.becomeFollower(log.term);
    }
    // Wait for the end of the turn, so that the archiver can read this turn's entries from the log.
    await nextTurn();
    await archiveEnds?.finish(table);
    await host.drop(replicas);
  }

  #dropBeside(replicas: readonly PresentReplica[], dropped: Promise<void>): void {
    const end = async (): Promise<void> => {
      try {
        await dropped;
        this.#failedDropCount = 0;
      } catch (error) {
        this.#tryAgain(error, this.#failedDropCount++);
      }
      for (const replica of replicas) this.#dropping.delete(replica);
    };
    const ended = end();
    for (const replica of replicas) this.#dropping.set(replica, ended);
  }

  async #follow(wanted: readonly WantedReplica[]): Promise<void> {
    const { host, leader, follower } = this.#deps;
    for (const replica of wanted) {
      const log = host.find(replica.table, replica.slot);
      if (log === undefined) continue;
      const isNewTerm = log.role !== "follower" || log.term < replica.term;
      if (isNewTerm) {
        leader.unlead(replica.table, replica.slot);
        await follower.unfollow(replica.table, replica.slot);
        log.becomeFollower(Math.max(log.term, replica.term));
      }
      const target = replica.leader;
      // A replica does not follow in a term older than its own, because that term's leader may have been replaced.
      if (target === undefined || target.id === replica.replica || log.term > replica.term) {
        await follower.unfollow(replica.table, replica.slot);
      } else {
        assert(log.role === "follower", "a replica stops leading before it follows");
        await follower.follow(log, replica.term, { node: target.node, isFetch: false });
      }
    }
  }

  async #lead(wanted: readonly WantedReplica[]): Promise<void> {
    const { host, leader, follower } = this.#deps;
    for (const replica of wanted) {
      const log: ReplicaLog | undefined = host.find(replica.table, replica.slot);
      if (log === undefined) continue;
      leader.unlead(replica.table, replica.slot);
      await follower.unfollow(replica.table, replica.slot);
      assert(follower.streamOf(log.table, log.slot) === undefined, "a replica stops following before it leads");
      assert(log.replica === replica.replica, "only the replica that the topology names leads");
      this.#deps.syncLeaders.lead(replica, log);
      // The replica serves once its log is applied.
      // This is not awaited, so that it delays neither other slots nor later topologies.
      const leads = log.becomeLeader(replica.term).then(() => {
        if (replica.others.length > 0) log.begin();
      });
      leads.catch((error: unknown) => {
        const { table, slot } = replica;
        this.#deps.logger.error({ table, slot, error }, "a replica could not become the leader");
      });
    }
  }
}
