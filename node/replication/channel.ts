/**
 * The interface through which replication uses one link to another node. `PeerLink` implements it, and so does the simulated
 * network. A closed channel never reopens. A reconnect creates a new channel.
 */

import type { NodeId } from "../meta/ids.ts";
import type { BulkShare } from "../peers/bulk-queue.ts";
import type { MessageName, MessageOf } from "../wire/messages.ts";

/**
 * A link that has carried this much is not silent, although its heartbeats and acknowledgements are late.
 * They wait behind its window, which can take seconds if a fast link has suddenly become narrow.
 */
export const FLOWING_BYTES = 4096;

export interface Channel {
  /** The node at the other side; known once it is open. */
  readonly peer: NodeId | undefined;
  readonly isOpen: boolean;
  /** The version of the peer protocol that the two sides have agreed on. If absent, it is the newest. */
  readonly version?: number;
  /** Whether the link has room for more bulk data. The listener's `onDrain` is called when there is room again. */
  readonly hasBulkRoom: boolean;
  /** Whether nothing large waits on the link, and one more part would be written at once. If absent, `hasBulkRoom` applies. */
  readonly hasSpareRoom?: boolean;
  /** Like `hasBulkRoom`, for one table. A channel without it and `sendBulk` has one queue for all tables. */
  hasBulkRoomFor?(table: number): boolean;
  /** Like `send`, but the message keeps its order only with the bulk messages of the same table. */
  sendBulk?<N extends MessageName>(share: BulkShare, sent: { name: N; id: number; message: MessageOf<N> }): void;
  /** The present size of the link's flow-control window, and of the parts in which it writes. */
  readonly windowBytes?: number;
  readonly partBytes?: number;
  /** The number of bytes that have arrived, or that the peer has acknowledged. */
  readonly carriedBytes?: number;
  /** The number of messages sent, not counting routine ones such as heartbeats. The link is idle while this number stays the same. */
  readonly workCount?: number;
  /** Skips the next ping. Call it after sending a message that the peer answers at once. */
  skipPing?(): void;
  /** Queues a message. Queued messages are sent in order at the end of the turn. Does nothing if the channel is closed. */
  send<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void;
  /** Writes the queued messages now, without waiting for the end of the turn. */
  flush?(): void;
  /** Like `send`, but ahead of all queued messages. */
  sendUrgent<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void;
}

/** A slot of a table as one number, for maps. */
export function slotKey(table: number, slot: number): number {
  return table * 16384 + slot;
}
