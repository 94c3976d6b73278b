/**
 * Divides a node's file descriptors (`ulimit -n`), so that clients never use up those that the database, the log and the peers
 * need. A node cannot continue without a descriptor for a new SST file or log segment.
 * Node.js raises the soft limit to the hard limit at startup, so the hard limit applies.
 */

export interface OpenFileBudget {
  /** Connections of clients: `maxclients` is at most this. */
  readonly clients: number;
  /** The database's files, most of which are SST and blob files. */
  readonly database: number;
  /** Files of the binlog: the one that is written, and those that recovery and followers read. */
  readonly log: number;
  /** Sockets to and from other nodes and the managers. */
  readonly peers: number;
  /** Connections at the HTTP port. */
  readonly http: number;
}

/**
 * The file descriptors reserved for the standard streams, two event loops, listening sockets,
 * certificate files and the data directory's lock.
 */
const RUNTIME_FILES = 40;
/**
 * The file descriptors for connections beyond `maxclients`: 16 that are being sent an error,
 * 16 whose login is awaited, and 16 of administrators.
 */
const REFUSED_SOCKETS = 48;
/** The file descriptors reserved for each I/O thread: for its event loop, and for a socket that is being transferred to it. */
const IO_THREAD_FILES = 8;
const LOG_FILES = 16;
/** Descriptors for the database's log, manifest and lock, the SST files that a compaction writes, and files that reads open briefly. */
export const DATABASE_FILES = 16;
/** The share of the open-file limit for the database's SST and blob files. */
const DATABASE_SHARE = 1 / 5;
/**
 * The cap on file descriptors for peers. It allows an outgoing and an incoming link to each node of the largest cluster, plus
 * connections that have not authenticated yet.
 */
const MAX_PEER_SOCKETS = 2304;
const PEER_SHARE = 1 / 8;
const MAX_HTTP_SOCKETS = 256;
const LEAST_HTTP_SOCKETS = 16;
const HTTP_SHARE = 1 / 32;
/** The minimum number of client connections, however low the open-file limit is. */
const LEAST_CLIENTS = 16;

/** A finite replacement for an unlimited number of files, so that the arithmetic works. */
const NO_LIMIT = 2 ** 30;

/** @param limit the most files that the process may have open; Infinity where there is no limit. */
export function openFileBudget(limit: number, ioThreads = 0): OpenFileBudget {
  const files = Math.min(limit, NO_LIMIT);
  const database = Math.floor(files * DATABASE_SHARE) + DATABASE_FILES;
  const peers = Math.min(MAX_PEER_SOCKETS, Math.floor(files * PEER_SHARE));
  const http = Math.min(MAX_HTTP_SOCKETS, Math.max(LEAST_HTTP_SOCKETS, Math.floor(files * HTTP_SHARE)));
  const runtime = RUNTIME_FILES + ioThreads * IO_THREAD_FILES;
  const clients = files - database - peers - http - runtime - REFUSED_SOCKETS - LOG_FILES;
  return {
    clients: Math.max(LEAST_CLIENTS, clients),
    database,
    log: LOG_FILES,
    peers,
    http,
  };
}
