/**
 * Stores a table's slot assignment as a full value and a list of appended changes
 * (docs/formats/metadata.md, "Appended changes"). Pure.
 * Invariant: changes are numbered from 0 without a gap.
 * The transaction that replaces or deletes the full value also deletes its changes.
 */

import type { TableId } from "../../../node/meta/ids.ts";
import {
  applyAssignmentChange,
  decodeAssignment,
  encodeAssignment,
  encodeAssignmentChange,
} from "../../../node/meta/topology/assignment-codec.ts";
import { isSameSlot } from "../../../node/meta/topology/delta.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { MetadataKeys } from "./keys.ts";
import type { MetadataEntry, MetadataWrite } from "./metadata-store.ts";

/**
 * The most deltas that are stored on top of a table's full slot assignment. After that, the assignment is rewritten.
 * The rewrite deletes all deltas, which must fit into one transaction.
 */
const MAX_CHANGES = 100;
/**
 * From this many slots on, a change to a table's slot assignment is stored as a delta, instead of rewriting the assignment.
 * A smaller table's assignment takes about a kilobyte, so it is always written in full.
 */
const LEAST_SLOTS = 256;

/** The number of changes appended to an assignment, and the total number of slots in those changes. */
export interface Appended {
  readonly changeCount: number;
  readonly slotCount: number;
}

export interface StoredState extends ClusterState {
  /**
   * For each table, how many deltas are stored on top of its full slot assignment.
   * Tables without deltas have no entry, and the map is absent if it would be empty.
   */
  readonly appended?: ReadonlyMap<TableId, Appended> | undefined;
}

/**
 * Reads a table's slot assignment with its appended changes. Returns undefined if the table is not placed.
 * @throws OperatingError `BadAssignment` that names the key.
 */
export function readAssignment(
  entries: ReadonlyMap<string, MetadataEntry>,
  id: TableId,
  keys: MetadataKeys,
): { readonly slots: readonly SlotAssignment[]; readonly appended: Appended } | undefined {
  const whole = entries.get(keys.assignment(id));
  if (whole === undefined) return undefined;
  const slots = [...decodeAssignment(whole.value, whole.key)];
  for (let changeCount = 0, slotCount = 0; ; changeCount++) {
    const change = entries.get(keys.assignmentChange(id, changeCount));
    if (change === undefined) return { slots, appended: { changeCount, slotCount } };
    slotCount += applyAssignmentChange(slots, change.value, change.key);
  }
}

/**
 * Writes a table's slot assignment, normally by appending only the changed slots.
 * It rewrites the full assignment if there would be too many appended changes, or if they would be as large as the assignment.
 */
export function writeAssignment(
  current: StoredState,
  { id, slots }: { readonly id: TableId; readonly slots: readonly SlotAssignment[] },
  keys: MetadataKeys,
): { readonly writes: readonly MetadataWrite[]; readonly appended?: Appended } {
  const before = current.assignments.get(id);
  const { changeCount = 0, slotCount = 0 } = current.appended?.get(id) ?? {};
  if (slots.length >= LEAST_SLOTS && before?.length === slots.length && changeCount < MAX_CHANGES) {
    const changed: number[] = [];
    for (const [number, slot] of slots.entries()) if (!isSameSlot(before[number], slot)) changed.push(number);
    if (slotCount + changed.length < slots.length) {
      const key = keys.assignmentChange(id, changeCount);
      return {
        writes: [{ kind: "put", key, value: encodeAssignmentChange(slots, changed) }],
        appended: { changeCount: changeCount + 1, slotCount: slotCount + changed.length },
      };
    }
  }
  const value = encodeAssignment(slots);
  return { writes: [{ kind: "put", key: keys.assignment(id), value }, ...deleteChanges(current, id, keys)] };
}

export function deleteChanges(current: StoredState, id: TableId, keys: MetadataKeys): MetadataWrite[] {
  const length = current.appended?.get(id)?.changeCount ?? 0;
  return Array.from({ length }, (_, index) => ({ kind: "delete", key: keys.assignmentChange(id, index) }));
}

export function withAppended(state: StoredState, id: TableId, appended: Appended | undefined): StoredState {
  if (state.appended?.get(id) === appended) return state;
  const all = new Map(state.appended);
  if (appended === undefined) all.delete(id);
  else all.set(id, appended);
  return { ...state, appended: all.size > 0 ? all : undefined };
}
