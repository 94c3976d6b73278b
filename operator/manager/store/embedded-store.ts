/**
 * A MetadataStore in one LevelDB directory, for a single manager process (`pika up`, development, a single node).
 * LevelDB's lock keeps a second process out. All data is also kept in memory, and the database is read only when it is opened.
 * Invariants
 * 1. Commits run one at a time, and each resolves only after its batch is synced to disk.
 * 2. Leases end with the process, so keys under a lease are deleted when the store is next opened.
 * 3. A failed batch, as on a full disk, may still have reached the database, and LevelDB refuses writes until it is reopened.
 *    The next commit therefore reopens it, and restores the keys of the failed batch.
 *
 * Keys in the database: `r` → revision (u64); `k` + key → created u64, modified u64, flags u8 (1: under a lease), value.
 */

import { assert } from "../../../node/base/assert.ts";
import { copyUnpooled, readU64, writeU64 } from "../../../node/base/bytes/bytes.ts";
import type { Clock, Timer } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import {
  createLevelDatabase,
  explainLevelError,
  type LevelDatabase,
  type LevelOperation,
} from "../../../node/base/files/level-database.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import { refuseDamagedMetadata } from "./embedded-check.ts";
import {
  type CommitResult,
  MAX_TRANSACTION_BYTES,
  MAX_TRANSACTION_OPERATIONS,
  type MetadataChange,
  type MetadataCompare,
  type MetadataEntry,
  type MetadataLease,
  type MetadataList,
  type MetadataStore,
  type MetadataTransaction,
  type MetadataWatch,
  type MetadataWatchListener,
  type MetadataWrite,
  transactionBytes,
} from "./metadata-store.ts";

interface StoredEntry extends MetadataEntry {
  readonly lease: EmbeddedLease | undefined;
}

interface Watcher {
  readonly prefix: string;
  readonly listener: MetadataWatchListener;
}

const HEADER_BYTES = 17;
const LEASED = 1;
const REVISION_KEY = Buffer.from("r");
/** How many recent transactions are kept, so that a watch can start at an earlier revision. */
const HISTORY_COUNT = 1000;

export class EmbeddedMetadataStore implements MetadataStore {
  readonly #db: LevelDatabase;
  readonly #clock: Clock;
  readonly #entries = new Map<string, StoredEntry>();
  readonly #watchers = new Set<Watcher>();
  readonly #leases = new Set<EmbeddedLease>();
  #history: { readonly revision: number; readonly changes: readonly MetadataChange[] }[] = [];
  #historyFrom = 0;
  #revision = 1;
  readonly #queue = new SerialQueue();
  #isClosed = false;
  /**
   * The keys of failed batches, whose values on disk are uncertain.
   * If the set is empty, the database matches the entries in memory.
   */
  readonly #doubtful = new Set<string>();

  private constructor(db: LevelDatabase, clock: Clock) {
    this.#db = db;
    this.#clock = clock;
  }

  /**
   * Opens the store in a directory, or creates it there.
   * @throws OperatingError `StoreUnavailable` if the store is unreadable or another process has it open.
   * @throws OperatingError `StoreCorrupt` if it is damaged.
   */
  static async open(directory: string, clock: Clock): Promise<EmbeddedMetadataStore> {
    await refuseDamagedMetadata(directory);
    const db = createLevelDatabase(directory);
    const store = new EmbeddedMetadataStore(db, clock);
    try {
      await db.open();
      await store.#load();
    } catch (error) {
      const cause = explainLevelError(error).text;
      const text = `the metadata in ${directory} cannot be opened: ${cause}; if another manager runs there, stop it first`;
      throw new OperatingError("StoreUnavailable", text, { cause: error, data: { directory } });
    }
    return store;
  }

  async get(key: string): Promise<MetadataEntry | undefined> {
    this.#checkOpen();
    const entry = this.#entries.get(key);
    return entry && toEntry(entry);
  }

  async list(prefix: string): Promise<MetadataList> {
    this.#checkOpen();
    const entries = [...this.#entries.values()]
      .filter(({ key }) => key.startsWith(prefix))
      .map(toEntry)
      .toSorted((a, b) => (a.key < b.key ? -1 : 1));
    return { revision: this.#revision, entries };
  }

  commit(transaction: MetadataTransaction): Promise<CommitResult> {
    assert(transaction.writes.length <= MAX_TRANSACTION_OPERATIONS, "a transaction has at most 128 writes");
    assert(transactionBytes(transaction) <= MAX_TRANSACTION_BYTES, "a transaction has at most 1 MiB");
    return this.#queue.run(() => this.#apply(transaction));
  }

  async grantLease(ttlMs: number): Promise<MetadataLease> {
    assert(ttlMs >= 1000 && ttlMs % 1000 === 0, "a lease lasts whole seconds, at least one");
    this.#checkOpen();
    const lease = new EmbeddedLease(ttlMs, this.#clock, (ended) => this.#endLease(ended));
    this.#leases.add(lease);
    return lease;
  }

  watch(
    from: { readonly prefix: string; readonly afterRevision: number },
    listener: MetadataWatchListener,
  ): MetadataWatch {
    const watcher: Watcher = { prefix: from.prefix, listener };
    let isOpen = true;
    queueMicrotask(() => {
      if (!isOpen || this.#isClosed) return;
      if (from.afterRevision < this.#historyFrom) {
        listener.onLost();
        return;
      }
      this.#watchers.add(watcher);
      const missed = this.#history.filter(({ revision }) => revision > from.afterRevision);
      for (const { changes } of missed) if (isOpen) notify(watcher, changes);
    });
    return {
      close: () => {
        isOpen = false;
        this.#watchers.delete(watcher);
      },
    };
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const lease of this.#leases) lease.forget();
    this.#watchers.clear();
    await this.#queue.settled();
    await this.#db.close();
  }

  async #load(): Promise<void> {
    const leased: LevelOperation[] = [];
    for await (const [key, value] of this.#db.iterator()) {
      if (key.equals(REVISION_KEY)) {
        this.#revision = readU64(value, 0);
      } else if (value[16] === LEASED) {
        leased.push({ type: "del", key });
      } else {
        const entry: StoredEntry = {
          key: key.toString("utf8", 1),
          value: value.subarray(HEADER_BYTES),
          createdRevision: readU64(value, 0),
          modifiedRevision: readU64(value, 8),
          lease: undefined,
        };
        this.#entries.set(entry.key, entry);
      }
    }
    if (leased.length > 0) {
      this.#revision++;
      await this.#db.batch([...leased, this.#revisionWrite(this.#revision)], { sync: true });
    }
    this.#historyFrom = this.#revision;
  }

  async #apply(transaction: MetadataTransaction): Promise<CommitResult> {
    this.#checkOpen();
    if (!transaction.compares.every((compare) => this.#holds(compare))) return { isCommitted: false };
    for (const write of transaction.writes) {
      if (write.kind === "put" && write.lease !== undefined) asLease(write.lease).check();
    }
    const revision = this.#revision + 1;
    const updates = transaction.writes
      .filter(({ kind, key }) => kind === "put" || this.#entries.has(key))
      .map((write) => ({ key: write.key, entry: this.#entryAfter(write, revision) }));
    if (updates.length === 0) return { isCommitted: true, revision: this.#revision };
    await this.#write(updates, revision);
    this.#revision = revision;
    for (const { key, entry } of updates) {
      if (entry === undefined) this.#entries.delete(key);
      else this.#entries.set(key, entry);
    }
    const changes = updates.map(
      ({ key, entry }): MetadataChange =>
        entry === undefined
          ? { kind: "delete", key, modifiedRevision: revision }
          : { kind: "put", entry: toEntry(entry) },
    );
    this.#remember(revision, changes);
    return { isCommitted: true, revision };
  }

  /**
   * Writes the updates to the database as one batch.
   * @throws OperatingError `StoreUnavailable`. The failed batch may still have reached the disk.
   * The next commit undoes it, unless the process ends first.
   */
  async #write(updates: readonly { key: string; entry: StoredEntry | undefined }[], revision: number): Promise<void> {
    try {
      if (this.#doubtful.size > 0) {
        await this.#db.close();
        await this.#db.open();
      }
      const restored = [...this.#doubtful].map((key) => writeOf(key, this.#entries.get(key)));
      const writes = updates.map(({ key, entry }) => writeOf(key, entry));
      await this.#db.batch([...restored, ...writes, this.#revisionWrite(revision)], { sync: true });
      this.#doubtful.clear();
    } catch (error) {
      for (const { key } of updates) this.#doubtful.add(key);
      throw new OperatingError("StoreUnavailable", `the metadata cannot be written: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }

  #entryAfter(write: MetadataWrite, revision: number): StoredEntry | undefined {
    if (write.kind === "delete") return undefined;
    return {
      key: write.key,
      value: copyUnpooled(write.value),
      createdRevision: this.#entries.get(write.key)?.createdRevision ?? revision,
      modifiedRevision: revision,
      lease: write.lease === undefined ? undefined : asLease(write.lease),
    };
  }

  #holds(compare: MetadataCompare): boolean {
    const entry = this.#entries.get(compare.key);
    if ("createdRevision" in compare) return (entry?.createdRevision ?? 0) === compare.createdRevision;
    return (entry?.modifiedRevision ?? 0) === compare.modifiedRevision;
  }

  #remember(revision: number, changes: readonly MetadataChange[]): void {
    this.#history.push({ revision, changes });
    if (this.#history.length > HISTORY_COUNT) this.#historyFrom = this.#history.shift()?.revision ?? revision;
    for (const watcher of this.#watchers) notify(watcher, changes);
  }

  #endLease(lease: EmbeddedLease): Promise<void> {
    this.#leases.delete(lease);
    return this.#queue.run(async () => {
      if (this.#isClosed) return;
      const keys = [...this.#entries.values()].filter((entry) => entry.lease === lease).map(({ key }) => key);
      if (keys.length > 0) {
        await this.#apply({ compares: [], writes: keys.map((key) => ({ kind: "delete" as const, key })) });
      }
    });
  }

  #revisionWrite(revision: number): LevelOperation {
    const value = Buffer.alloc(8);
    writeU64(value, 0, revision);
    return { type: "put", key: REVISION_KEY, value };
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new OperatingError("StoreUnavailable", "the metadata store is closed");
  }
}

class EmbeddedLease implements MetadataLease {
  readonly ttlMs: number;
  readonly #clock: Clock;
  readonly #onEnd: (lease: EmbeddedLease) => Promise<void>;
  #timer: Timer;
  #isEnded = false;

  constructor(ttlMs: number, clock: Clock, onEnd: (lease: EmbeddedLease) => Promise<void>) {
    this.ttlMs = ttlMs;
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#timer = this.#arm();
  }

  async keepAlive(): Promise<void> {
    this.check();
    this.#timer.cancel();
    this.#timer = this.#arm();
  }

  async revoke(): Promise<void> {
    if (this.#isEnded) return;
    this.forget();
    await this.#onEnd(this);
  }

  /** @throws OperatingError `LeaseLost` if the lease has expired or was revoked. */
  check(): void {
    if (this.#isEnded) throw new OperatingError("LeaseLost", "the lease has expired or was revoked");
  }

  /** Ends the lease without deleting its keys or notifying watchers, as when the store closes. */
  forget(): void {
    this.#isEnded = true;
    this.#timer.cancel();
  }

  #arm(): Timer {
    return this.#clock.after(this.ttlMs, () => {
      this.#isEnded = true;
      this.#onEnd(this).catch(() => undefined);
    });
  }
}

function asLease(lease: MetadataLease): EmbeddedLease {
  assert(lease instanceof EmbeddedLease, "a lease is used with the store that granted it");
  return lease;
}

/** The LevelDB operation that stores `entry` under the key, or deletes the key if `entry` is undefined. */
function writeOf(name: string, entry: StoredEntry | undefined): LevelOperation {
  const key = Buffer.from(`k${name}`);
  if (entry === undefined) return { type: "del", key };
  const header = Buffer.alloc(HEADER_BYTES);
  writeU64(header, 0, entry.createdRevision);
  writeU64(header, 8, entry.modifiedRevision);
  header[16] = entry.lease === undefined ? 0 : LEASED;
  return { type: "put", key, value: Buffer.concat([header, entry.value]) };
}

function toEntry({ key, value, createdRevision, modifiedRevision }: StoredEntry): MetadataEntry {
  return { key, value, createdRevision, modifiedRevision };
}

function notify(watcher: Watcher, changes: readonly MetadataChange[]): void {
  const relevant = changes.filter((change) =>
    (change.kind === "put" ? change.entry.key : change.key).startsWith(watcher.prefix),
  );
  if (relevant.length > 0) watcher.listener.onChanges(relevant);
}
