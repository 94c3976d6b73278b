/**
 * How much a client may send before it is refused: Redis's own limits, so that what Redis takes is taken here.
 * Before authentication they are small, so that strangers cannot make a node hold memory.
 */

export interface ReplyLimit {
  /** The most bytes of one command's reply. */
  bytes: number;
  /** A larger request can never fit. Each call of `hasRoom` updates it. */
  workBytes: number;
  /**
   * Whether so many more bytes may be allocated now. The cache gives way first (limits/memory-account.ts), also during a command.
   * A call measures the process, which takes some tens of microseconds.
   */
  hasRoom: (sizeBytes: number) => boolean;
  /** For an allocation that cannot be refused. Unlike `hasRoom`, it shrinks the cache even if that does not suffice. */
  makeRoom: (sizeBytes: number) => void;
}

/** One for the process, as its memory is; the node sets it by its limit of memory before it serves. */
export const replyLimit: ReplyLimit = {
  bytes: 1024 * 1024 * 1024,
  workBytes: Number.POSITIVE_INFINITY,
  hasRoom: () => true,
  makeRoom: () => {},
};

/**
 * The most bytes of one command where memory is short: Redis's limits hold beside it. One for the process, too.
 * A transaction may queue less (transaction-limit.ts).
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
  /** Most bytes of a command altogether: all of it is held until it is complete. */
  readonly commandBytes: number;
  /** Whether these are the limits of a connection that has not proved itself: the error texts differ. */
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

/** What Redis takes from a connection that still has to authenticate. */
export const UNAUTHENTICATED_LIMITS: DecoderLimits = {
  inlineBytes: INLINE_BYTES,
  bulkBytes: 16 * 1024,
  argumentCount: 10,
  commandBytes: COMMAND_BYTES,
  isUnauthenticated: true,
};
