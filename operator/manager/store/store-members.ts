/**
 * The interface for managing the metadata store's own members. It is available only for the etcd that the operator runs.
 * Invariant: member ids are never reused, so a repeated or delayed removal cannot remove another member.
 */

export interface StoreMember {
  /** etcd's id for the member. A member that is removed and added again gets a new id. */
  readonly id: string;
  /** The etcd member's name. Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The etcd member's client URLs. Empty until the member has started. */
  readonly clientUrls: readonly string[];
}

export interface StoreMembers {
  /** Lists the members with a quorum read. @throws OperatingError `StoreUnavailable` if there is no quorum. */
  list(): Promise<readonly StoreMember[]>;
  /** Whether the member answers at its own URLs and knows an etcd leader. Never throws. */
  isHealthy(member: StoreMember): Promise<boolean>;
  /** Removes a member. Succeeds if the member is already gone. */
  remove(id: string): Promise<void>;
  /** Adds a member. Succeeds if a member with this URL already exists. Call `list` to get its id. */
  add(peerUrl: string): Promise<void>;
  /** Whether a member refuses writes because its storage quota is used up. @throws OperatingError `StoreUnavailable` */
  isFull(): Promise<boolean>;
  /**
   * Compacts the history, defragments the members and disarms the NOSPACE alarm.
   * If the store is still full, the next write raises the alarm again. Returns the bytes in use on the largest member.
   * @throws OperatingError `StoreUnavailable`
   */
  makeRoom(): Promise<number>;
}
