/** Estimates each node's compression ratio: the size of its data on disk, divided by the uncompressed size. In memory only. */

import type { NodeId } from "../../../node/meta/ids.ts";

/** The maximum age of the disk usage in a node's heartbeat. A node measures its files every 30 s. */
const MEASURED_WITHIN_MS = 40_000;
/** A safety factor on the size on disk. Slots compress differently, and a new copy is not compacted yet. */
const MARGIN = 1.2;

interface Held {
  readonly sinceMs: number;
  /**
   * The smallest uncompressed data size that the node has had since `sinceMs`. `leastBefore` is the same for the period before.
   * Any data above these minimums may be too new to be included in the node's reported file size.
   */
  readonly least: number;
  readonly leastBefore: number;
}

export class DiskShares {
  #held = new Map<NodeId, Held>();
  #shares = new Map<NodeId, number>();

  /**
   * Updates each node's compression ratio: the size of its files relative to the uncompressed size of its data.
   * The reported file size can be out of date. Recently added data therefore counts at its full size, so that the disk use of a
   * bulk load is never underestimated.
   * @param nodes for each node, the uncompressed bytes of its replicas, and the size of its files (0 if unknown).
   */
  note(nodes: Iterable<readonly [NodeId, bytes: number, diskBytes: number]>, nowMs: number): void {
    const before = this.#held;
    this.#held = new Map();
    this.#shares = new Map();
    for (const [node, bytes, diskBytes] of nodes) {
      const last = before.get(node) ?? { sinceMs: nowMs, least: bytes, leastBefore: 0 };
      const held =
        nowMs - last.sinceMs < MEASURED_WITHIN_MS
          ? { ...last, least: Math.min(last.least, bytes) }
          : { sinceMs: nowMs, least: bytes, leastBefore: last.least };
      this.#held.set(node, held);
      if (bytes === 0 || diskBytes === 0) continue;
      const unmeasuredBytes = bytes - Math.min(held.least, held.leastBefore);
      this.#shares.set(node, Math.min(1, (MARGIN * diskBytes + unmeasuredBytes) / bytes));
    }
  }

  /** The node's compression ratio, above 0 and at most 1. Returns 1 if it is unknown. */
  of(node: NodeId): number {
    return this.#shares.get(node) ?? 1;
  }
}
