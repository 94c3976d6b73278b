/** A topology that a test writes in place of the managers. */

import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { TopologySource } from "../../../node/meta/topology/source.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { CLUSTER } from "../topology-arbitrary.ts";

/** By default it is empty, and at the highest feature level. */
export function topologyWith(parts: Partial<Topology>): Topology {
  return {
    clusterId: CLUSTER,
    epoch: 1,
    nodes: new Map(),
    tables: new Map(),
    assignments: new Map(),
    adminPasswordHashes: [],
    nodeConfig: {},
    featureLevel: MAX_FEATURE_LEVEL,
    managers: [],
    ...parts,
  };
}

export class ScriptedTopology implements TopologySource {
  isConfirmed = true;
  /** The current topology. Assigning it does not notify the listeners, unlike `publish`. */
  value: Topology;
  readonly #listeners = new Set<() => void>();
  /** What the nodes that lag still go by. */
  readonly #stale = new Map<number, Topology>();

  /** Without `value`, the nodes know no topology until the first `replace`. */
  constructor(value = topologyWith({ epoch: 0 })) {
    this.value = value;
  }

  current(): Topology | undefined {
    return this.value.epoch > 0 ? this.value : undefined;
  }

  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  publish(value: Topology): void {
    this.value = value;
    this.#notify();
  }

  /** Publishes the next epoch. */
  replace(change: Partial<Topology>): void {
    this.publish({ ...this.value, ...change, epoch: this.value.epoch + 1 });
  }

  /** The topology as one node sees it. */
  sourceOf(node: number): TopologySource {
    const current = () => this.#stale.get(node) ?? this.current();
    const onChange = (changed: () => void) => {
      let reported = current();
      return this.onChange(() => {
        if (reported === current()) return;
        reported = current();
        changed();
      });
    };
    return { isConfirmed: true, current, onChange };
  }

  /** The node sees no new epoch until `catchUp`. */
  lag(node: number): void {
    if (!this.#stale.has(node)) this.#stale.set(node, this.value);
  }

  catchUp(node: number): void {
    this.#stale.delete(node);
    this.#notify();
  }

  #notify(): void {
    for (const changed of [...this.#listeners]) changed();
  }
}
