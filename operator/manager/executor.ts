/**
 * Turns decisions into store transactions. The executor caches the stored state.
 * `mutate` runs a pure function on that state and commits the difference.
 * Invariants
 * 1. Mutations run one at a time.
 * 2. Every transaction compares the fencing token and the epoch key's revision, and writes the epoch key.
 *    So neither a deposed manager nor an earlier session of the current leader can write.
 * 3. Each change that is visible to nodes gets a new epoch.
 * 4. A change that is too large for one transaction is split into several, each of which leaves a valid state.
 * 5. Before a session's first change, a separate commit raises the epoch and the id counters above all values issued earlier.
 * 6. After an error with an unknown outcome, the state is read again before the next mutation.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { SerialQueue } from "../../node/base/serial-queue.ts";
import type { ClusterId } from "../../node/meta/ids.ts";
import { type ClusterState, emptyState } from "./core/cluster-state.ts";
import type { MetadataKeys } from "./store/keys.ts";
import type { MetadataCompare, MetadataStore } from "./store/metadata-store.ts";
import { decodeState, encodeRecord, encodeSettings } from "./store/records.ts";
import { type Draft, diffStates } from "./store/state-diff.ts";
import type { StoredState } from "./store/stored-assignment.ts";

export interface ExecutorOptions {
  readonly store: MetadataStore;
  readonly keys: MetadataKeys;
  /** The fencing token: the revision at which the leader key was created. */
  readonly token: number;
  /**
   * Raises the epoch and the id counters above all values used before (recovery/core/numbers.ts).
   * The executor calls it once, and commits its result just before this leader's first change.
   */
  readonly begin?: (state: ClusterState) => ClusterState;
  /**
   * Returns the part of a change that is safe to commit (consensus/core/voter-gate.ts).
   * If `guard` is absent, the whole change is committed.
   */
  readonly guard?: (committed: ClusterState, next: ClusterState) => ClusterState;
  /** Called with each state that was committed or read. */
  readonly onState: (state: ClusterState) => void;
}

type Change = (state: ClusterState) => ClusterState;

interface UrgentChanges extends PromiseWithResolvers<ClusterState> {
  readonly changes: Change[];
}

export class Executor {
  readonly #options: ExecutorOptions;
  #state: StoredState | undefined;
  #epochRevision = 0;
  #isStale = false;
  #hasBegun = false;
  #isClosed = false;
  readonly #queue = new SerialQueue();
  #urgent: UrgentChanges | undefined;

  constructor(options: ExecutorOptions) {
    this.#options = options;
  }

  /** The state as it was last committed or read; undefined before `load`. */
  get state(): ClusterState | undefined {
    return this.#state;
  }

  /** Refuses all further mutations. A transaction that is already in flight may still commit. */
  close(): void {
    this.#isClosed = true;
  }

  /**
   * Reads all metadata, first creating the cluster if the store has none.
   * @param make used only to create the cluster: its id, its creation time, and whether to rebuild its metadata from the nodes.
   */
  load(make: {
    readonly clusterId: ClusterId;
    readonly nowMs: number;
    readonly isRebuilding?: true | undefined;
  }): Promise<ClusterState> {
    return this.#enqueue(async () => {
      const { store, keys } = this.#options;
      if ((await store.get(keys.cluster)) === undefined) {
        const state = emptyState(make.clusterId);
        const isMade = await store.commit({
          compares: [this.#tokenCompare(), { key: keys.cluster, createdRevision: 0 }],
          writes: [
            {
              kind: "put",
              key: keys.cluster,
              value: encodeRecord("cluster", { clusterId: make.clusterId, createdMs: make.nowMs }),
            },
            { kind: "put", key: keys.epoch, value: encodeRecord("epoch", { epoch: state.epoch }) },
            { kind: "put", key: keys.counters, value: encodeRecord("counters", state.counters) },
            {
              kind: "put",
              key: keys.settings,
              value: encodeSettings({ ...state.settings, isRebuilding: make.isRebuilding }),
            },
          ],
        });
        if (!isMade.isCommitted) throw deposed();
      }
      return await this.#read();
    });
  }

  /**
   * Applies a pure function to the state, commits the difference, and resolves with the committed state.
   * The function may get a newer state than the caller saw, and may be called more than once.
   * @throws OperatingError `NotLeader` if another manager has taken over or the executor is closed, or `StoreUnavailable` if it
   * is unknown whether the change was committed.
   */
  mutate(change: Change): Promise<ClusterState> {
    return this.#enqueue(() => this.#apply(this.#guarded(change)));
  }

  /**
   * Like `mutate`, but skips the safety check `guard`.
   * It is used after a metadata restore, to store changes that the nodes have already applied.
   */
  mutateUnguarded(change: Change): Promise<ClusterState> {
    return this.#enqueue(() => this.#apply(change));
  }

  /**
   * Like `mutate`, for a change that clients are waiting for. It skips the queue, so it waits for at most one running mutation.
   * All pending urgent changes are committed in one epoch, so `change` must not throw: that would fail them all.
   */
  mutateUrgently(change: Change): Promise<ClusterState> {
    if (this.#urgent === undefined) {
      this.#urgent = { changes: [], ...Promise.withResolvers<ClusterState>() };
      this.#enqueue(async () => {}).catch(() => undefined);
    }
    this.#urgent.changes.push(change);
    return this.#urgent.promise;
  }

  async #applyUrgent({ changes, resolve, reject }: UrgentChanges): Promise<void> {
    this.#urgent = undefined;
    const all: Change = (state) => changes.reduce((before, change) => change(before), state);
    await this.#apply(this.#guarded(all)).then(resolve, reject);
  }

  #guarded(change: Change): Change {
    const { guard } = this.#options;
    return guard === undefined ? change : (state) => guard(state, change(state));
  }

  async #apply(change: Change): Promise<ClusterState> {
    this.#checkOpen();
    const current = this.#state === undefined || this.#isStale ? await this.#read() : this.#state;
    let next = change(current);
    if (next === current) return current;
    if (this.#hasBegun) return await this.#commitAll(current, next);
    const begun = await this.#commitAll(current, this.#options.begin?.(current) ?? current);
    this.#hasBegun = true;
    next = change(begun);
    return await this.#commitAll(begun, next);
  }

  async #commitAll(current: StoredState, next: ClusterState): Promise<ClusterState> {
    for (const draft of diffStates(current, next, this.#options.keys)) await this.#commit(draft);
    return this.#state ?? next;
  }

  async #read(): Promise<ClusterState> {
    const { store, keys } = this.#options;
    const { entries } = await store.list(keys.all);
    const leader = entries.find(({ key }) => key === keys.leader);
    if (leader?.createdRevision !== this.#options.token) throw deposed();
    const state = decodeState(keys, entries);
    this.#epochRevision = entries.find(({ key }) => key === keys.epoch)?.modifiedRevision ?? 0;
    this.#isStale = false;
    this.#publish(state);
    return state;
  }

  async #commit(draft: Draft): Promise<void> {
    const { store, keys } = this.#options;
    const compares = [this.#tokenCompare(), { key: keys.epoch, modifiedRevision: this.#epochRevision }];
    this.#checkOpen();
    this.#isStale = true;
    const result = await store.commit({ compares, writes: draft.writes });
    if (!result.isCommitted) {
      await this.#read();
      throw new OperatingError("StoreUnavailable", "the metadata changed meanwhile; try again");
    }
    this.#epochRevision = result.revision;
    this.#isStale = false;
    this.#publish(draft.state);
  }

  #publish(state: ClusterState): void {
    this.#state = state;
    this.#options.onState(state);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw deposed();
  }

  #tokenCompare(): MetadataCompare {
    return { key: this.#options.keys.leader, createdRevision: this.#options.token };
  }

  #enqueue<T>(run: () => Promise<T>): Promise<T> {
    return this.#queue.run(async () => {
      if (this.#urgent !== undefined) await this.#applyUrgent(this.#urgent);
      this.#checkOpen();
      return await run();
    });
  }
}

function deposed(): OperatingError {
  return new OperatingError("NotLeader", "this manager is no longer the leader");
}
