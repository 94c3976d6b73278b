/**
 * One period of a manager's leadership. The session receives the nodes' reports, plans, commits changes and answers API calls.
 * A new session starts with only the metadata, and nodes report the rest.
 * Every change goes through the executor, so a closed session can change nothing, even if a caller still holds it.
 */

import type { Clock, Timer } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Logger } from "../../node/base/log.ts";
import { countOf, pluralize } from "../../node/base/text/count-of.ts";
import type {
  DeleteTableRequest,
  HeartbeatRequest,
  LeadPause,
  PutClusterRequest,
  PutTableRequest,
  RegisterRequest,
  ReportTopologyRequest,
} from "../../node/meta/api/manager-api.ts";
import type { AcceptLossRequest } from "../../node/meta/api/node-steps-api.ts";
import type { ClusterId, NodeId, TableId } from "../../node/meta/ids.ts";
import { judgeFitness } from "../../node/meta/reports/fitness.ts";
import { omitsAccess } from "../../node/meta/tables/table-access.ts";
import { type ApiReply, answer, fault, faultOf } from "./api/api-reply.ts";
import { BackupBook } from "./backup/backup-book.ts";
import { MomentRecorder } from "./backup/moment-recorder.ts";
import { DiskForecaster } from "./capacity/disk-forecaster.ts";
import { ConsensusReconciler } from "./consensus/reconciler.ts";
import {
  type ClusterState,
  findTable,
  isRetired,
  memberIds,
  type Observations,
  toTopology,
} from "./core/cluster-state.ts";
import { type DesiredResult, deleteTable, putCluster, putTable } from "./core/desired-state.ts";
import { migrate, needsMigration } from "./core/migration.ts";
import { planState } from "./core/plan.ts";
import { isWhole, type TableLoad } from "./core/status.ts";
import type { Election } from "./election.ts";
import { Executor } from "./executor.ts";
import { findCompleteInSet } from "./failover/core/complete-followers.ts";
import { acceptLoss } from "./failover/core/lost-slots.ts";
import { HandOverGrace } from "./failover/hand-over-grace.ts";
import { Incidents } from "./failover/incidents.ts";
import { LeadPauses } from "./failover/lead-pauses.ts";
import { type Failover, Leadership } from "./failover/leadership.ts";
import type { FindStall, ProbeLiveness } from "./failover/liveness-probe.ts";
import { Setbacks } from "./failover/setbacks.ts";
import { HeartbeatBook } from "./heartbeats.ts";
import { InSyncSets } from "./in-sync/in-sync-sets.ts";
import type { EventStep } from "./insight/core/event-log.ts";
import { Insight } from "./insight/insight.ts";
import { LevelRaiser } from "./level-raiser.ts";
import { Liveness } from "./liveness.ts";
import { MemberReplacer } from "./member/replacer.ts";
import type { StepFault, StepResult } from "./moves/core/node-steps.ts";
import { Mover } from "./moves/mover.ts";
import { NodeReports } from "./node-reports.ts";
import { PlanPacer } from "./plan-pacer.ts";
import { PressureWatch } from "./pressure/pressure-watch.ts";
import { Continuity } from "./recovery/continuity.ts";
import { beginNumbers } from "./recovery/core/numbers.ts";
import { Doubt } from "./recovery/doubt.ts";
import { FoundTopologies } from "./recovery/found-topologies.ts";
import { Rebuilder } from "./recovery/rebuilder.ts";
import { NodeReplacer } from "./replacement/node-replacer.ts";
import { RestartReservations } from "./restarts/reservations.ts";
import { StandbyBook } from "./standby/standby-book.ts";
import type { MetadataKeys } from "./store/keys.ts";
import type { MetadataStore } from "./store/metadata-store.ts";
import type { StoreMembers } from "./store/store-members.ts";
import { markProtected } from "./tables/core/protected-tables.ts";
import { ReadOnlyWatch } from "./tables/core/read-only-watch.ts";
import { HeldQuotaBook } from "./tables/held-quota-book.ts";
import { TableLoadBook } from "./tables/table-load-book.ts";
import { UserPace } from "./tables/user-pace.ts";
import { VerifyRelay } from "./tables/verify-relay.ts";
import { TopologyFeed } from "./topology-feed.ts";

export interface SessionOptions {
  /** The fencing token of this leadership. */
  readonly token: number;
  readonly selfId: string;
  readonly selfUrl: string;
  /** Returns the ids of the cluster secrets that the manager accepts now. The first is the one that it uses for its own calls. */
  readonly secretIds: () => readonly string[];
  readonly heartbeatMs: number;
  /** A node counts as alive for this long after its last heartbeat. */
  readonly aliveMs: number;
}

export interface SessionDeps {
  readonly store: MetadataStore;
  readonly keys: MetadataKeys;
  /** The members of the store, if it is a managed etcd. */
  readonly members?: StoreMembers | undefined;
  /** Returns the reason why the store refuses writes, or undefined if it accepts them. */
  readonly storeFault?: () => string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Random bytes as hex. */
  readonly randomHex: (sizeBytes: number) => string;
  /**
   * Whether this manager still leads: its election lease has not expired according to the local clock.
   * Only then may it grant leases to nodes.
   */
  readonly isLeading: () => boolean;
  readonly election: Pick<Election, "managers" | "highestEpoch">;
  readonly managerUrls: () => readonly string[];
  /** The highest feature level that each registered manager knows, this one included. */
  readonly managerLevels: () => readonly number[];
  /** Called with the length of the outage when a restarted node serves its slots again. */
  readonly onPause?: (pause: LeadPause) => void;
  readonly probeLiveness: ProbeLiveness;
  /** Probes a node for a blocked event loop. See BusyWatchDeps. */
  readonly findStall?: FindStall;
  readonly onFailover?: (failover: Failover) => void;
  /** Called when the session cannot continue, so that the manager resigns. */
  readonly onFailed: (reason: string) => void;
}

/** The interval of periodic planning. It advances work that waits for a timeout, or for replicas to report their log positions. */
const TICK_MS = 500;
/** Limits periodic planning to about 1/20 of the manager's time. After a pass of 100 ms, the next one waits at least 2 s. */
const TICK_SHARE = 20;

export class LeaderSession {
  readonly options: SessionOptions;
  readonly feed: TopologyFeed;
  readonly heartbeats = new HeartbeatBook();
  readonly disks = new DiskForecaster(this.heartbeats);
  readonly pauses = new LeadPauses();
  readonly setbacks = new Setbacks();
  readonly userPace = new UserPace();
  readonly liveness: Liveness;
  readonly members: MemberReplacer;
  readonly doubt: Doubt;
  readonly found: FoundTopologies;
  readonly rebuilder: Rebuilder;
  readonly leadership: Leadership;
  readonly sets: InSyncSets;
  readonly consensus: ConsensusReconciler;
  readonly mover: Mover;
  readonly replacer: NodeReplacer;
  readonly pressure = new PressureWatch({
    threadOf: (node) => (this.liveness.isAlive(node) ? this.heartbeats.of(node)?.load?.thread : undefined),
    loadsOf: (table) => this.mover.loadsOf(table),
    moves: () => this.mover.summary,
  });
  readonly incidents: Incidents;
  readonly insight: Insight;
  readonly verifyRelay: VerifyRelay;
  readonly backups: BackupBook;
  readonly moments: MomentRecorder;
  readonly standbys: StandbyBook;
  readonly heldQuotas: HeldQuotaBook;
  readonly restarts: RestartReservations;
  readonly readOnly = new ReadOnlyWatch({ ...this.observed, epochsOf: (node) => this.heartbeats.of(node) });
  /** The replicas' states as the status shows them. Unlike in `observed`, a replica still counts as in sync during a hand-over. */
  readonly shown: HandOverGrace;
  readonly clock: Clock;
  readonly #tableLoads = new TableLoadBook(this.heartbeats);
  readonly #deps: SessionDeps;
  readonly #continuity: Continuity;
  readonly #executor: Executor;
  readonly #level: LevelRaiser;
  readonly #pacer: PlanPacer;
  readonly #reports: NodeReports;
  #tick: Timer | undefined;
  /** The minimum pause before the next periodic planning pass. */
  #planPauseMs = 0;
  #isClosed = false;

  constructor(options: SessionOptions, deps: SessionDeps) {
    this.options = options;
    this.liveness = new Liveness(options.aliveMs, this.heartbeats, deps.clock);
    this.verifyRelay = new VerifyRelay(deps.clock);
    this.backups = new BackupBook(deps.clock);
    this.standbys = new StandbyBook(deps.clock);
    this.heldQuotas = new HeldQuotaBook(deps.clock);
    this.restarts = new RestartReservations(deps.clock, (node) => this.liveness.isAlive(node));
    this.#deps = deps;
    // A new epoch would make a replaced leader look informed of its failover, and its peers would give it a lease.
    this.feed = new TopologyFeed(deps.clock, () => this.state !== undefined && this.doubt.isOpen(this.state));
    this.#continuity = new Continuity({ ...deps, ...options });
    const { heartbeats, liveness } = this;
    this.doubt = new Doubt({ logger: deps.logger, heartbeats, liveness, onEnded: () => this.#endDoubt() });
    this.clock = deps.clock;
    this.#pacer = new PlanPacer({ clock: deps.clock, countNodes: () => this.#memberCount, plan: () => this.plan() });
    this.insight = this.#makeInsight();
    this.moments = new MomentRecorder({
      clock: deps.clock,
      book: this.backups,
      relay: this.insight.relay,
      state: () => (this.#isClosed || this.rebuilder.isRunning ? undefined : this.state),
      change: (change) => this.change(change),
      isAlive: (node) => this.liveness.isAlive(node),
    });
    this.incidents = new Incidents(deps.clock, (step) => this.#noteIncident(step));
    this.shown = new HandOverGrace(this.observed, deps.clock);
    this.members = new MemberReplacer({ ...deps, members: deps.members, token: options.token });
    this.#executor = new Executor({
      store: deps.store,
      keys: deps.keys,
      token: options.token,
      begin: (state) => beginNumbers(state, deps.clock.wallMs()),
      guard: (committed, next) => this.consensus.guard(committed, next),
      onState: (state) => this.#publish(state),
    });
    this.#level = this.#makeLevelRaiser(deps);
    this.found = new FoundTopologies({
      clock: deps.clock,
      logger: deps.logger,
      executor: this.#executor,
      heartbeats: this.heartbeats,
      doubt: this.doubt,
      patienceMs: this.liveness.longestSilenceMs,
      isSettling: () => this.unheard.length > 0,
    });
    this.rebuilder = new Rebuilder({
      ...deps,
      executor: this.#executor,
      heartbeats: this.heartbeats,
      isEarly: () => this.liveness.isEarly,
    });
    this.leadership = this.#makeLeadership(deps);
    const viewOf = (state: ClusterState) => this.leadership.viewOf(state);
    this.consensus = new ConsensusReconciler({
      ...deps,
      incidents: this.incidents,
      observed: this.observed,
      viewOf,
      fencesOf: (state) => this.leadership.fencesOf(state),
      isOutdated: (state) => this.isOutdated(state),
      onHandedOver: () => this.leadership.noteHandedOver(),
    });
    this.sets = this.#makeSets();
    const gateOf = (state: ClusterState) => this.consensus.gateOf(state);
    const { warmings } = this.leadership;
    this.mover = new Mover({ ...deps, heartbeats: this.heartbeats, backups: this.backups, warmings, viewOf, gateOf });
    this.replacer = new NodeReplacer({ viewOf, moves: () => this.mover.summary });
    this.#reports = new NodeReports(this, {
      ...deps,
      loaded: () => this.#loaded,
      requestPlan: () => this.#pacer.request(),
      isPlanningCheap: () => this.#planPauseMs < TICK_MS,
    });
  }

  #makeLevelRaiser(deps: SessionDeps): LevelRaiser {
    return new LevelRaiser({
      archiverLevel: () => this.backups.archiverLevel,
      managerLevels: deps.managerLevels,
      isHealthy: (state) => this.storeFault === undefined && this.unheard.length === 0 && this.#isWhole(state),
    });
  }

  #makeLeadership(deps: SessionDeps): Leadership {
    return new Leadership({
      ...deps,
      token: this.options.token,
      executor: this.#executor,
      heartbeats: this.heartbeats,
      observed: this.observed,
      isOutdated: (state) => this.isOutdated(state),
      explainDoubt: (state) => (this.settlingReason === undefined ? this.doubt.explain(state) : undefined),
      onFailover: (failover) => {
        this.incidents.noteFailover(failover);
        deps.onFailover?.(failover);
      },
    });
  }

  #makeSets(): InSyncSets {
    return new InSyncSets({
      ...this.#deps,
      executor: this.#executor,
      observed: this.observed,
      viewOf: (state) => this.leadership.viewOf(state),
      isOutdated: (state) => this.isOutdated(state),
    });
  }

  #makeInsight(): Insight {
    return new Insight({
      ...this.#deps,
      token: this.options.token,
      mayBeAlive: (node) => this.liveness.mayBeAlive(node),
      quotasOf: (node) => {
        const load = this.heartbeats.of(node)?.load;
        return load && (load.quotas ?? []);
      },
      backupOf: (state) => this.backups.status(state),
      loadsOf: (table) => (this.settlingReason === undefined ? this.mover.latestLoadsOf(table) : undefined),
    });
  }

  /** The state as last committed; undefined until `load` has read it, and has migrated it if necessary. */
  get state(): ClusterState | undefined {
    const { state } = this.#executor;
    return state === undefined || needsMigration(state.settings) ? undefined : state;
  }

  /**
   * Reads or creates the cluster's metadata, migrates it if it is old, and starts planning.
   * The caller has checked that a migration is allowed. @param isRebuilding rebuild an empty store from the nodes.
   */
  async load(clusterId: ClusterId, isRebuilding?: true): Promise<void> {
    await this.#continuity.load();
    const loaded = await this.#executor.load({ clusterId, nowMs: this.#deps.clock.wallMs(), isRebuilding });
    const { settings } = loaded;
    if (this.#continuity.isUnbroken(loaded)) this.doubt.end();
    if (needsMigration(settings)) {
      // The marks can take several transactions. No topology is published before the level has risen.
      await this.#executor.mutateUnguarded(markProtected);
      const { featureLevel } = (await this.#executor.mutateUnguarded(migrate)).settings;
      this.#deps.logger.warn(
        { from: settings.featureLevel, to: featureLevel },
        "raised the feature level of old metadata",
      );
    }
    this.liveness.begin();
    this.insight.timeline.note({
      kind: "ManagerElected",
      text: `the manager at ${this.options.selfUrl} began to lead`,
    });
    this.#tickLater();
  }

  close(): void {
    this.#isClosed = true;
    this.verifyRelay.close();
    this.insight.close();
    this.#tick?.cancel();
    this.#pacer.close();
    this.leadership.close();
    this.#executor.close();
    this.feed.close();
  }

  get observed(): Observations {
    return {
      isAlive: (node) => this.liveness.isAlive(node),
      positionOf: (replica) => this.heartbeats.positionOf(replica),
      isSuspect: ({ id, node }) => this.heartbeats.of(node)?.suspectReplicas?.has(id) === true,
      unfitnessOf: (node) => judgeFitness(this.heartbeats.of(node)?.load ?? {}),
      diskSpeedOf: (node) => this.heartbeats.diskSpeedOf(node, this.#deps.clock.monotonicMs()),
      backlogOf: ({ id, node }) => {
        const backlog = this.heartbeats.of(node)?.backlogs?.get(id);
        return backlog && this.liveness.isAlive(node) ? backlog : undefined;
      },
    };
  }

  /** The members that may be alive but have not reported to this manager yet. See `Liveness.findUnheard`. */
  get unheard(): readonly NodeId[] {
    return this.liveness.findUnheard(this.state);
  }

  /** A message that says why the state of nodes and slots is not known yet. Undefined once it is known. */
  get settlingReason(): string | undefined {
    const { state } = this;
    if (state === undefined) return undefined;
    if (this.rebuilder.isRunning) return this.rebuilder.reason;
    const count = this.unheard.length;
    const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired").length;
    if (count > 0)
      return `this manager was just elected: ${count} of ${countOf(members, "member")} ${pluralize(count, "has not reported its", "have not reported their")} state yet`;
    return this.found.isAwaited(state)
      ? "the metadata was restored from a backup: waiting for nodes to report newer changes"
      : undefined;
  }

  /** Whether a node has, or may have, a later topology than the metadata. No lease is given and no leader changes meanwhile. */
  isOutdated(state: ClusterState): boolean {
    return this.found.isAwaited(state) || this.doubt.isOpen(state);
  }

  /** A message that says why the store refuses writes, if it does. */
  get storeFault(): string | undefined {
    return this.#deps.storeFault?.();
  }

  /** Republishes the topology after the list of managers has changed. Nodes get the new list with their next call. */
  refreshManagers(): void {
    if (this.state === undefined) return;
    this.#publish(this.state);
    void this.#continuity.store(this.doubt.hasEnded);
  }

  register(request: RegisterRequest): Promise<ApiReply> {
    return this.#reports.register(request);
  }

  heartbeat(request: HeartbeatRequest): ApiReply {
    const reply = this.#reports.heartbeat(request);
    this.doubt.review(this.#loaded);
    return reply;
  }

  /** Handles a topology that a node has sent because it is newer than the metadata. */
  async takeTopology(request: ReportTopologyRequest): Promise<ApiReply> {
    if (this.rebuilder.isRunning) return this.rebuilder.offer(request, this.#loaded.clusterId);
    const reply = await this.found.take(request);
    await this.plan();
    return reply;
  }

  async putCluster(request: PutClusterRequest): Promise<ApiReply> {
    // A node with a topology that the metadata lacks shows that the cluster is not new.
    const raise = (state: ClusterState) =>
      this.found.isAwaited(state) ? state : this.#level.raiseForCluster(state, request);
    return await this.#putDesired((state) => {
      const result = putCluster(raise(state), request);
      if (result.ok) this.found.noteDeclaration(undefined);
      return result;
    });
  }

  async putTable(name: string, request: PutTableRequest): Promise<ApiReply> {
    const input = { name, request, nowMs: this.#deps.clock.wallMs(), hashSeed: this.#deps.randomHex(8) };
    const reply = await this.#putDesired((state) => {
      const result = putTable(state, input);
      if (result.ok) this.found.noteDeclaration(name);
      if (result.ok && !omitsAccess(request.spec)) this.found.noteAccess(name);
      return result;
    });
    const id = reply.status === 200 ? findTable(this.#loaded, name)?.table.id : undefined;
    if (id !== undefined) this.heldQuotas.record(id, request.heldQuota);
    return reply;
  }

  async deleteTable(name: string, request: DeleteTableRequest): Promise<ApiReply> {
    return await this.#putDesired((state) => deleteTable(state, name, request));
  }

  async acceptLoss(name: string, { expectedEpoch }: AcceptLossRequest): Promise<ApiReply> {
    const { settlingReason, observed } = this;
    const slots = this.#loaded.assignments.get(findTable(this.#loaded, name)?.table.id as TableId) ?? [];
    const holders = [...new Set(slots.flatMap(({ replicas }) => replicas.map(({ node }) => node)))];
    const retired = holders.filter((node) => isRetired(this.#loaded, node));
    if (settlingReason !== undefined || !retired.every(this.leadership.fencesOf(this.#loaded))) {
      return fault(
        "ManagerSettling",
        settlingReason ?? "a former leader may still hold a lease: try again in a moment",
      );
    }
    const refusal = await this.step((state) => acceptLoss(state, name, { expectedEpoch, observed }));
    const { clusterId, epoch } = this.#loaded;
    return refusal ? fault(refusal.code, refusal.message) : answer({ clusterId, epoch });
  }

  /** Commits a change without running a planning pass afterwards. Resolves with the committed state. */
  change(change: (state: ClusterState) => ClusterState): Promise<ClusterState> {
    return this.#executor.mutate(change);
  }

  /** Commits a one-off operation, such as a drain, and then plans. Returns the refusal if the operation was refused. */
  async step(change: (state: ClusterState) => StepResult): Promise<StepFault | undefined> {
    let result: StepResult | undefined;
    let epoch: number | undefined;
    await this.#executor.mutate((current) => {
      // On a new manager's first change, the executor raises the epoch and then runs this callback a second time.
      // Show `change` the original epoch in both runs. Otherwise it would refuse the request for a wrong `expectedEpoch`.
      epoch ??= current.epoch;
      const seen = current.epoch === epoch ? current : { ...current, epoch };
      result = change(seen);
      return result.ok && result.state !== seen ? { ...result.state, epoch: current.epoch } : current;
    });
    if (result?.ok === false) return result.fault;
    await this.plan();
    return undefined;
  }

  /** Runs one planning pass and commits the result. Store errors are logged, and the next tick retries. */
  async plan(): Promise<void> {
    const { clock } = this.#deps;
    try {
      if (this.rebuilder.isRunning) return await this.rebuilder.advance();
      await this.#executor.mutate((state) => {
        const startMs = clock.monotonicMs();
        this.doubt.review(state);
        const isSettled = this.settlingReason === undefined && !this.doubt.isOpen(state);
        // If the automatic replacement of a node starts or ends a drain, commit that alone and skip the other planners.
        // The drain then gets an epoch of its own, as a manual drain does.
        const replaced = this.replacer.plan(state, isSettled);
        if (replaced !== state) return replaced;
        const confirmed = isSettled ? this.readOnly.plan(state, clock.wallMs()) : state;
        const raised = markProtected(this.#level.raise(this.doubt.plan(confirmed), startMs));
        const located = this.mover.machines.record(this.backups.plan(raised));
        const elected = this.consensus.plan(state, this.restarts.release(state, located), isSettled);
        const led = this.leadership.plan(elected, isSettled);
        const view = this.leadership.viewOf(state);
        const placed = planState(led, {
          ...this.observed,
          nowMs: clock.wallMs(),
          isFenced: this.leadership.fencesOf(state),
          listComplete: (slot) => findCompleteInSet(state, slot, view),
          mayPlace: isSettled && !this.restarts.isStopping,
          disks: this.mover.disksOf(state),
        });
        const marked = this.sets.plan(this.mover.plan(state, placed, isSettled), isSettled);
        const next = this.consensus.planVoters(state, marked, isSettled);
        this.disks.watch(state, { nowMs: view.nowMs, loads: this.#tableLoads.read(state, view) });
        this.insight.watch(state, view);
        this.pressure.watch(state, view.nowMs);
        this.#planPauseMs = TICK_SHARE * (clock.monotonicMs() - startMs);
        return next;
      });
      this.moments.advance();
    } catch (error) {
      this.#failed(error, "planning failed");
    }
  }

  /**
   * Adds an event to the time line. For a failover event, it first records any nodes that are down, so that a node's failure is
   * listed before its failover.
   */
  #noteIncident(step: EventStep): void {
    const { state, insight } = this;
    if (state !== undefined && step.kind === "Failover") insight.nodes.watch(state, this.leadership.viewOf(state));
    insight.timeline.note(step);
  }

  #endDoubt(): void {
    this.feed.wake();
    void this.#continuity.store(true);
  }

  #isWhole(state: ClusterState): boolean {
    return isWhole(state, this.shown, (node) => this.heartbeats.of(node)?.isReady === true);
  }

  /** Logs an error, and ends the session unless the store is merely unavailable. */
  #failed(error: unknown, message: string): void {
    if (this.#isClosed) return;
    this.#deps.logger.warn({ error: messageOf(error) }, message);
    if (error instanceof OperatingError && error.code === "StoreUnavailable") return;
    this.#deps.onFailed(messageOf(error));
  }

  get #memberCount(): number {
    return memberIds(this.#loaded).length;
  }

  get #loaded(): ClusterState {
    if (this.state === undefined) throw new OperatingError("NotLeader", "this manager is still reading the metadata");
    return this.state;
  }

  async #putDesired(change: (state: ClusterState) => DesiredResult): Promise<ApiReply> {
    let result: DesiredResult | undefined;
    const state = await this.#executor.mutate((current) => {
      result = change(current);
      return result.ok ? result.state : current;
    });
    if (result?.ok === false) return faultOf(result.fault);
    await this.plan();
    return answer({ clusterId: state.clusterId, epoch: this.#loaded.epoch });
  }

  #publish(state: ClusterState): void {
    if (needsMigration(state.settings)) return;
    this.shown.follow(state);
    this.consensus.follow(state);
    this.backups.follow(state);
    this.standbys.follow(state);
    this.insight.timeline.follow(state);
    this.feed.publish(toTopology(state, this.#deps.managerUrls()));
  }

  #tickLater(): void {
    this.#tick = this.#deps.clock.after(Math.max(TICK_MS, this.#planPauseMs), () => {
      this.plan().then(() => {
        if (!this.#isClosed) this.#tickLater();
      });
    });
  }

  /** The keys and bytes of each table, as reported by the leaders of its slots. */
  loads(): ReadonlyMap<TableId, TableLoad> {
    return this.#tableLoads.read(this.#loaded, this.leadership.viewOf(this.#loaded));
  }
}
