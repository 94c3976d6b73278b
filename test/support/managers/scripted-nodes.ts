/** A real leading manager on a virtual clock, with fake nodes. A test sets a node's fields to control what it reports. */

import { present } from "../../../node/base/assert.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import type { DropReason } from "../../../node/meta/api/leadership-api.ts";
import {
  type ClusterSpec,
  type HeartbeatReply,
  REPLICA_CATCHING_UP,
  REPLICA_COPYING,
  REPLICA_IN_SYNC,
  REPLICA_ORPHANED,
  type ReplicaPosition,
  type TableSpec,
} from "../../../node/meta/api/manager-api.ts";
import type { CopyReport } from "../../../node/meta/api/moves-api.ts";
import type { WarmingOrder, WarmingReport } from "../../../node/meta/api/warming-api.ts";
import type { NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import { BOUND_MS, isBarred } from "../../../node/meta/lease-rules.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { FitnessReports } from "../../../node/meta/reports/fitness.ts";
import type { ReplayBacklog } from "../../../node/meta/reports/replay-backlog.ts";
import type { ThreadReport } from "../../../node/meta/reports/thread-report.ts";
import { encodeTopology } from "../../../node/meta/topology/codec.ts";
import type { Replica } from "../../../node/meta/topology/topology.ts";
import { type ClusterState, toTopology } from "../../../operator/manager/core/cluster-state.ts";
import { findSlots, leaderNodeOf, slotsLedBy } from "../../../operator/manager/core/slot-changes.ts";
import type { Liveness, Stall } from "../../../operator/manager/failover/liveness-probe.ts";
import type { LeaderSession } from "../../../operator/manager/leader-session.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { CLUSTER, nodeIdOf } from "../topology-arbitrary.ts";
import { registerRequest, tableSpec, withMinInSyncOnly } from "./cluster-states.ts";
import { findRoute } from "./find-route.ts";
import { createLoneSession, KEYS } from "./lone-session.ts";
import { MemoryMetadata, MemoryMetadataStore } from "./memory-metadata-store.ts";
import { ScriptedElections } from "./scripted-elections.ts";
import { listSetChanges } from "./set-requests.ts";

const STEP_MS = 50;
const UNLINKED_MS = 300;

class ScriptedNode {
  readonly nodeId: NodeId;
  startId = "5".repeat(32);
  /** The answer to the manager's liveness probe. The node sends heartbeats only while this is `running`. */
  pulse: Liveness = "running";
  /** The details of the stall that the liveness probe reports while `pulse` is `busy`. */
  stall: Stall = { busyMs: 1000 };
  reachesManager = true;
  writesTopology = true;
  stepsDown = true;
  /** Whether the node asks for the drops and joins of its followers. */
  changesSets = true;
  /** Whether the node has registered but not yet started its replicas. It then reports itself as not ready. */
  isStarting = false;
  /** The log index that the node reports for each of its replicas. */
  index = 10;
  /**
   * The state that the node reports for its follower replicas. If undefined, they are in sync while their leader is reachable.
   */
  followerState: number | undefined;
  /** If set, each follower replica on this node reports a replay backlog that takes this long to apply. */
  replayMs: number | undefined;
  /** If set, each leader replica on this node reports a replay backlog that takes this long to apply. */
  leaderReplayMs: number | undefined;
  /** The age that the node reports for its replay backlogs. Defaults to 20 s. */
  backlogAgeMs?: number;
  /** If set, the node's learners never finish copying, and each sends this report, which may describe a failure. */
  copying: Omit<CopyReport, "replica"> | undefined;
  roomBytes: number | undefined;
  copyRoomBytes?: number;
  diskBytes?: number;
  /** The node's reports on the health of its disk and its clock. */
  health: FitnessReports = {};
  /** Returns the node's report on a cache warming order. If undefined, the node does not support warming. */
  warming: ((order: WarmingOrder) => Omit<WarmingReport, "id">) | undefined;
  /** The cache warming orders in the manager's reply to the node's latest heartbeat. */
  orders: readonly WarmingOrder[] = [];
  machine: string | undefined;
  kept: ClusterState | undefined;
  /** The replicas that the node reports as suspect, meaning that they may have lost acknowledged writes. */
  readonly restored = new Set<ReplicaId>();
  readonly cutFrom = new Set<ScriptedNode>();
  readonly heardMs = new Map<NodeId | undefined, number>();
  readonly grantedMs = new Map<NodeId, number>();

  constructor(number: number) {
    this.nodeId = nodeIdOf(number);
  }
}

export class ScriptedNodes {
  keysPerSlot = 0;
  readonly clock = new VirtualClock();
  readonly elections = new ScriptedElections((id) =>
    present(
      this.#nodes.find(({ nodeId }) => nodeId === id),
      "a node",
    ),
  );
  slotBytes = 0;
  /** Returns the size and the command rate that nodes report for the slot with this index. */
  loadOf = (_slot: number): [bytes: number, opsPerSecond: number] => [this.slotBytes, 0];
  /** Returns the percentage of its leader's command thread that a slot uses. If undefined, nodes report no thread load. */
  percentOf: ((slot: number, table: string) => number) | undefined;
  /** The virtual time between two heartbeats of a node. */
  stepMs = STEP_MS;
  /** A hook for invariant checks. `pass` calls it after each round of heartbeats. */
  check = (): void => {};
  readonly #store = new MemoryMetadataStore(new MemoryMetadata(this.clock));
  readonly #nodes: ScriptedNode[] = [];
  #session: LeaderSession | undefined;
  #machines: readonly string[] = [];

  /** Starts a cluster with `count` nodes and one table `t`, of 16 slots by default. All replicas are in sync. */
  static start(count: number, table: Partial<TableSpec> = {}, cluster: Partial<ClusterSpec> = {}) {
    return ScriptedNodes.#start(new ScriptedNodes(), { count, table, cluster });
  }

  /** Like `start`, but the table has no in-sync sets, even with `minInSyncReplicas`. */
  static async startWithoutSets(count: number, table: Partial<TableSpec>, cluster: Partial<ClusterSpec> = {}) {
    const { minInSyncReplicas, ...rest } = table;
    const play = await ScriptedNodes.start(count, { ...rest, replication: "Asynchronous" }, cluster);
    if (minInSyncReplicas) await play.session.change((state) => withMinInSyncOnly(state, minInSyncReplicas));
    return play;
  }

  /** Like `start`, but with one node on each of the named machines. */
  static onMachines(machines: readonly string[], table: Partial<TableSpec> = {}) {
    const play = new ScriptedNodes();
    play.#machines = machines;
    return ScriptedNodes.#start(play, { count: machines.length, table, cluster: {} });
  }

  static async #start(
    play: ScriptedNodes,
    { count, table, cluster }: { count: number; table: Partial<TableSpec>; cluster: Partial<ClusterSpec> },
  ) {
    await play.elect();
    await play.session.putCluster({
      owner: "o",
      generation: 1,
      spec: { nodes: count, adminPasswordHashes: [], ...cluster },
    });
    await play.session.putTable("t", { owner: "o", generation: 1, spec: tableSpec({ slots: 16, ...table }) });
    for (let number = 0; number < count; number++) await play.join();
    await play.pass(4000);
    return play;
  }

  get session(): LeaderSession {
    return present(this.#session, "a session");
  }

  get state(): ClusterState {
    return present(this.session.state, "a state");
  }

  get leads(): number[] {
    return this.#nodes.map(({ nodeId }) => slotsLedBy(this.state, nodeId).length);
  }

  get holds(): number[] {
    const replicas = this.slots.flatMap((slot) => slot.replicas);
    return this.#nodes.map(({ nodeId }) => replicas.filter(({ node }) => node === nodeId).length);
  }

  get slots() {
    return findSlots(this.state, () => true).map(({ slot }) => slot);
  }

  node(number: number): ScriptedNode {
    return present(this.#nodes[number], "a node");
  }

  isBarred(number: number): boolean {
    return isBarred(this.state.settings.leases, nodeIdOf(number));
  }

  cut(a: number, b: number): void {
    this.node(a).cutFrom.add(this.node(b));
    this.node(b).cutFrom.add(this.node(a));
  }

  /** Replaces the leading manager with a new one, which knows only what is in the metadata store. */
  async elect(): Promise<void> {
    this.#session?.close();
    this.#session = await createLoneSession(this.#store, {
      clock: this.clock,
      managerLevels: () => [MAX_FEATURE_LEVEL],
      probeLiveness: async ({ id }) => this.#nodes.find(({ nodeId }) => nodeId === id)?.pulse ?? "gone",
      findStall: async ({ id }) => this.#nodes.find(({ nodeId, pulse }) => nodeId === id && pulse === "busy")?.stall,
    });
    await this.#session.load(CLUSTER);
  }

  /**
   * Takes a copy of the metadata, and returns a function that restores it.
   * That function also elects a new manager, and has a node report the newer state that the copy lacks.
   */
  async copyMetadata(): Promise<() => Promise<void>> {
    const store = this.#store;
    const { entries } = await store.list(KEYS.all);
    return async () => {
      const later = this.state;
      this.session.close();
      const copied = new Set(entries.map(({ key }) => key));
      const placedSince = [...later.assignments.keys()]
        .map((id) => KEYS.assignment(id))
        .filter((key) => !copied.has(key));
      await store.commit({ compares: [], writes: placedSince.map((key) => ({ kind: "delete", key })) });
      await store.commit({ compares: [], writes: entries.map(({ key, value }) => ({ kind: "put", key, value })) });
      await this.elect();
      for (const [number, node] of this.#nodes.entries()) {
        const replicas = this.#positions(node, later);
        await this.session.register(registerRequest(number, { knownEpoch: later.epoch, replicas }));
      }
      await this.session.takeTopology({ topology: encodeTopology(toTopology(later, [])) });
    };
  }

  /** Registers a new node. Reusing an existing node's name simulates that node returning with an empty disk. */
  async join(name = `demo-nodes-${this.#nodes.length}`): Promise<void> {
    const number = this.#nodes.length;
    const machine = this.#machines[number];
    this.#nodes.push(Object.assign(new ScriptedNode(number), { machine }));
    await this.session.register(registerRequest(number, { name, machine }));
  }

  async restart(number: number, startId = "6".repeat(32)): Promise<void> {
    const node = Object.assign(this.node(number), { startId, isStarting: true, orders: [] });
    await this.session.register(
      registerRequest(number, {
        machine: node.machine,
        startId: node.startId,
        replicas: this.#positions(node),
      }),
    );
  }

  async pass(durationMs: number): Promise<void> {
    for (let ms = 0; ms < durationMs; ms += this.stepMs) {
      this.clock.advance(this.stepMs);
      await nextTurn();
      for (const node of this.#nodes) if (node.pulse === "running") await this.#live(node);
      this.check();
    }
  }

  /** Calls a POST route of the manager's API, advances virtual time until it replies, and returns the reply's body. */
  post(path: string, body: object = {}): Promise<object> {
    return this.#call("POST", path, { query: {}, body: { expectedEpoch: this.state.epoch, ...body } });
  }

  /** Like `post`, for a GET route. */
  get(path: string, query: object = {}): Promise<object> {
    return this.#call("GET", path, { query, body: undefined });
  }

  async #call(method: string, path: string, input: { query: object; body: object | undefined }): Promise<object> {
    const match = findRoute(method, path);
    const { session, state, clock } = this;
    const call = {
      session,
      state,
      nowMs: clock.monotonicMs(),
      wallMs: clock.wallMs(),
      params: match.params,
      signal: new AbortController().signal,
    };
    const reply = Promise.resolve(match.route.run(call, input));
    while ((await Promise.race([reply, nextTurn()])) === undefined) await this.pass(STEP_MS);
    return (await reply).body;
  }

  async #live(node: ScriptedNode): Promise<void> {
    const nowMs = this.clock.monotonicMs();
    const { state } = this;
    const others = this.#nodes.filter((other) => other !== node);
    for (const { nodeId } of others.filter((other) => other.pulse === "running" && !node.cutFrom.has(other))) {
      node.heardMs.set(nodeId, nowMs);
      if (!isBarred(node.kept?.settings.leases, nodeId)) node.grantedMs.set(nodeId, nowMs);
    }
    if (!node.reachesManager) return;
    if (node.writesTopology) node.kept = state;
    this.elections.step(state);
    const { nodeId, startId, kept } = node;
    const isRefused = (id: NodeId) =>
      isBarred(kept?.settings.leases, id) || kept?.nodes.get(id)?.node.state === "retired";
    const own = this.slots.flatMap(({ replicas }) => replicas.filter((replica) => replica.node === nodeId));
    const { warming } = node;
    const { body } = this.session.heartbeat({
      nodeId,
      startId,
      knownEpoch: state.epoch,
      keptEpoch: kept?.epoch,
      isReady: !node.isStarting,
      isFull: true,
      machine: node.machine,
      positions: this.#positions(node),
      backlogs: this.#backlogs(node),
      warmings: warming && node.orders.map((order) => ({ id: order.id, ...warming(order) })),
      suspectReplicas: [...node.restored],
      load: {
        opsPerSecond: 0,
        connectedClients: 0,
        memoryBytes: 0,
        diskBytes: node.diskBytes ?? 0,
        tables: this.#tableLoads(node),
        roomBytes: node.roomBytes,
        copyRoomBytes: node.copyRoomBytes,
        thread: this.#threadReport(node),
        ...node.health,
      },
      slotLoads: findSlots(state, () => true).flatMap(({ index, slot }) =>
        slot.replicas
          .filter((one) => one.node === nodeId)
          .map(({ id }): [ReplicaId, number, number] => [id, ...this.loadOf(index)]),
      ),
      copies: own.flatMap(({ id, isLearner }) => (isLearner && node.copying ? { replica: id, ...node.copying } : [])),
      peers: others.map((other) => {
        const heardAgoMs = nowMs - (node.heardMs.get(other.nodeId) ?? 0);
        const isMissed = heardAgoMs >= (state.settings.leases?.detectionMs ?? 2000);
        const heard = node.heardMs.has(other.nodeId) && { heardAgoMs };
        return { node: other.nodeId, isReachable: other.pulse !== "gone", silentMs: 0, ...heard, isMissed };
      }),
      promises: others
        .map((other) => other.nodeId)
        .filter(isRefused)
        .map((id) => [id, Math.max(0, (node.grantedMs.get(id) ?? 0) + BOUND_MS - nowMs)]),
    });
    node.orders = (body as HeartbeatReply).warmings ?? [];
    const leads = node.changesSets && !node.isStarting;
    const changes = leads && listSetChanges(slotsLedBy(state, nodeId), nodeId, (one) => this.#faultOf(node, one));
    if (changes) await this.session.sets.change({ nodeId, startId, ...changes });
    const marked = slotsLedBy(state, nodeId).filter(
      ({ slot }) => node.stepsDown && slot.successor !== undefined && slot.consensus === undefined,
    );
    if (marked.length === 0) return;
    await this.session.leadership.noteSteppedDown({
      nodeId,
      startId,
      slots: marked.map(({ table, index, slot }) => [table, index, slot.term]),
    });
  }

  #faultOf(leader: ScriptedNode, { node }: Replica): DropReason | "late" | undefined {
    const follower = this.#nodes.find(({ nodeId }) => nodeId === node);
    const silentMs = this.clock.monotonicMs() - (leader.heardMs.get(node) ?? 0);
    if (follower === undefined || follower.pulse === "gone") return silentMs >= UNLINKED_MS ? "unlinked" : "late";
    const isStalled = follower.pulse !== "busy" && silentMs >= (this.state.settings.leases?.detectionMs ?? 2000);
    if (silentMs > 0) return isStalled ? "stalled" : "late";
    if (follower.followerState === REPLICA_COPYING) return "copying";
    return follower.isStarting || follower.followerState !== undefined ? "late" : undefined;
  }

  #backlogs({ nodeId, replayMs, leaderReplayMs, backlogAgeMs = 20_000 }: ScriptedNode): ReplayBacklog[] | undefined {
    if ((replayMs ?? leaderReplayMs) === undefined) return undefined;
    return this.slots.flatMap(({ replicas, leader }) =>
      replicas.flatMap(({ id, node }, i): ReplayBacklog[] => {
        const ms = i === leader ? leaderReplayMs : replayMs;
        return node === nodeId && ms !== undefined ? [[id, 1000, backlogAgeMs, ms]] : [];
      }),
    );
  }

  #threadReport({ nodeId }: ScriptedNode): ThreadReport | undefined {
    const { percentOf, state } = this;
    if (percentOf === undefined) return undefined;
    const slots = slotsLedBy(state, nodeId)
      .map(({ table, index }): [TableId, number, number] => [
        table,
        index,
        percentOf(index, state.tables.get(table)?.table.name ?? ""),
      ])
      .filter(([, , percent]) => percent > 0);
    const percent = slots.reduce((sum, [, , one]) => sum + one, 0);
    return { busyPercent: percent, led: { percent, slots } };
  }

  #tableLoads({ nodeId }: ScriptedNode): [TableId, number, number][] {
    const byTable = Map.groupBy(slotsLedBy(this.state, nodeId), ({ table }) => table);
    return [...byTable].map(([table, { length }]) => [table, length * this.keysPerSlot, length * this.slotBytes]);
  }

  #positions(node: ScriptedNode, state = this.state): ReplicaPosition[] {
    return findSlots(state, () => true).flatMap((placed) => {
      const { slot } = placed;
      const election = slot.consensus === undefined ? undefined : this.elections.of(placed);
      const leader = election === undefined ? leaderNodeOf(slot) : election.leader?.node;
      const following = node.heardMs.get(leader) === this.clock.monotonicMs() ? REPLICA_IN_SYNC : REPLICA_ORPHANED;
      const role = leader === node.nodeId ? REPLICA_IN_SYNC : (node.followerState ?? following);
      const own = slot.replicas.filter((replica) => replica.node === node.nodeId);
      return own.map(({ id, isLearner }): ReplicaPosition => {
        const term = election?.term ?? slot.term;
        const shown = isLearner && node.copying ? REPLICA_COPYING : node.isStarting ? REPLICA_CATCHING_UP : role;
        return election?.leader?.id === id
          ? [id, term, node.index, shown, election.elected]
          : [id, term, node.index, shown];
      });
    });
  }
}
