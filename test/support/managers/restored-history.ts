/**
 * Simulates backing up and restoring the managers' metadata while nodes keep their data, in virtual time and from one seed.
 * The manager sessions, API routes and metadata are real.
 * For a replica's data, the model tracks only which table it belongs to and whether it is complete.
 * The simulation throws as soon as a node leads a slot with data that belongs to another table.
 */

import type { Prng } from "../../../node/base/prng.ts";
import type { RegisterReply, ReplicaPosition, TopologyReply } from "../../../node/meta/api/manager-api.ts";
import type { ClusterId, NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { decodeTopology, encodeTopology } from "../../../node/meta/topology/codec.ts";
import { applyDelta } from "../../../node/meta/topology/delta.ts";
import { keepDisplaced, listDisplaced } from "../../../node/meta/topology/displaced-tables.ts";
import type { SlotAssignment, Topology } from "../../../node/meta/topology/topology.ts";
import type { ApiReply } from "../../../operator/manager/api/api-reply.ts";
import type { LeaderSession } from "../../../operator/manager/leader-session.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { registerRequest } from "./cluster-states.ts";
import { findRoute } from "./find-route.ts";
import { createLoneSession } from "./lone-session.ts";
import { MemoryMetadata, MemoryMetadataStore } from "./memory-metadata-store.ts";
import { listSetChanges } from "./set-requests.ts";
import { reportLeaseVotes } from "./simulated-managers.ts";

const CLUSTER = "c".repeat(32) as ClusterId;

/** A replica that a node holds. */
interface Held {
  readonly replica: ReplicaId;
  /** The hash seed of the table that this replica's data belongs to. It identifies the table even if table ids are reused. */
  readonly hashSeed: string;
  term: number;
  /** Whether the replica has all writes of its slot. */
  isWhole: boolean;
}

export class RestoredHistory {
  readonly clock = new VirtualClock(Date.UTC(2026, 11, 1));
  readonly random: Prng;
  readonly nodes: HistoryNode[];
  /** The slots that have ever had a replica, as `hashSeed/index`. A later replica of such a slot starts incomplete. */
  readonly made = new Set<string>();
  #data = new MemoryMetadata(this.clock);
  #copy: ReadonlyMap<string, Buffer> = new Map();
  #session: LeaderSession | undefined;

  constructor(random: Prng, nodeCount: number) {
    this.random = random;
    this.nodes = Array.from({ length: nodeCount }, (_, i) => new HistoryNode(this, `n-${i}`));
  }

  get session(): LeaderSession {
    if (this.#session === undefined) throw new Error("nobody was elected");
    return this.#session;
  }

  hex(sizeBytes: number): string {
    const bytes = Array.from({ length: sizeBytes }, () => this.random.nextBelow(256));
    return Buffer.from(bytes).toString("hex");
  }

  copy(): void {
    this.#copy = new Map([...this.#data.entries].map(([key, { value }]) => [key, value]));
  }

  /** Replaces the leading manager with a new one, which loads its state from the store. */
  async elect(): Promise<void> {
    this.#session?.close();
    const session = await createLoneSession(
      new MemoryMetadataStore(this.#data),
      {
        clock: this.clock,
        randomHex: (sizeBytes) => this.hex(sizeBytes),
        probeLiveness: async () => "silent",
        managerLevels: () => [MAX_FEATURE_LEVEL],
      },
      { selfId: this.hex(16), heartbeatMs: 200, aliveMs: 1000 },
    );
    await session.load(CLUSTER);
    this.#session = session;
  }

  /** Stops the manager, replaces the metadata with the backup that `copy` took, and starts a new manager. */
  async restore(): Promise<void> {
    this.#session?.close();
    this.#data = new MemoryMetadata(this.clock);
    const writes = [...this.#copy].map(([key, value]) => ({ kind: "put" as const, key, value }));
    if (writes.length > 0) this.#data.apply({ compares: [], writes });
    this.clock.advance(5000);
    await this.elect();
  }

  /** Advances time in steps of 200 ms. In each step, the nodes that are up contact the manager and replicate. */
  async pass(durationMs: number, nodes: readonly HistoryNode[] = this.nodes): Promise<void> {
    for (let at = 0; at < durationMs; at += 200) {
      const there = nodes.filter(({ isDown }) => !isDown);
      for (const node of there) await node.talk(this.session);
      for (const node of there) this.#replicate(node);
      await this.clock.advanceAsync(200);
    }
  }

  /** Models replication in the slots that `leader` leads: if any reachable replica is complete, all of them become complete. */
  #replicate(leader: HistoryNode): void {
    for (const { key, slot, held } of leader.led()) {
      const group = slot.replicas.flatMap(({ id, node }) => {
        const other = this.nodes.find((one) => one.id === node && !one.isDown)?.held.get(key);
        return other?.replica === id ? [other] : [];
      });
      if (group.some(({ isWhole }) => isWhole)) held.isWhole = true;
      for (const other of group) if (held.isWhole) other.isWhole = true;
    }
  }
}

export class HistoryNode {
  readonly #world: RestoredHistory;
  readonly name: string;
  id: NodeId;
  #startId: string;
  #confirmedEpoch: number | undefined;
  #received: Topology | undefined;
  topology: Topology | undefined;
  held = new Map<string, Held>();
  /** Whether the node reports its newer topology to a manager with restored metadata. */
  canReport = true;
  /** Whether the node is stopped or partitioned from the others. */
  isDown = false;

  constructor(world: RestoredHistory, name: string) {
    this.#world = world;
    this.name = name;
    this.id = world.hex(16) as NodeId;
    this.#startId = world.hex(16);
  }

  restart(): void {
    this.#startId = this.#world.hex(16);
    this.#confirmedEpoch = undefined;
  }

  /** Simulates a lost disk: the node returns empty, with a new node id and the same name. */
  wipe(): void {
    this.id = this.#world.hex(16) as NodeId;
    this.held = new Map();
    this.#received = undefined;
    this.topology = undefined;
    this.restart();
  }

  /** Does one round of the manager agent's work: registers if needed, sends a heartbeat, and fetches the topology. */
  async talk(session: LeaderSession): Promise<void> {
    if (this.#confirmedEpoch === undefined) await this.#register(session);
    if (this.#confirmedEpoch === undefined) return;
    const reply = session.heartbeat({
      nodeId: this.id,
      startId: this.#startId,
      knownEpoch: this.topology?.epoch ?? 0,
      isReady: true,
      isFull: true,
      load: { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] },
      positions: this.#positions(),
      peers: [],
      ...reportLeaseVotes(this.topology),
      displacedTables: this.topology === undefined ? [] : listDisplaced(this.topology),
    });
    if ((reply.body as { mustRegister: boolean }).mustRegister) await this.#register(session);
    await this.#follow(session);
    await this.#changeSets(session);
  }

  /** Asks to drop the followers that are gone, and to admit those that are complete. */
  async #changeSets(session: LeaderSession): Promise<void> {
    for (const { key, slot, held } of this.led()) {
      const [table, index] = key.split("/").map(Number) as [TableId, number];
      const changes = listSetChanges([{ table, index, slot }], this.id, ({ node }) => {
        const follower = this.#world.nodes.find((one) => one.id === node && !one.isDown);
        if (follower === undefined) return "unlinked";
        return follower.held.get(key)?.isWhole ? undefined : "late";
      });
      if (changes && held.isWhole) await session.sets.change({ nodeId: this.id, startId: this.#startId, ...changes });
    }
  }

  /** Yields the slots that this node leads, with their replicas. Throws if a replica's data belongs to another table. */
  *led(): Iterable<{ key: string; slot: SlotAssignment; held: Held }> {
    const { topology } = this;
    if (topology === undefined || topology.epoch < (this.#confirmedEpoch ?? Number.POSITIVE_INFINITY)) return;
    for (const [table, slots] of topology.assignments) {
      for (const [index, slot] of slots.entries()) {
        const key = `${table}/${index}`;
        const held = this.held.get(key);
        if (held === undefined || slot.replicas[slot.leader]?.id !== held.replica) continue;
        const { name, hashSeed } = topology.tables.get(table) ?? { name: "none", hashSeed: "" };
        if (held.hashSeed !== hashSeed) throw new Error(`${this.name} shows data of another table as ${name}`);
        yield { key, slot, held };
      }
    }
  }

  async #register(session: LeaderSession): Promise<void> {
    const { topology } = this;
    const knownTable = Math.max(0, ...(topology?.tables.keys() ?? []));
    const known = { knownEpoch: topology?.epoch ?? 0, knownTable, replicas: this.#positions() };
    const who = { nodeId: this.id, startId: this.#startId, name: this.name };
    const { status, body } = await session.register(registerRequest(0, { ...who, ...known }));
    if (status !== 200) return;
    const reply = body as RegisterReply;
    if (reply.state === "retired") this.wipe();
    else this.#confirmedEpoch ??= reply.epoch;
  }

  async #follow(session: LeaderSession): Promise<void> {
    const from = this.topology?.epoch ?? 0;
    const asked = await this.#call(session, "GET", { query: { from, waitMs: 0 }, body: undefined });
    if (asked.status === 409 && !this.canReport) return;
    if (asked.status === 409 && this.topology) {
      const body = { topology: encodeTopology(this.topology) };
      await this.#call(session, "POST", { query: {}, body });
      return;
    }
    if (asked.status !== 200) return;
    const reply = asked.body as TopologyReply;
    if (reply.kind === "same") return;
    const decoded =
      reply.kind === "whole" ? decodeTopology(reply.topology) : applyDelta(this.#received as Topology, reply.delta);
    if (!decoded.ok) throw new Error(`a topology does not decode: ${decoded.path} ${decoded.message}`);
    if (decoded.value.epoch < from) throw new Error(`epochs go back from ${from} to ${decoded.value.epoch}`);
    this.#received = decoded.value;
    this.topology = keepDisplaced(this.topology, decoded.value, this.id);
    this.#carryOut(this.topology);
  }

  async #call(
    session: LeaderSession,
    method: string,
    input: { readonly query: unknown; readonly body: unknown },
  ): Promise<ApiReply> {
    const found = findRoute(method, "/v1/topology");
    const { state } = session;
    if (state === undefined) throw new Error("the session has no state");
    const times = { nowMs: this.#world.clock.monotonicMs(), wallMs: this.#world.clock.wallMs() };
    // Pass an aborted signal so that the route does not wait for anything, because virtual time stands still during this call.
    return await found.route.run({ session, state, ...times, params: {}, signal: AbortSignal.abort() }, input);
  }

  #carryOut({ tables, assignments }: Topology): void {
    const wanted = new Map<string, Held>();
    for (const [table, slots] of assignments) {
      for (const [index, { term, replicas }] of slots.entries()) {
        const own = replicas.find(({ node }) => node === this.id);
        if (own === undefined) continue;
        const key = `${table}/${index}`;
        const before = this.held.get(key);
        const hashSeed = tables.get(table)?.hashSeed ?? "";
        const first = `${hashSeed}/${index}`;
        const made = { replica: own.id, hashSeed, term, isWhole: !this.#world.made.has(first) };
        this.#world.made.add(first);
        if (before?.replica === own.id) wanted.set(key, { ...before, term: Math.max(term, before.term) });
        else wanted.set(key, made);
      }
    }
    this.held = wanted;
  }

  #positions(): ReplicaPosition[] {
    return [...this.held.values()].map(({ replica, term, isWhole }) => [
      replica,
      term,
      isWhole ? 1 : 0,
      isWhole ? 0 : 2,
    ]);
  }
}
