/** A `TopologySource` that a test controls, replacing the managers. */

import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { TopologySource } from "../../../node/meta/topology/source.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { CLUSTER } from "../topology-arbitrary.ts";

/** Returns a topology with the given fields. By default, it has no nodes or tables, and the highest feature level. */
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
  /** For each node that `lag` has held back, the old topology that it still sees. */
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

  /** Publishes the current topology with `change` applied, as the next epoch. */
  replace(change: Partial<Topology>): void {
    this.publish({ ...this.value, ...change, epoch: this.value.epoch + 1 });
  }

  /** Returns the `TopologySource` for one node. Unlike the shared source, it respects `lag`. */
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

  /** Keeps the node on the current topology until `catchUp` is called. */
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
