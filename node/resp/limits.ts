/**
 * The size limits for commands and replies. The protocol limits equal Redis's, for compatibility.
 * They are much lower before authentication, so that anonymous clients cannot make a node hold much memory.
 */

export interface ReplyLimit {
  /** The maximum size of one command's reply. */
  bytes: number;
  /** The largest size for which `hasRoom` could ever return true. Each call of `hasRoom` updates it. */
  workBytes: number;
  /**
   * Returns whether `sizeBytes` more may be allocated now. It shrinks the cache if needed, even during a command
   * (limits/memory-account.ts). Each call measures the process's memory, which takes some tens of microseconds.
   */
  hasRoom: (sizeBytes: number) => boolean;
  /** For an allocation that cannot be refused. Unlike `hasRoom`, it shrinks the cache even if that does not suffice. */
  makeRoom: (sizeBytes: number) => void;
}

/** The process-wide reply limit. The node sets it from its memory limit before it serves clients. */
export const replyLimit: ReplyLimit = {
  bytes: 1024 * 1024 * 1024,
  workBytes: Number.POSITIVE_INFINITY,
  hasRoom: () => true,
  makeRoom: () => {},
};

/**
 * The process-wide limit that the node's memory puts on the size of one command. Redis's protocol limits apply in addition.
 * The limit for a transaction is lower (transaction-limit.ts).
 */
export const commandLimit = { bytes: 1024 * 1024 * 1024 };

/** Limits of one connection's input. */
export interface DecoderLimits {
  /** Longest inline command, and longest header line of an array or a bulk string, in bytes. */
  readonly inlineBytes: number;
  /** Longest bulk string in bytes. */
  readonly bulkBytes: number;
  /** Highest number of arguments of a command. */
  readonly argumentCount: number;
  /** The maximum total size of a command. A command is buffered until it is complete. */
  readonly commandBytes: number;
  /** Whether these are the limits for an unauthenticated connection, which gets different error texts. */
  readonly isUnauthenticated: boolean;
}

const INLINE_BYTES = 64 * 1024;

/** Redis's client-query-buffer-limit. */
const COMMAND_BYTES = 1024 * 1024 * 1024;

/** Redis's PROTO_INLINE_MAX_SIZE, proto-max-bulk-len and multibulk limit. */
export const FULL_LIMITS: DecoderLimits = {
  inlineBytes: INLINE_BYTES,
  bulkBytes: 512 * 1024 * 1024,
  argumentCount: 2 ** 31 - 1,
  commandBytes: COMMAND_BYTES,
  isUnauthenticated: false,
};

/** Redis's limits for a connection that has not authenticated yet. */
export const UNAUTHENTICATED_LIMITS: DecoderLimits = {
  inlineBytes: INLINE_BYTES,
  bulkBytes: 16 * 1024,
  argumentCount: 10,
  commandBytes: COMMAND_BYTES,
  isUnauthenticated: true,
};
