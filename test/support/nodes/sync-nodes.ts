/**
 * `LinkedNodes` whose table is synchronous, on a virtual clock. Node 0 leads all slots.
 * The test acts as the manager: it sets the marks, and reads the leader's requests. It can also hold back acknowledgements.
 */

import { expect, onTestFinished, vi } from "vitest";
import { present } from "../../../node/base/assert.ts";
import type { SetDrop, SetJoin } from "../../../node/meta/api/leadership-api.ts";
import { replicaId, tableId } from "../../../node/meta/ids.ts";
import { type SetMark, withSetMark } from "../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment, Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { LeaderStream } from "../../../node/replication/streams/leader-stream.ts";
import type { ReplicaLog } from "../../../node/shard/replica/replica-log.ts";
import type { RespClient } from "../clients/resp-client.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { nodeIdOf } from "../topology-arbitrary.ts";
import { waitFor } from "../wait-for.ts";
import { LinkedNodes } from "./linked-nodes.ts";
import type { LiveNode } from "./live-node.ts";

const TABLE = tableId(1);
const SLOTS = [0, 1, 2, 3];

export interface SyncOptions {
  /** The marks of the replicas on the nodes 0, 1 and 2. By default, the first two are members, and node 2 holds nothing. */
  readonly marks?: readonly SetMark[];
  /** Overrides the settings of a synchronous `Together` table. */
  readonly table?: { readonly [Name in keyof TopologyTable]?: TopologyTable[Name] | undefined };
}

interface HeldAck {
  readonly node: number;
  readonly slot: number;
  readonly deliver: () => void;
}

/** The keys `b`, `c`, `d` and `a` are in the slots 0 to 3. */
export class SyncNodes {
  readonly clock = new VirtualClock();
  readonly nodes = new LinkedNodes({ clock: this.clock });
  /** The changes that node 0 has requested. A request that is repeated appears several times. */
  readonly drops: SetDrop[] = [];
  readonly joins: SetJoin[] = [];
  /** If set, the nodes have this topology on disk instead of the current one. */
  kept: Topology | undefined;
  readonly #pingers: RespClient[] = [];
  #isHeld: (node: number, slot: number) => boolean = () => false;
  #acks: HeldAck[] = [];

  /** Starts the nodes, and stops them when the test ends. Resolves when the leader has confirmed its whole log. */
  static async open({ marks = ["member", "member"], table }: SyncOptions = {}): Promise<SyncNodes> {
    const cluster = new SyncNodes();
    onTestFinished(() => cluster.#stop());
    await cluster.#start();
    cluster.mark(marks.map(() => "out"));
    const { peering } = cluster.leader;
    const inSyncCount = () => peering.followerLags().filter(({ isInSync }) => isInSync).length;
    await cluster.passUntil(() => inSyncCount() === SLOTS.length * (marks.length - 1));
    cluster.mark(marks, { synchrony: "on", ...table });
    await cluster.settle();
    await cluster.passUntil(() => cluster.isConfirmed);
    return cluster;
  }

  get leader(): LiveNode {
    return this.nodes.node(0);
  }

  /** Whether node 0 has no unconfirmed entries and no held replies. */
  get isConfirmed(): boolean {
    return this.leader.plane.replicas.leaderships.unsettled.size === 0;
  }

  /** The distinct reasons of the requested drops. */
  get dropReasons(): string[] {
    return [...new Set(this.drops.map((drop) => drop[4]))];
  }

  log(slot: number, node = 0): ReplicaLog {
    return present(this.nodes.node(node).plane.replicas.find(TABLE, slot), `a replica of slot ${slot}`);
  }

  client(node = 0): RespClient {
    return this.nodes.client(node);
  }

  /** Publishes a topology with changes to the slots' assignments and to the table. */
  change(changeOf: (slot: SlotAssignment, number: number) => Partial<SlotAssignment>, table?: SyncOptions["table"]) {
    const { topology } = this.nodes;
    const slots = (topology.value.assignments.get(TABLE) ?? []).map((slot, i) => ({ ...slot, ...changeOf(slot, i) }));
    const settings = { ...topology.value.tables.get(TABLE), ...table } as TopologyTable;
    topology.replace({ assignments: new Map([[TABLE, slots]]), tables: new Map([[TABLE, settings]]) });
  }

  /** Gives each slot one replica for each mark. The mark's index is the replica's node. */
  mark(marks: readonly SetMark[], table?: SyncOptions["table"]): void {
    this.change((slot, number) => ({ replicas: markedReplicas(slot, number, marks) }), table);
  }

  /** Holds back the acknowledgements that `isHeld` selects, and delivers all others. */
  holdAcks(isHeld: (node: number, slot: number) => boolean = () => true): void {
    this.#isHeld = isHeld;
    const all = this.#acks;
    this.#acks = all.filter(({ node, slot }) => isHeld(node, slot));
    for (const { node, slot, deliver } of all) if (!isHeld(node, slot)) deliver();
  }

  releaseAcks(): void {
    this.holdAcks(() => false);
  }

  /** Delivers only the oldest held acknowledgement. */
  releaseOneAck(): void {
    present(this.#acks.shift(), "a held acknowledgement").deliver();
  }

  /** Sends the commands, and resolves when node 0 has logged a write and all resulting messages have arrived. */
  async write(client: RespClient, commands: string): Promise<RespClient> {
    const before = this.leader.entryCount;
    client.send(commands);
    await waitFor(() => this.leader.entryCount > before, { what: "the write to be logged" });
    await this.settle();
    return client;
  }

  /** Gives the messages in flight time to arrive and be forwarded, by pinging each node three times. The clock stands still. */
  async settle(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      for (const pinger of this.#pingers) if (pinger.isOpen) await pinger.call("PING").catch(() => undefined);
    }
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 100) {
      await this.clock.advanceAsync(Math.min(100, ms - passedMs));
      await this.settle();
    }
  }

  /** Advances the clock in small steps until the condition holds. */
  async passUntil(isReached: () => boolean): Promise<void> {
    await waitFor(
      async () => {
        // Until the nodes have started, no pings keep the clock in step with the sockets.
        for (let left = this.#pingers.length > 0 ? 10 : 1; left > 0 && !isReached(); left--) await this.pass(20);
        return isReached();
      },
      { what: String(isReached) },
    );
  }

  /** Advances the clock until `work` has settled. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    await this.passUntil(() => isDone);
    return await work;
  }

  async #start(): Promise<void> {
    await this.finish(this.nodes.start());
    for (const [node, manager] of this.nodes.managers.entries()) {
      this.#pingers.push(this.client(node));
      Object.defineProperty(manager, "kept", { get: () => this.kept ?? this.nodes.topology.current() });
    }
    present(this.nodes.managers[0], "the leader's managers").changeSets = async ({ drops, joins }) => {
      this.drops.push(...drops);
      this.joins.push(...joins);
    };
    const { acknowledged } = LeaderStream.prototype;
    const hold = (stream: LeaderStream, deliver: () => void) => this.#hold(stream, deliver);
    vi.spyOn(LeaderStream.prototype, "acknowledged").mockImplementation(function (this: LeaderStream, ack) {
      return hold(this, () => acknowledged.call(this, ack)) || acknowledged.call(this, ack);
    });
  }

  /** Returns whether the stream's acknowledgement is held back. */
  #hold(stream: LeaderStream, deliver: () => void): boolean {
    const { leader } = this.leader.peering.replication;
    const isOpenIn = (slot: number) =>
      leader
        .followersOf({ table: TABLE, slot })
        ?.values()
        .some((follower) => follower.stream === stream) === true;
    const slot = SLOTS.findIndex(isOpenIn);
    const node = [0, 1, 2].findIndex((index) => nodeIdOf(index + 1) === stream.channel.peer);
    if (slot < 0 || !this.#isHeld(node, slot)) return false;
    this.#acks.push({ node, slot, deliver: () => isOpenIn(slot) && deliver() });
    return true;
  }

  async #stop(): Promise<void> {
    this.releaseAcks();
    for (const node of this.#pingers.keys()) this.nodes.node(node).files.releaseSyncs();
    await this.finish(this.nodes.stop());
    vi.restoreAllMocks();
    expect(this.nodes.complaints).toEqual([]);
  }
}

export function markedReplicas(slot: SlotAssignment, number: number, marks: readonly SetMark[]) {
  return marks.map((mark, index) =>
    withSetMark(slot.replicas[index] ?? { id: replicaId(100 + number), node: nodeIdOf(index + 1) }, mark),
  );
}
