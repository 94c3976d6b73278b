/**
 * A `Harness` with three nodes and four slots, in which a test moves leadership one step at a time. All replicas of a slot share
 * the same data, as if each had the whole log. The test sets how far the followers have acknowledged.
 * With `minInSyncReplicas`, replies wait for that. sync-nodes.ts has the real confirmation, with its timeouts and refusals.
 */

import { Argv } from "../../../node/base/argv.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import { render } from "../../../node/calls/replies/replies.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { tableId } from "../../../node/meta/ids.ts";
import type { LeaseRules } from "../../../node/meta/lease-rules.ts";
import type { FollowerProgressSource } from "../../../node/replication/streams/follower-waits.ts";
import { waitForFollowers } from "../../../node/replication/streams/follower-waits.ts";
import type { Executors } from "../../../node/shard/executor.ts";
import type { Leadership, SettleHeld } from "../../../node/shard/replica/leaderships.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { testMemory } from "../limits/test-memory.ts";
import type { HarnessLinkOptions } from "./harness-links.ts";
import { MapExecutors } from "./map-executors.ts";
import type { HarnessNode } from "./server-harness.ts";
import { Harness } from "./server-harness.ts";

const TABLE = tableId(1);
/** One key in each of the slots 0 to 3. Initially, the nodes 0, 1, 2 and 0 lead these slots. */
export const SLOT_KEYS = ["b", "c", "d", "a"] as const;

/** Confirms a slot's entries once they are acknowledged, and no sooner than one event-loop iteration after their turn. */
class ScriptedLeadership implements Leadership {
  readonly table = TABLE;
  readonly isOpen = true;
  readonly #lastIndex: () => number;
  readonly #acknowledged: () => number;
  readonly #held: { readonly index: number; readonly settle: SettleHeld }[] = [];
  #syncedIndex = 0;

  constructor(lastIndex: () => number, acknowledged: () => number) {
    this.#lastIndex = lastIndex;
    this.#acknowledged = acknowledged;
  }

  mayServe(): boolean {
    return false;
  }

  noteEntry(): void {}

  isSettled(): boolean {
    return this.#held.length === 0 && this.#isConfirmed(this.#lastIndex());
  }

  hold(settle: SettleHeld): void {
    const index = this.#lastIndex();
    this.#held.push({ index, settle });
    void nextTurn().then(() => {
      this.#syncedIndex = index;
      this.advance();
    });
  }

  advance(): void {
    while (this.#held[0] !== undefined && this.#isConfirmed(this.#held[0].index)) this.#held.shift()?.settle("kept");
  }

  #isConfirmed(index: number): boolean {
    return index <= Math.min(this.#syncedIndex, this.#acknowledged());
  }
}

export class MovingSlots {
  /** A virtual clock, so no timer fires unless the test advances it. */
  readonly clock = new VirtualClock();
  readonly harness: Harness;
  readonly #data = new MapExecutors();
  readonly #servedBy: (number | undefined)[] = [0, 1, 2, 0];
  readonly #fenced = new Set<number>();
  /** The nodes that have executed a command in their current turn (event-loop iteration). */
  readonly #executing = new Set<number>();
  readonly #idleReplicas: { becomeReady(): void }[] = [];
  readonly #listeners = new Set<() => void>();
  #leaderships: readonly ScriptedLeadership[] = [];
  #acknowledged = Number.POSITIVE_INFINITY;
  #leases: LeaseRules = { granters: [], sinceEpoch: 1, bars: {}, detectionMs: 2000 };
  #afterExecution: (() => void) | undefined;

  constructor(links: HarnessLinkOptions = {}) {
    const { clock } = this;
    this.harness = new Harness({
      clock,
      links,
      nodeCount: 3,
      tables: [{ name: "default", slots: 4 }],
      waitFollowers: (node) => (question) => {
        const targets = [...(question.slots ?? [])].map((slot) => ({ table: TABLE, slot, index: this.indexOf(slot) }));
        return waitForFollowers(targets, question, { source: this.#followersOf(node), clock });
      },
    });
  }

  async start(minInSyncReplicas = 0): Promise<this> {
    const { nodes, topology } = await this.harness.start();
    if (minInSyncReplicas > 0) this.#confirmWrites();
    for (const [node, { executors }] of nodes.entries()) {
      const replicas = SLOT_KEYS.map((_, slot) => this.#replica(node, slot));
      this.#idleReplicas.push(executors.add(tableId(2), 0));
      executors.find = (_table, slot) => replicas[slot];
      executors.endTurn = () => {
        if (this.#executing.delete(node) && node === 0) this.#afterExecution?.();
        return this.#data.endTurn();
      };
    }
    const tables = new Map([...topology.value.tables].map(([id, table]) => [id, { ...table, minInSyncReplicas }]));
    topology.replace({ leases: this.#leases, tables });
    return this;
  }

  /** Stops the nodes. Also advances the clock, because a stopping node waits for its connections to drain. */
  async stop(): Promise<void> {
    const stopped = this.harness.stop();
    await this.clock.advanceAsync(2000);
    await stopped;
  }

  node(index: number): HarnessNode {
    return this.harness.node(index);
  }

  /** The number of listeners that are waiting for followers to acknowledge writes. */
  get listenerCount(): number {
    return this.#listeners.size;
  }

  /** Simulates a restart of the slot's leader, which then leads in a higher term than the topology shows. */
  raiseTerm(slot: number): void {
    this.#data.add(TABLE, slot).log.leadTerm++;
  }

  /** Runs a command directly on the slot's data, whether or not any node serves the slot. */
  executeInData(slot: number, name: string, ...words: string[]): void {
    const command = commandNamed(name.toLowerCase());
    render(testMemory, 2, (reply) =>
      this.#data.add(TABLE, slot).execute({ command, argv: Argv.of(name, ...words) }, reply),
    );
  }

  indexOf(slot: number): number {
    return this.#data.find(TABLE, slot)?.state.index ?? 0;
  }

  /** Sets the log index up to which each slot's only follower has acknowledged. -1 simulates a follower that is down. */
  acknowledge(index: number): void {
    this.#acknowledged = index;
    for (const leadership of this.#leaderships) leadership.advance();
    for (const listener of [...this.#listeners]) listener();
  }

  /** Stops the slot's leader from serving. Resolves after the current turn, so that the slot's last write has been logged. */
  async fence(slot: number): Promise<void> {
    this.#fenced.add(slot);
    await nextTurn();
  }

  /** Makes `node` serve the slot, and lifts any fence. With undefined, no node serves it. */
  serve(slot: number, node: number | undefined): void {
    this.#servedBy[slot] = node;
    this.#fenced.delete(slot);
    // A node retries its waiting calls whenever one of its replicas becomes ready. Trigger that event with an idle replica.
    if (node !== undefined) this.#idleReplicas[node]?.becomeReady();
    this.acknowledge(this.#acknowledged);
  }

  /**
   * Makes the slot's leader step down, and publishes a topology in which node `to` leads. That node does not serve until `serve`.
   */
  assign(slot: number, to: number): void {
    const { topology } = this.harness;
    const node = this.node(to).id;
    this.serve(slot, undefined);
    this.#data.add(TABLE, slot).log.leadTerm++;
    const slots = (topology.value.assignments.get(TABLE) ?? []).map((old, i) =>
      i === slot ? { ...old, term: old.term + 1, replicas: old.replicas.map((one) => ({ ...one, node })) } : old,
    );
    topology.replace({ assignments: new Map([[TABLE, slots]]) });
  }

  /**
   * Moves the slot's leadership to node `to`.
   * This acts as a hand-over, or as a failover if `bar` has revoked the old leader's lease.
   */
  move(slot: number, to: number): void {
    this.assign(slot, to);
    this.serve(slot, to);
  }

  bar(node: number, isLifted = false): void {
    const { topology } = this.harness;
    this.#leases = { ...this.#leases, bars: { [this.node(node).id]: { epoch: topology.value.epoch + 1, isLifted } } };
    topology.replace({ leases: this.#leases });
  }

  /** Makes the lease of node 0 expire at the end of the next turn in which it executes a command. Resolves at that point. */
  lapse(): Promise<void> {
    return new Promise((resolve) => {
      this.#afterExecution = () => {
        this.#afterExecution = undefined;
        this.node(0).executors.lease.set(Number.NEGATIVE_INFINITY);
        resolve();
      };
    });
  }

  regain(): void {
    this.#afterExecution = undefined;
    this.node(0).executors.lease.set(Number.POSITIVE_INFINITY);
  }

  /** Gives the messages in flight between the nodes time to arrive and be forwarded, by pinging each node twice. */
  async settle(): Promise<void> {
    for (const node of [0, 1, 2, 0, 1, 2]) {
      const client = await this.harness.client(node);
      await client.send("PING\r\n").expect("+PONG\r\n");
      client.socket.destroy();
    }
  }

  #confirmWrites(): void {
    const acknowledged = () => this.#acknowledged;
    this.#leaderships = SLOT_KEYS.map((_, slot) => new ScriptedLeadership(() => this.indexOf(slot), acknowledged));
    const leaderships: Executors["leaderships"] = {
      replicaCount: 0,
      hasSyncSlots: true,
      // The count never grows, so reads of single keys do not wait.
      exposureCount: 0,
      unsettled: new Set(this.#leaderships),
      isSynchronous: () => true,
    };
    for (const { executors } of this.harness.nodes) Object.assign(executors, { leaderships });
  }

  #replica(node: number, slot: number) {
    const isServing = () =>
      this.#servedBy[slot] === node && !this.#fenced.has(slot) && this.node(node).executors.lease.isHeld;
    return new Proxy(this.#data.add(TABLE, slot), {
      get: (shared, name) => {
        if (name === "isServing") return isServing();
        if (name === "leadership") return this.#leaderships[slot];
        if (name === "execute" && !isServing()) return () => "refused";
        if (String(name).startsWith("execute")) this.#executing.add(node);
        const value: unknown = Reflect.get(shared, name);
        return typeof value === "function" ? value.bind(shared) : value;
      },
    });
  }

  #followersOf(node: number): FollowerProgressSource {
    return {
      countFollowersAt: ({ slot, index }) =>
        this.#servedBy[slot] === node ? Number(index <= this.#acknowledged) : undefined,
      onProgress: (changed) => {
        this.#listeners.add(changed);
        return () => this.#listeners.delete(changed);
      },
    };
  }
}
