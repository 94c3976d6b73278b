/**
 * The interface of the metadata store: keys with values and revisions, compare-and-write transactions, leases, and watches.
 * Both implementations, etcd and embedded, pass the same suite (test/contract/metadata-store.contract.ts).
 *
 * Invariants: each transaction that writes raises the revision by one. Transactions are atomic. A key under a lease is deleted
 * when the lease ends. If `commit` throws, the transaction may or may not have been applied, so read again.
 */

export interface MetadataEntry {
  readonly key: string;
  readonly value: Buffer;
  /** The revision at which the key was created. It changes if the key is deleted and created again. */
  readonly createdRevision: number;
  readonly modifiedRevision: number;
}

export interface MetadataList {
  /** The revision that was read. */
  readonly revision: number;
  /** The entries, sorted by key. */
  readonly entries: readonly MetadataEntry[];
}

/** A precondition of a transaction. Revision 0 means that the key must not exist. */
export type MetadataCompare =
  | { readonly key: string; readonly createdRevision: number }
  | { readonly key: string; readonly modifiedRevision: number };

export type MetadataWrite =
  | { readonly kind: "put"; readonly key: string; readonly value: Buffer; readonly lease?: MetadataLease }
  | { readonly kind: "delete"; readonly key: string };

export interface MetadataTransaction {
  readonly compares: readonly MetadataCompare[];
  readonly writes: readonly MetadataWrite[];
}

export type CommitResult =
  | { readonly isCommitted: true; readonly revision: number }
  /** A comparison did not hold; nothing was written. */
  | { readonly isCommitted: false };

export interface MetadataLease {
  /** If the lease is not renewed for this long, it expires and its keys are deleted. */
  readonly ttlMs: number;
  /**
   * Extends the lease to `ttlMs` after the store handles this call.
   * @throws OperatingError `LeaseLost` if the lease has expired or was revoked, or another code if the store is unreachable.
   */
  keepAlive(): Promise<void>;
  /** Ends the lease immediately. Idempotent. */
  revoke(): Promise<void>;
}

export type MetadataChange =
  | { readonly kind: "put"; readonly entry: MetadataEntry }
  | { readonly kind: "delete"; readonly key: string; readonly modifiedRevision: number };

export interface MetadataWatchListener {
  /** Receives the changes in order. All changes of one transaction arrive in the same call. */
  onChanges(changes: readonly MetadataChange[]): void;
  /**
   * Called when the watch has ended and may have missed changes, because the store no longer has that history.
   * The listener must list the keys again, and start a new watch from that revision.
   */
  onLost(): void;
}

export interface MetadataWatch {
  /** Ends the watch. The listener is not called afterwards. Idempotent. */
  close(): void;
}

export interface MetadataStore {
  get(key: string): Promise<MetadataEntry | undefined>;
  /** All keys that begin with `prefix`. */
  list(prefix: string): Promise<MetadataList>;
  commit(transaction: MetadataTransaction): Promise<CommitResult>;
  /** Creates a lease. @param ttlMs a positive multiple of 1,000. */
  grantLease(ttlMs: number): Promise<MetadataLease>;
  /** Watches the keys that begin with `prefix` for changes after revision `afterRevision`. */
  watch(
    from: { readonly prefix: string; readonly afterRevision: number },
    listener: MetadataWatchListener,
  ): MetadataWatch;
  /** Ends watches and connections; leases run out by themselves. Idempotent. */
  close(): Promise<void>;
}

/** etcd's default limit on the operations in one transaction. It applies to compares and to writes separately. */
export const MAX_TRANSACTION_OPERATIONS = 128;
/** The limit on the size of all keys and values in one transaction. etcd's default request limit is 1.5 MiB. */
export const MAX_TRANSACTION_BYTES = 1024 * 1024;

/** The size of a transaction, as counted against `MAX_TRANSACTION_BYTES`. */
export function transactionBytes(transaction: MetadataTransaction): number {
  let total = 0;
  for (const write of transaction.writes) {
    total += write.key.length + (write.kind === "put" ? write.value.length : 0);
  }
  return total;
}
