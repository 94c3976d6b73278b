/**
 * The port to the members of the metadata store itself, where they are ours to exchange (the etcd that the operator runs).
 * Invariant: an id is never given twice, so that removing one twice, or late, removes nothing else.
 */

export interface StoreMember {
  /** Identifies this life of the member. One that is removed and added again has another id. */
  readonly id: string;
  /** "" until it has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** None until it has started. */
  readonly clientUrls: readonly string[];
}

export interface StoreMembers {
  /** As a quorum has them. @throws OperatingError `StoreUnavailable` without one. */
  list(): Promise<readonly StoreMember[]>;
  /** Whether it answers by itself and knows a leader; never throws. */
  isHealthy(member: StoreMember): Promise<boolean>;
  /** One that is gone already is no error. */
  remove(id: string): Promise<void>;
  /** One that has this URL already is no error: list again. */
  add(peerUrl: string): Promise<void>;
  /** Whether a member refuses writes because its room is used up. @throws OperatingError `StoreUnavailable` */
  isFull(): Promise<boolean>;
  /**
   * Gives up history, gives back what is free, and takes writes again; what is full even so says so with the next write.
   * Bytes that the largest member has in use. @throws OperatingError `StoreUnavailable`
   */
  makeRoom(): Promise<number>;
}
