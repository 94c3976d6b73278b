/**
 * Runs the manager's two leader balancers, by slot count and by load, on a model cluster with one table.
 * The nodes report a load that the test chooses, and hand-overs succeed immediately.
 */

import { REPLICA_IN_SYNC } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ThreadReport } from "../../../node/meta/reports/thread-report.ts";
import type { ClusterState } from "../../../operator/manager/core/cluster-state.ts";
import { changeSlots, findSlots, leaderNodeOf } from "../../../operator/manager/core/slot-changes.ts";
import { spreadLeaders } from "../../../operator/manager/failover/core/leader-spread.ts";
import { READING_MS } from "../../../operator/manager/leader-load/core/load-history.ts";
import { LoadSpread, type LoadView } from "../../../operator/manager/leader-load/core/load-spread.ts";
import { placedCluster } from "./planned-clusters.ts";

export interface ModelSize {
  readonly nodeCount: number;
  readonly slotCount: number;
  readonly replicas: number;
}

export class LoadedCluster {
  readonly handOvers: { readonly slot: number; readonly atMs: number; readonly isByLoad: boolean }[] = [];
  /** How often the load-based balancer (`LoadSpread`) has looked up a replica's position. */
  positionLookUps = 0;
  /** Returns the percentage of a node's command thread that is used by work other than leading slots. */
  otherPercentOf = (_node: number): number => 0;
  readonly #loadOf: (slot: number, nowMs: number) => number;
  readonly #nodes: readonly NodeId[];
  #state: ClusterState;
  #spread = new LoadSpread();
  #nowMs = 0;
  #electedMs = 0;

  /**
   * Initially, node `slot % nodeCount` leads each slot, and the nodes after it are the followers.
   * @param loadOf returns the percentage of its leader's command thread that a slot uses at a given time.
   */
  constructor({ nodeCount, slotCount, replicas }: ModelSize, loadOf: (slot: number, nowMs: number) => number) {
    const placed = placedCluster(new Array(nodeCount).fill(""), [{ slots: slotCount, replicas }]);
    const nodes = [...placed.nodes.keys()];
    const all = findSlots(placed, () => true);
    this.#state = changeSlots(placed, all, ({ index, slot }) => ({
      ...slot,
      leader: 0,
      replicas: slot.replicas.map(({ id }, i) => ({ id, node: nodes[(index + i) % nodeCount] as NodeId })),
    }));
    this.#nodes = nodes;
    this.#loadOf = loadOf;
  }

  /** The highest load that any node has from the slots that it leads, in percent of its command thread. */
  get peakPercent(): number {
    return Math.max(...[...this.#report().values()].map(({ led }) => led?.percent ?? 0));
  }

  slotsLedBy(node: number): number[] {
    return findSlots(this.#state, (slot) => leaderNodeOf(slot) === this.#nodes[node]).map(({ index }) => index);
  }

  /** Simulates the election of a new manager, which has the stored cluster state but no load history. */
  elect(): this {
    this.#spread = new LoadSpread();
    this.#electedMs = this.#nowMs;
    return this;
  }

  run(durationMs: number): this {
    for (let ms = 0; ms < durationMs; ms += READING_MS) {
      this.#nowMs += READING_MS;
      const view = this.#view();
      const positionOf: LoadView["positionOf"] = (replica) => {
        this.positionLookUps++;
        return view.positionOf(replica);
      };
      const loaded = this.#spread.plan(this.#state, { ...view, positionOf });
      const byLoad = new Set(findSlots(loaded, ({ successor }) => successor !== undefined).map(({ index }) => index));
      const next = spreadLeaders(loaded, { isLeftAlone: () => false, guard: this.#spread.guardOf(loaded) }, view);
      const marked = findSlots(next, ({ successor }) => successor !== undefined);
      for (const { index } of marked)
        this.handOvers.push({ slot: index, atMs: this.#nowMs, isByLoad: byLoad.has(index) });
      this.#state = changeSlots(next, marked, ({ slot: { successor, ...slot } }) => ({
        ...slot,
        leader: slot.replicas.findIndex(({ id }) => id === successor),
      }));
    }
    return this;
  }

  #report(): Map<NodeId | undefined, ThreadReport> {
    const byNode = Map.groupBy(
      findSlots(this.#state, () => true),
      ({ slot }) => leaderNodeOf(slot),
    );
    return new Map(
      this.#nodes.map((node, number) => {
        const slots = (byNode.get(node) ?? [])
          .map(({ table, index }): [typeof table, number, number] => [table, index, this.#loadOf(index, this.#nowMs)])
          .filter(([, , percent]) => percent > 0);
        const percent = slots.reduce((sum, [, , one]) => sum + one, 0);
        return [node, { busyPercent: percent + this.otherPercentOf(number), led: { percent, slots } }];
      }),
    );
  }

  #view(): LoadView {
    const nowMs = this.#nowMs;
    const threads = this.#report();
    const report = { lastHeardMs: nowMs, readySinceMs: this.#electedMs, peers: [], keptEpoch: 0, promises: new Map() };
    const position = { term: 1, index: 1, state: REPLICA_IN_SYNC };
    return {
      nowMs,
      wallMs: nowMs,
      isAlive: () => true,
      isAbsent: () => false,
      isLeftAlone: () => false,
      grantedUntilMs: () => 0,
      reportOf: () => report,
      positionOf: () => position,
      threadOf: (node) => threads.get(node),
    };
  }
}
