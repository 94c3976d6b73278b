/**
 * The size limits for commands. The protocol limits equal Redis's, for compatibility.
 * They are much lower before authentication, so that anonymous clients cannot make a node hold much memory.
 */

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

/**
 * The limits for an authenticated connection.
 * They equal Redis's PROTO_INLINE_MAX_SIZE, `proto-max-bulk-len` and maximum argument count.
 */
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
