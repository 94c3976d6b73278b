/**
 * The interface to the bucket or directory that holds an archive. Keys are `/`-separated paths relative to the archive's URL.
 * An object appears whole or not at all, and is durable once `put` has resolved.
 * A failed call rejects with an OperatingError that names the store, the cause and the remedy.
 * An aborted call rejects with the signal's reason.
 */

import type { ProxyEnvironment } from "../../node/base/network/proxy-choice.ts";

export interface StoreLocation {
  /** `s3://bucket/prefix` or `file:///directory`. */
  readonly url: string;
  /** The URL of an S3 server other than AWS. `endpoint`, `region` and `caFile` are "" if not set. */
  readonly endpoint: string;
  readonly region: string;
  /** PEM file with the CA certificates that verify the endpoint. */
  readonly caFile: string;
  /**
   * How requests name the bucket: `VirtualHost` or `Path`.
   * If this is absent or "", a custom `endpoint` uses `Path`, and for AWS the SDK chooses.
   */
  readonly addressingStyle?: string | undefined;
  /** The server-side encryption that each put asks for. Absent or "" leaves it to the bucket. */
  readonly sseAlgorithm?: string | undefined;
  readonly sseKmsKeyId?: string | undefined;
  /** The proxy variables of the process. They apply to the store and to STS. */
  readonly proxies?: ProxyEnvironment | undefined;
}

export interface ListedObject {
  readonly key: string;
  readonly sizeBytes: number;
  /**
   * The object's upload time by the store's clock, accurate to a second or better.
   * In a copied archive, it is the time of the copying.
   */
  readonly storedMs?: number | undefined;
}

export interface StoreCall {
  readonly signal?: AbortSignal | undefined;
}

export interface PutCall extends StoreCall {
  /** Receives the upload time by the store's clock, accurate to a second, if the store reports it. That costs no request. */
  readonly onStored?: (storedMs: number) => void;
}

export interface ListCall extends StoreCall {
  /** Skips the keys up to and including this one. */
  readonly after?: string;
  /** How many objects to fetch at a time, for a caller that will stop early. It does not change the result. */
  readonly pageSize?: number;
}

export interface ObjectStore {
  /** The URL, for messages. */
  readonly label: string;
  /** True once a delete has shown that the store keeps old versions, so that deleting frees no space. */
  readonly isVersioned?: boolean;
  /** The time of the last listing by the store's clock, accurate to a second. Undefined if the store does not report it. */
  readonly listedMs?: number | undefined;
  put(key: string, bytes: Buffer, call?: PutCall): Promise<void>;
  /** The object, or its first `maxBytes`. Undefined if there is no such object. */
  get(key: string, call?: StoreCall & { readonly maxBytes?: number }): Promise<Buffer | undefined>;
  /** Lists all objects below `folder` recursively, sorted by key. `folder` is "" or ends with `/`. */
  list(folder: string, call?: ListCall): AsyncIterable<ListedObject>;
  /** The names of the folders directly in `folder`, without slashes, in ascending order. A folder may be empty. */
  listFolders(folder: string, call?: StoreCall): Promise<string[]>;
  /** Deletes an object. A missing object is not an error. */
  delete(key: string, call?: StoreCall): Promise<void>;
  close(): void;
}
