/** Tracks the free disk space of the nodes while one planning pass adds missing replicas. Pure. */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";

/** The sizes of a table's slots, indexed by slot number. */
export interface SlotSizes {
  /** Each slot's uncompressed size. */
  readonly bytes: Float64Array;
  /** The expected disk usage of one replica of each slot. Defaults to `bytes`. */
  readonly diskBytes?: Float64Array;
}

/** The disk space needed by `count` slots, starting at slot `first`. */
export function diskBytesOf(sizes: SlotSizes | undefined, first: number, count = 1): number {
  const bytes = sizes?.diskBytes ?? sizes?.bytes;
  let sum = 0;
  for (let slot = first; slot < first + count; slot++) sum += bytes?.[slot] ?? 0;
  return sum;
}

export interface DiskView {
  /** How many more bytes may be copied to the node, after the copies in flight. Infinity if unknown. */
  roomOf(node: NodeId): number;
  loadsOf(table: TableId): SlotSizes | undefined;
}

export class RoomLedger {
  readonly #view: DiskView;
  readonly #left = new Map<NodeId, number>();

  constructor(view: DiskView) {
    this.#view = view;
  }

  /**
   * Returns functions that check and reserve disk space for one table's new replicas.
   * For a `Together` table, a node must have space for all the slots that it does not hold yet.
   */
  forTable(table: TableId, together: readonly SlotAssignment[] | undefined): TableRoom {
    const bytesOf = (slot: number) => diskBytesOf(this.#view.loadsOf(table), slot);
    const verdicts = new Map<NodeId, boolean>();
    return {
      fits: (slot, node) => {
        if (together === undefined) return bytesOf(slot) < this.#leftOf(node);
        const add = (sum: number, { replicas }: SlotAssignment, index: number) =>
          replicas.some((replica) => replica.node === node) ? sum : sum + bytesOf(index);
        if (!verdicts.has(node)) verdicts.set(node, together.reduce(add, 0) < this.#leftOf(node));
        return verdicts.get(node) === true;
      },
      take: (slot, node) => this.#left.set(node, this.#leftOf(node) - bytesOf(slot)),
    };
  }

  #leftOf(node: NodeId): number {
    return this.#left.get(node) ?? this.#view.roomOf(node);
  }
}

export interface TableRoom {
  fits(slot: number, node: NodeId): boolean;
  take(slot: number, node: NodeId): void;
}
