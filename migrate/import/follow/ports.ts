/**
 * The parts that `pika import --follow` is made of. It copies state and replays nothing: a feed names the keys that have
 * changed, the follower copies each of them again, and the final steps copy what no feed announces.
 */

import type { OperatingError } from "../../../node/base/errors.ts";

export interface FeedListener {
  /**
   * These keys may have changed. The buffers belong to the listener.
   * @param database undefined if the feed does not know it, so that the keys count as changed in every database.
   */
  onKeys(keys: readonly Buffer[], database: number | undefined): void;
  /**
   * Changes were missed, so only a full pass makes the target equal again. It is called when the feed works again, so a pass
   * that begins after the call misses nothing.
   * @param reason a phrase for the user, such as "the connection to 10.0.0.7:6379 was lost".
   */
  onReset(reason: string): void;
  /** The import must stop without changing the target further, for example because the source has lost its data. */
  onFailure(error: OperatingError): void;
}

export interface ChangeFeed {
  /** For the user, such as "CLIENT TRACKING on 3 masters". Known after `start`. */
  readonly description: string;
  /**
   * False while the feed cannot vouch for the source, for example between a lost connection and the check of what came back.
   * A key that is found missing in the source meanwhile must not be deleted in the target.
   */
  readonly isIntact: boolean;
  /** Why the feed is not intact, so that `barrier` waits. A phrase for the user. */
  readonly problem?: string | undefined;
  /** Set if the feed may miss changes without noticing, so that `finish` needs a full pass. A phrase for the user. */
  readonly finalPassReason?: string | undefined;
  /** Set if ordinary writes may go unannounced. A phrase for the user. */
  readonly silentWriteReason?: string | undefined;
  /** Grows with the writes of clients in any database, as of the last barrier, and never with expiries. It may miss some. */
  readonly changeCount?: number | undefined;
  /** Resolves when every later change will reach the listener, as keys or as a reset. @throws OperatingError `Unfit` */
  start(listener: FeedListener): Promise<void>;
  /**
   * Resolves when every change that the source had acknowledged before this call has reached the listener, as keys or as a
   * reset. It waits while the source is down, and rejects after `stop` or a failure.
   */
  barrier(): Promise<void>;
  /** Takes the place of `barrier` before a deletion, if that is too slow: afterwards `isIntact` is up to date. */
  confirmSource?(): Promise<void>;
  /** Called just before a changed key is read from the source. */
  noteRead?(key: Buffer, database: number): void;
  /** Called with true before each page of a full pass, and with false after the last one. */
  noteScan?(isRunning: boolean): void;
  /** Idempotent. */
  stop(): void;
}

/** What the follower reports about its work, for the final steps. Each call must be cheap. */
export interface CopyObserver {
  /** The source has a stream of this name. It is reported for every copy of one. */
  noteStream(key: Buffer, database: number): void;
  /** The target has acknowledged a copy or a deletion of this key. */
  noteWritten(key: Buffer, database: number): void;
}

export interface FinalOutcome {
  /** Keys that differ and must be copied again, after which the final steps are repeated. */
  readonly differing: readonly { readonly key: Buffer; readonly database: number }[];
  /** The keys of a sample that differ although the target has not failed over. They must be copied again too. */
  readonly unequal?: FinalOutcome["differing"];
  /** Set if the target has evicted keys. It is printed as a loss is. */
  readonly eviction?: string | undefined;
  /** Set if the target may have lost writes that cannot be named, so that a full pass is needed. A phrase for the user. */
  readonly resetReason: string | undefined;
  /** What the target lacks for good. Each is printed after "not copied: ", and gives exit code 3. */
  readonly losses: readonly string[];
  /** Some streams whose consumers still work. The source then still takes writes, and the import must not report success. */
  readonly busyKeys?: FinalOutcome["differing"];
}

export interface FinalSteps extends CopyObserver {
  /** How long `run` would take now. */
  readonly expectedMs: number;
  /** Whether the target may have evicted keys without showing it. */
  readonly mayMissEvictions: boolean;
  /**
   * Called about once a second while following, also during a full pass. It returns the keys that a failover of the target may
   * have lost and the losses that are known already, and does what it can to keep `run` short.
   */
  maintain(): Promise<FinalOutcome>;
  /**
   * Called at `finish` when no changed key is left: copies functions and the state of consumer groups, waits for the target's
   * replicas, and compares a sample of the keys. It may be repeated after any failure.
   */
  run(): Promise<FinalOutcome>;
}
