/**
 * Turns the difference between two states into store transactions of bounded size. Pure.
 *
 * Invariants
 * 1. Each transaction's `state` is valid, and is exactly what the store holds after that transaction.
 * 2. Slot assignments are written after the nodes and tables that they refer to.
 *    Entries of `gaps` (epochs and table ids that were never issued) are removed last.
 * 3. A transaction that changes the topology gets a new epoch.
 * 4. Every transaction writes the epoch key, even if the epoch is unchanged, so that the key's revision always changes.
 */

import { isSameData } from "../../../node/base/plain-data.ts";
import { addGap, type Gaps } from "../../../node/meta/topology/gaps.ts";
import { type ClusterState, copyLimitsOf, withoutTable } from "../core/cluster-state.ts";
import type { MetadataKeys } from "./keys.ts";
import { type MetadataWrite, transactionBytes } from "./metadata-store.ts";
import { encodeRecord, encodeSettings, encodeTable } from "./records.ts";
import { deleteChanges, type StoredState, withAppended, writeAssignment } from "./stored-assignment.ts";

/** The most writes in one transaction. It leaves room below etcd's limit of 128 for the epoch key and for writes that callers add. */
const MAX_WRITES = 120;
/** The maximum size of one transaction. It stays below the store's limit of 1 MiB. */
const MAX_BYTES = 900 * 1024;

export interface Draft {
  /** The stored state after this transaction. */
  readonly state: StoredState;
  readonly writes: readonly MetadataWrite[];
}

/** A group of writes that must go into the same transaction, because only all of them together leave a valid state. */
interface Change {
  readonly writes: readonly MetadataWrite[];
  readonly isVisible: boolean;
  readonly apply: (state: StoredState) => StoredState;
}

/** Returns the transactions that turn `current` into `next`, in order. The list is empty if nothing changed. */
export function diffStates(current: StoredState, next: ClusterState, keys: MetadataKeys): Draft[] {
  const drafts: Draft[] = [];
  let state = current;
  let writes: MetadataWrite[] = [];
  let sizeBytes = 0;
  let isVisible = false;
  const flush = (): void => {
    if (writes.length === 0) return;
    if (isVisible) state = { ...state, epoch: state.epoch + 1 };
    writes.push(put(keys.epoch, encodeRecord("epoch", { epoch: state.epoch })));
    // etcd refuses duplicate keys in a transaction, so keep only the last write of each key.
    drafts.push({ state, writes: [...new Map(writes.map((write) => [write.key, write])).values()] });
    writes = [];
    sizeBytes = 0;
    isVisible = false;
  };
  for (const change of changesOf(current, next, keys)) {
    const changeBytes = transactionBytes({ compares: [], writes: change.writes });
    if (writes.length + change.writes.length > MAX_WRITES || sizeBytes + changeBytes > MAX_BYTES) flush();
    writes.push(...change.writes);
    sizeBytes += changeBytes;
    isVisible ||= change.isVisible;
    state = change.apply(state);
  }
  flush();
  return drafts;
}

function* changesOf(current: StoredState, next: ClusterState, keys: MetadataKeys): Generator<Change> {
  if (next.counters !== current.counters) {
    yield {
      writes: [put(keys.counters, encodeRecord("counters", next.counters))],
      isVisible: false,
      apply: (state) => ({ ...state, counters: next.counters }),
    };
  }
  const openGaps = next.gaps === current.gaps ? next.gaps : gapsMeanwhile(current, next);
  if (openGaps !== current.gaps) {
    // Store `gaps`, the skipped epochs and table ids. If epochs were skipped, this transaction gets the first one after them.
    yield {
      writes: [put(keys.gaps, encodeRecord("gaps", openGaps))],
      isVisible: true,
      apply: (state) => ({ ...state, gaps: openGaps, epoch: Math.max(state.epoch, next.epoch - 1) }),
    };
  }
  if (next.settings !== current.settings) {
    yield {
      writes: [put(keys.settings, encodeSettings(next.settings))],
      isVisible:
        visibleSettings(next) !== visibleSettings(current) ||
        !isSameData(next.settings.desired?.spec.external, current.settings.desired?.spec.external),
      apply: (state) => ({ ...state, settings: next.settings }),
    };
  }
  yield* nodeChanges(current, next, keys);
  yield* tableChanges(current, next, keys);
  if (next.backups !== current.backups) yield* backupChanges(current, next, keys);
  for (const [id, slots] of next.assignments) {
    if (current.assignments.get(id) === slots) continue;
    const { writes, appended } = writeAssignment(current, { id, slots }, keys);
    yield {
      writes,
      isVisible: true,
      apply: (state) =>
        withAppended({ ...state, assignments: new Map(state.assignments).set(id, slots) }, id, appended),
    };
  }
  if (!isSameData(openGaps, next.gaps)) {
    yield {
      writes: [put(keys.gaps, encodeRecord("gaps", next.gaps))],
      isVisible: true,
      apply: (state) => ({ ...state, gaps: next.gaps }),
    };
  }
}

/**
 * Returns the interim value of `gaps`, for a change that takes several transactions to write.
 * `gaps` lists the epochs and table ids that this metadata never issued. The interim value may add gaps, but never removes any.
 * This matters while tables are recovered from a node's topology. If a gap were removed early, that node could accept the
 * half-written topology, and delete the tables that it still lacks.
 */
function gapsMeanwhile({ gaps, epoch, counters }: ClusterState, next: ClusterState): Gaps {
  const epochs = addGap(gaps.epochs, epoch + 1, next.epoch - 1);
  const tables = addGap(gaps.tables, counters.nextTableId, next.counters.nextTableId - 1);
  return epochs === gaps.epochs && tables === gaps.tables ? gaps : { epochs, tables };
}

function* nodeChanges(current: StoredState, next: ClusterState, keys: MetadataKeys): Generator<Change> {
  for (const [id, record] of next.nodes) {
    const before = current.nodes.get(id);
    if (before === record) continue;
    yield {
      writes: [put(keys.node(id), encodeRecord("node", record))],
      isVisible: before?.node !== record.node,
      apply: (state) => ({ ...state, nodes: new Map(state.nodes).set(id, record) }),
    };
  }
}

function* tableChanges(current: StoredState, next: ClusterState, keys: MetadataKeys): Generator<Change> {
  for (const [id, record] of next.tables) {
    const before = current.tables.get(id);
    if (before === record) continue;
    yield {
      writes: [put(keys.table(id), encodeTable(record))],
      isVisible: before?.table !== record.table,
      apply: (state) => ({ ...state, tables: new Map(state.tables).set(id, record) }),
    };
  }
  for (const id of current.tables.keys()) {
    if (next.tables.has(id)) continue;
    yield {
      writes: [
        { kind: "delete", key: keys.table(id) },
        { kind: "delete", key: keys.assignment(id) },
        ...deleteChanges(current, id, keys),
      ],
      isVisible: true,
      apply: (state) => withAppended(withoutTable(state, id), id, undefined),
    };
  }
}

/**
 * Yields the writes for changed backup requests.
 * Deletions come first, so that no intermediate state exceeds the limit on requests.
 */
function* backupChanges(current: StoredState, next: ClusterState, keys: MetadataKeys): Generator<Change> {
  for (const id of current.backups?.keys() ?? []) {
    if (next.backups?.has(id)) continue;
    yield {
      writes: [{ kind: "delete", key: keys.backup(id) }],
      isVisible: false,
      apply: ({ backups: before, ...state }) => {
        const backups = new Map(before);
        backups.delete(id);
        return backups.size === 0 ? state : { ...state, backups };
      },
    };
  }
  for (const [id, record] of next.backups ?? []) {
    if (current.backups?.get(id) === record) continue;
    yield {
      writes: [put(keys.backup(id), encodeRecord("backup", record))],
      isVisible: false,
      apply: (state) => ({ ...state, backups: new Map(state.backups).set(id, record) }),
    };
  }
}

function visibleSettings({ settings }: ClusterState): string {
  const { adminPasswordHashes = [], nodeConfig = {} } = settings.desired?.spec ?? {};
  const config = Object.entries(nodeConfig).toSorted(([a], [b]) => (a < b ? -1 : 1));
  return JSON.stringify([settings.featureLevel, adminPasswordHashes, config, settings.leases, copyLimitsOf(settings)]);
}

function put(key: string, value: Buffer): MetadataWrite {
  return { kind: "put", key, value };
}
