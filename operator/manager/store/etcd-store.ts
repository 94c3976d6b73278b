/**
 * A MetadataStore in etcd (v3 API, package etcd3).
 * Calls have a deadline. Idempotent calls are retried if a member does not answer. A commit is never retried: a failed commit may
 * have been applied, and the caller must read again to find out. The caller also renews leases itself, so that it knows by its
 * own clock how long they are valid.
 */

import {
  castGrpcError,
  type Etcd3,
  EtcdLeaseInvalidError,
  type ICompare,
  type IKeyValue,
  type IRequestOp,
} from "etcd3";
import { assert } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { connectEtcd, type EtcdTarget, isLoginStale, isMemberUnreachable, toStoreError } from "./etcd-client.ts";
import type { EtcdCredentials } from "./etcd-credentials.ts";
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

export interface EtcdStoreOptions extends Partial<EtcdTarget> {
  /** One or more URLs such as `http://host:2379`, either all `http` or all `https`. */
  readonly endpoints: readonly string[];
}

/**
 * The default timeout of an etcd call. It is longer than an etcd leader election, which takes about a second.
 * It is short enough for two calls to time out before the manager's etcd lease expires.
 */
const DEFAULT_TIMEOUT_MS = 2000;
/** The most keys in one page of a listing, to stay under gRPC's message limit (4 MiB by default). */
const LIST_PAGE_COUNT = 500;

export class EtcdMetadataStore implements MetadataStore {
  readonly #clock: Clock;
  /** Maps each open watch to a function that calls its listener's `onLost`. */
  readonly #watches = new Map<MetadataWatch, () => void>();
  #target: EtcdTarget;
  #client: Etcd3;
  #isClosed = false;

  constructor(options: EtcdStoreOptions, clock: Clock) {
    this.#clock = clock;
    this.#target = { credentials: {}, timeoutMs: DEFAULT_TIMEOUT_MS, ...options };
    this.#client = connectEtcd(this.#target, this.#clock);
  }

  /** Reconnects with new credentials. Open watches are lost, as when etcd restarts. Leases survive, because etcd holds them. */
  useCredentials(credentials: EtcdCredentials): void {
    if (this.#isClosed) return;
    const old = this.#client;
    this.#target = { ...this.#target, credentials };
    this.#client = connectEtcd(this.#target, this.#clock);
    for (const [watch, lose] of [...this.#watches]) {
      watch.close();
      lose();
    }
    old.close();
  }

  async get(key: string): Promise<MetadataEntry | undefined> {
    const reply = await this.#callAny(() => this.#client.kv.range({ key: Buffer.from(key) }));
    return reply.kvs[0] && toEntry(reply.kvs[0]);
  }

  async list(prefix: string): Promise<MetadataList> {
    const entries: MetadataEntry[] = [];
    const end = afterPrefix(prefix);
    let key = Buffer.from(prefix);
    let revision = 0;
    for (;;) {
      const from = key;
      const at = revision;
      const reply = await this.#callAny(() =>
        this.#client.kv.range({ key: from, range_end: end, limit: LIST_PAGE_COUNT, revision: at }),
      );
      if (revision === 0) revision = Number(reply.header.revision);
      for (const kv of reply.kvs) entries.push(toEntry(kv));
      const last = reply.kvs.at(-1);
      if (!reply.more || last === undefined) return { revision, entries };
      key = Buffer.concat([last.key, Buffer.from([0])]);
    }
  }

  async commit(transaction: MetadataTransaction): Promise<CommitResult> {
    assert(transaction.writes.length <= MAX_TRANSACTION_OPERATIONS, "a transaction has at most 128 writes");
    assert(transactionBytes(transaction) <= MAX_TRANSACTION_BYTES, "a transaction has at most 1 MiB");
    const reply = await this.#call(() =>
      this.#client.kv.txn({
        compare: transaction.compares.map(toCompare),
        success: transaction.writes.map(toOperation),
      }),
    );
    return reply.succeeded ? { isCommitted: true, revision: Number(reply.header.revision) } : { isCommitted: false };
  }

  async grantLease(ttlMs: number): Promise<MetadataLease> {
    assert(ttlMs >= 1000 && ttlMs % 1000 === 0, "a lease lasts whole seconds, at least one");
    const reply = await this.#call(() => this.#client.leaseClient.leaseGrant({ TTL: ttlMs / 1000 }));
    return new EtcdLease(reply.ID, ttlMs, {
      keepAlive: () => this.#callAny(() => this.#keepAliveOnce(reply.ID)),
      revoke: () => this.#callAny(() => this.#client.leaseClient.leaseRevoke({ ID: reply.ID })),
    });
  }

  watch(
    from: { readonly prefix: string; readonly afterRevision: number },
    listener: MetadataWatchListener,
  ): MetadataWatch {
    const watcher = this.#client
      .watch()
      .prefix(from.prefix)
      .startRevision(String(from.afterRevision + 1))
      .watcher();
    let isOpen = true;
    const forget = () => {
      isOpen = false;
      this.#watches.delete(watch);
    };
    const watch: MetadataWatch = {
      close: () => {
        if (!isOpen) return;
        forget();
        watcher.cancel().catch(() => undefined);
      },
    };
    this.#watches.set(watch, () => listener.onLost());
    watcher.on("data", (reply) => {
      if (isOpen && reply.events.length > 0) listener.onChanges(reply.events.map(toChange));
    });
    watcher.on("error", () => {
      if (!isOpen) return;
      // The watch has already ended, so do not cancel it. etcd would answer the cancellation, and the `etcd3` client library
      // throws on a reply for an unknown watch.
      forget();
      listener.onLost();
    });
    return watch;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const watch of [...this.#watches.keys()]) watch.close();
    this.#client.close();
  }

  /** Renews a lease once. It opens a stream for that, because etcd offers keep-alives only as a stream. */
  async #keepAliveOnce(id: string): Promise<void> {
    const stream = await this.#client.leaseClient.leaseKeepAlive({
      deadline: this.#clock.wallMs() + this.#target.timeoutMs,
    });
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    stream.on("data", (reply) => resolve(Number(reply.TTL)));
    stream.on("error", (error) => reject(castGrpcError(error)));
    stream.on("end", () => reject(new Error("the stream ended without an answer")));
    stream.write({ ID: id });
    try {
      if ((await promise) <= 0) throw new EtcdLeaseInvalidError(id);
    } finally {
      stream.end();
    }
  }

  /** Runs an idempotent call, and retries if the member is unreachable: one attempt per endpoint, and at least two. */
  #callAny<T>(run: () => Promise<T>): Promise<T> {
    return this.#call(run, Math.max(2, this.#target.endpoints.length));
  }

  async #call<T>(run: () => Promise<T>, tries = 1): Promise<T> {
    if (this.#isClosed) throw new OperatingError("StoreUnavailable", "the metadata store is closed");
    try {
      return await run();
    } catch (error) {
      if (tries > 1 && isMemberUnreachable(error)) return await this.#call(run, tries - 1);
      if (isLoginStale(error)) this.useCredentials(this.#target.credentials);
      throw toStoreError(error, this.#target.endpoints);
    }
  }
}

class EtcdLease implements MetadataLease {
  readonly id: string;
  readonly ttlMs: number;
  readonly #calls: { keepAlive(): Promise<void>; revoke(): Promise<unknown> };
  #isRevoked = false;

  constructor(id: string, ttlMs: number, calls: { keepAlive(): Promise<void>; revoke(): Promise<unknown> }) {
    this.id = id;
    this.ttlMs = ttlMs;
    this.#calls = calls;
  }

  async keepAlive(): Promise<void> {
    if (this.#isRevoked) throw new OperatingError("LeaseLost", "the lease was revoked");
    await this.#calls.keepAlive();
  }

  async revoke(): Promise<void> {
    if (this.#isRevoked) return;
    this.#isRevoked = true;
    try {
      await this.#calls.revoke();
    } catch (error) {
      if (!(error instanceof OperatingError && error.code === "LeaseLost")) throw error;
    }
  }
}

function toEntry(kv: IKeyValue): MetadataEntry {
  return {
    key: kv.key.toString(),
    value: kv.value,
    createdRevision: Number(kv.create_revision),
    modifiedRevision: Number(kv.mod_revision),
  };
}

function toChange(event: { readonly type: unknown; readonly kv: IKeyValue }): MetadataChange {
  // Test for a delete, and treat anything else as a put. etcd omits the type of a put event, and the client library may fill it
  // in as "Put".
  const isDelete = event.type === "Delete" || event.type === "DELETE" || event.type === 1;
  if (!isDelete) return { kind: "put", entry: toEntry(event.kv) };
  return { kind: "delete", key: event.kv.key.toString(), modifiedRevision: Number(event.kv.mod_revision) };
}

function toCompare(compare: MetadataCompare): ICompare {
  const key = Buffer.from(compare.key);
  if ("createdRevision" in compare) {
    return { key, result: "Equal", target: "Create", create_revision: compare.createdRevision };
  }
  return { key, result: "Equal", target: "Mod", mod_revision: compare.modifiedRevision };
}

function toOperation(write: MetadataWrite): IRequestOp {
  const key = Buffer.from(write.key);
  if (write.kind === "delete") return { request_delete_range: { key } };
  if (write.lease === undefined) return { request_put: { key, value: write.value } };
  assert(write.lease instanceof EtcdLease, "a lease is used with the store that granted it");
  return { request_put: { key, value: write.value, lease: write.lease.id } };
}

/** The exclusive end of the range of keys that begin with `prefix`, which must be ASCII. */
function afterPrefix(prefix: string): Buffer {
  const end = Buffer.from(prefix);
  assert(end.length > 0 && (end.at(-1) as number) < 0xff, "a prefix is not empty and ends in ASCII");
  end[end.length - 1] = (end.at(-1) as number) + 1;
  return end;
}
