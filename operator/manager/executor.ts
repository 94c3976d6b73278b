/**
 * Turns decisions into transactions. It holds the state as the store has it; `mutate` runs a pure function on it and
 * commits what changed.
 * Invariants: mutations run one after the other; every transaction compares the fencing token and the epoch's
 * revision, and puts the epoch, so a manager that was deposed writes nothing, nor does an earlier session of the one that
 * leads; each change of what nodes see is a new epoch; what does not fit in one transaction goes out in several, each
 * leaving a valid state.
 * The first change is preceded by one of its own, which lifts the numbers that are given above all that were given before.
 * After an error whose outcome is unknown the state is read again before anything else is decided.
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
  /** The revision at which the leader's key was created. */
  readonly token: number;
  /** What precedes the first change: see recovery/core/numbers.ts. Absent: nothing. */
  readonly begin?: (state: ClusterState) => ClusterState;
  /** What may be committed of a change: see consensus/core/voter-gate.ts. Absent: all. */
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

  /** Nothing is decided or written from now on; a transaction that is on its way may still happen. */
  close(): void {
    this.#isClosed = true;
  }

  /**
   * Reads everything, or makes the cluster where there is none.
   * @param make the id and time of a cluster that must be made, and whether the nodes have its metadata.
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
   * Changes the state by a pure function and commits the difference; the function may be given a newer state than the
   * caller saw, and be called again. Resolves with the committed state.
   * @throws OperatingError `NotLeader` when another manager has taken over or it is closed, `StoreUnavailable` when it is
   *   not known whether the change happened.
   */
  mutate(change: Change): Promise<ClusterState> {
    return this.#enqueue(() => this.#apply(this.#guarded(change)));
  }

  /** As `mutate`, for what nodes go by already: the history that restored metadata lack. */
  mutateUnguarded(change: Change): Promise<ClusterState> {
    return this.#enqueue(() => this.#apply(change));
  }

  /**
   * As `mutate`, for a change that clients wait for. It goes ahead of all that have not begun, and shares its epoch with the
   * other urgent ones, so it waits for one mutation at most. It must not throw, since that would fail the others.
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
