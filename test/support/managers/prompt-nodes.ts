/**
 * A leading manager with one table of 16,384 slots, and fake nodes that immediately carry out each new topology.
 * Unlike `ScriptedNodes`, these nodes report only the slots that changed, so a test can afford thousands of moves.
 */

import { present } from "../../../node/base/assert.ts";
import { REPLICA_IN_SYNC, type ReplicaPosition, type TableSpec } from "../../../node/meta/api/manager-api.ts";
import { DEFAULT_PLACEMENT } from "../../../node/meta/api/moves-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { leaderNodeOf, type PlacedSlot } from "../../../operator/manager/core/slot-changes.ts";
import type { LeaderSession } from "../../../operator/manager/leader-session.ts";
import { type MetadataStore, transactionBytes } from "../../../operator/manager/store/metadata-store.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { CLUSTER, nodeIdOf } from "../topology-arbitrary.ts";
import { registerRequest, tableSpec } from "./cluster-states.ts";
import { createLoneSession, HEARTBEAT_MS, KEYS } from "./lone-session.ts";
import { listSetChanges } from "./set-requests.ts";

/** The size that each slot reports. Such a slot counts as one full move, so `maxConcurrentMoves` limits the moves per epoch. */
const SLOT_BYTES = 64 * 2 ** 20;
const LOAD = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] };

export class PromptNodes {
  /**
   * The manager's writes to the store since the last `scale`.
   * `wholes` counts the transactions that rewrote a table's whole assignment.
   */
  readonly written = { bytes: 0, transactions: 0, wholes: 0 };
  readonly keys = KEYS;
  /** The manager's store, wrapped so that it counts writes in `written`. */
  readonly store: MetadataStore;
  readonly #clock = new VirtualClock();
  readonly #nodes: NodeId[] = [];
  readonly #maxConcurrentMoves: number;
  #session: LeaderSession | undefined;
  #reported: readonly SlotAssignment[] = [];

  constructor(store: MetadataStore, maxConcurrentMoves: number) {
    this.store = this.#counting(store);
    this.#maxConcurrentMoves = maxConcurrentMoves;
  }

  get session(): LeaderSession {
    return present(this.#session, "a session");
  }

  /** Starts the manager, registers three nodes, and creates the table with two replicas of each slot. */
  async start(table: Partial<TableSpec> = {}): Promise<void> {
    this.#session = await createLoneSession(this.store, {
      clock: this.#clock,
      managerLevels: () => [MAX_FEATURE_LEVEL],
      probeLiveness: async () => "running",
    });
    await this.session.load(CLUSTER);
    await this.scale(3);
    while (this.session.state?.settings.leases === undefined) await this.beat();
    await this.session.putTable("t", {
      owner: "o",
      generation: 1,
      spec: tableSpec({ slots: 16_384, replicas: 2, ...table }),
    });
    await this.beat();
  }

  async scale(nodes: number): Promise<void> {
    const placement = { ...DEFAULT_PLACEMENT, maxConcurrentMoves: this.#maxConcurrentMoves };
    const spec = { nodes, adminPasswordHashes: [], placement };
    await this.session.putCluster({ owner: "o", generation: nodes, spec });
    for (let number = this.#nodes.length; number < nodes; number++) {
      this.#nodes.push(nodeIdOf(number));
      await this.session.register(registerRequest(number));
    }
    Object.assign(this.written, { bytes: 0, transactions: 0, wholes: 0 });
  }

  /** Runs one heartbeat period: each node reports, the manager plans, and leaders step down where the manager asks them to. */
  async beat(): Promise<void> {
    const changed = this.#findChanged();
    const isFull = changed.length === this.#reported.length;
    const epoch = this.session.state?.epoch ?? 0;
    const startId = registerRequest(0).startId;
    for (const nodeId of this.#nodes) {
      const positions = changed.flatMap(({ slot: { replicas, term } }) =>
        replicas
          .filter(({ node }) => node === nodeId)
          .map(({ id }): ReplicaPosition => [id, term, 10, REPLICA_IN_SYNC]),
      );
      this.session.heartbeat({
        nodeId,
        startId,
        knownEpoch: epoch,
        keptEpoch: epoch,
        isReady: true,
        isFull,
        positions,
        load: LOAD,
        peers: [],
        ...(isFull && { slotLoads: positions.map(([id]) => [id, SLOT_BYTES, 0]) }),
      });
    }
    this.#clock.advance(HEARTBEAT_MS);
    // Wait until the manager has stored its plans, by queueing a step behind them.
    // The step fails so that it triggers no new plan.
    await this.session.step(() => ({ ok: false, fault: { code: "NotFound", message: "" } }));
    for (const nodeId of this.#nodes) {
      const marked = changed.filter(({ slot }) => slot.successor !== undefined && leaderNodeOf(slot) === nodeId);
      const slots = marked.map(({ table, index, slot }): [typeof table, number, number] => [table, index, slot.term]);
      await this.session.leadership.noteSteppedDown({ nodeId, startId, slots });
      const changes = listSetChanges(changed, nodeId);
      if (changes) await this.session.sets.change({ nodeId, startId, ...changes });
    }
  }

  #findChanged(): PlacedSlot[] {
    const [table, slots = []] = this.session.state?.assignments.entries().next().value ?? [];
    const changed: PlacedSlot[] = [];
    slots.forEach((slot, index) => {
      if (table !== undefined && slot !== this.#reported[index]) changed.push({ table, index, slot });
    });
    this.#reported = slots;
    return changed;
  }

  #counting(store: MetadataStore): MetadataStore {
    return {
      get: (key) => store.get(key),
      list: (prefix) => store.list(prefix),
      grantLease: (ttlMs) => store.grantLease(ttlMs),
      watch: (from, listener) => store.watch(from, listener),
      close: () => store.close(),
      commit: (transaction) => {
        this.written.bytes += transactionBytes(transaction);
        this.written.transactions++;
        if (transaction.writes.some(({ key }) => /\/assignments\/\d+$/.test(key))) this.written.wholes++;
        return store.commit(transaction);
      },
    };
  }
}
