/** The room that is left on the nodes' disks while one plan adds missing replicas. Pure. */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";

/** By slot number. */
export interface SlotSizes {
  /** Uncompressed. */
  readonly bytes: Float64Array;
  /** What a replica is expected to take on a disk. Absent: `bytes`. */
  readonly diskBytes?: Float64Array;
}

/** What `count` slots from `first` on need on a disk. */
export function diskBytesOf(sizes: SlotSizes | undefined, first: number, count = 1): number {
  const bytes = sizes?.diskBytes ?? sizes?.bytes;
  let sum = 0;
  for (let slot = first; slot < first + count; slot++) sum += bytes?.[slot] ?? 0;
  return sum;
}

export interface DiskView {
  /** What may still be copied to the node, beside the copies that are on their way; Infinity where that is not known. */
  roomOf(node: NodeId): number;
  loadsOf(table: TableId): SlotSizes | undefined;
}

export class RoomLedger {
  readonly #view: DiskView;
  readonly #left = new Map<NodeId, number>();

  constructor(view: DiskView) {
    this.#view = view;
  }

  /** A table whose slots lead together fits a node only with all the slots that the node lacks. */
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
