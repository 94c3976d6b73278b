/**
 * The interfaces between the parts of `pika import --follow`. The import copies values, and does not replay commands.
 * - A ChangeFeed reports ("announces") the keys that change in the source.
 * - The Follower copies each of those keys again. If changes were missed, it copies all keys again, which is a *full pass*.
 * - The FinalSteps copy the data whose changes are not reported, such as consumer groups and functions.
 */

import type { OperatingError } from "../../../node/base/errors.ts";

export interface FeedListener {
  /**
   * Called with keys that may have changed. The listener may keep the buffers.
   * @param database undefined if it is not known. The listener must then assume a change in every database.
   */
  onKeys(keys: readonly Buffer[], database: number | undefined): void;
  /**
   * Called with keys whose last writes a change of the source's leader may have undone. They must be copied again.
   * Unlike `onKeys`, this call is no evidence that a client still writes.
   */
  onRevertedKeys(keys: readonly Buffer[], database: number | undefined): void;
  /**
   * Called when changes were missed, so that all keys must be copied again.
   * The feed delays this call until it has recovered. So a copy that starts now misses no further change.
   * @param reason a phrase for the user, such as "the connection to 10.0.0.7:6379 was lost".
   */
  onReset(reason: string): void;
  /** The import must stop without changing the target further, for example because the source has lost its data. */
  onFailure(error: OperatingError): void;
}

export interface ChangeFeed {
  /** How the feed works, for display, such as "CLIENT TRACKING on 3 masters". `start` sets it. */
  readonly description: string;
  /**
   * Whether the feed has no sign of a missed change. For example, this is false after a lost connection, until the source has
   * been checked again. While it is false, a key that is missing in the source must not be deleted in the target.
   */
  readonly isIntact: boolean;
  /** Why `isIntact` is false, as a message for the user. `barrier` waits while this is set. */
  readonly problem?: string | undefined;
  /**
   * Set if this feed can miss changes without noticing. `pika import finish` must then copy all keys once more.
   * The value explains the reason to the user.
   */
  readonly finalPassReason?: string | undefined;
  /** A message for the user, set if some client writes may cause no change notification, as can happen with BITFIELD. */
  readonly silentWriteReason?: string | undefined;
  /**
   * The number of client writes to the source, in all databases, as of the last call of `barrier`.
   * It may miss some writes, but never includes expiries.
   */
  readonly changeCount?: number | undefined;
  /**
   * Subscribes to the source's changes. Once this resolves, every later change leads to `onKeys` or `onReset`.
   * @throws OperatingError `Unfit` if the source cannot report its changes.
   */
  start(listener: FeedListener): Promise<void>;
  /**
   * Waits until the listener has been notified of every write that the source acknowledged before this call,
   * by `onKeys` or `onReset`.
   * It keeps waiting while the source is down. It rejects once the feed is stopped or has failed.
   */
  barrier(): Promise<void>;
  /**
   * Updates `isIntact`. The import calls this before it deletes a key in the target.
   * Without this method, it calls `barrier`, so only a feed with a slow `barrier` needs it.
   */
  confirmSource?(): Promise<void>;
  /** Called just before a changed key is read from the source. */
  noteRead?(key: Buffer, database: number): void;
  /** Called with true before each page of a full pass, and with false after the last one. */
  noteScan?(isRunning: boolean): void;
  /** Idempotent. */
  stop(): void;
}

/** Receives a call for each copied key, so that FinalSteps knows which keys to check later. The methods must therefore be cheap. */
export interface CopyObserver {
  /** Called each time that a stream is copied. */
  noteStream(key: Buffer, database: number): void;
  /** The target has acknowledged a copy or a deletion of this key. */
  noteWritten(key: Buffer, database: number): void;
}

export interface FinalOutcome {
  /** The keys that differ, or may differ, in the target. The caller must copy them again, and then repeat the checks. */
  readonly differing: readonly { readonly key: Buffer; readonly database: number }[];
  /** Sampled keys that differ between source and target, with no failover of the target to explain it. They must be copied again. */
  readonly unequal?: FinalOutcome["differing"];
  /** A message, set if the target has evicted keys. It is printed like an entry of `losses`. */
  readonly eviction?: string | undefined;
  /** A message for the user, set if the target may have lost writes and it is not known which. All keys must then be copied again. */
  readonly resetReason: string | undefined;
  /** Messages about data that cannot be copied. Each is printed after "not copied: ", and causes exit code 3. */
  readonly losses: readonly string[];
  /** Some of the streams that still have active consumers. Their reads change the source, so the import must not report success. */
  readonly busyKeys?: FinalOutcome["differing"];
}

export interface FinalSteps extends CopyObserver {
  /** How long `run` would take now. */
  readonly expectedMs: number;
  /** True if evictions in the target would go unnoticed, because its `evicted_keys` counter is hidden or was reset. */
  readonly mayMissEvictions: boolean;
  /**
   * Does background work, so that `run` is quick later. It is called about once a second, even while all keys are being copied.
   * Returns the keys whose writes the target may have lost in a failover, and messages about data that cannot be copied.
   */
  maintain(): Promise<FinalOutcome>;
  /**
   * Does the last work of `pika import finish`, once all changed keys are copied. It copies functions and consumer groups, waits
   * for the target's replicas, and compares a sample of the keys. Safe to retry after any failure.
   */
  run(): Promise<FinalOutcome>;
}
