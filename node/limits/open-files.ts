/**
 * How a node shares out the files and sockets that it may have open (`ulimit -n`), so that connections of clients never
 * take what the database, the log and the peers need: without a descriptor for a new table or segment a node cannot go on.
 * Node raises its soft limit to the hard one when it starts, so the limit meant here is the hard one.
 */

export interface OpenFileBudget {
  /** Connections of clients: `maxclients` is at most this. */
  readonly clients: number;
  /**
   * Files of the database. Its option `maxOpenFiles` is another number: LevelDB 1.20 maps its first thousand tables and closes
   * their files, keeps a fifth of the limit open for others, and opens those beyond anew for each read. What it leaves of
   * that fifth holds its newest files open (engine/leveldb/held-files.ts).
   */
  readonly database: number;
  /** Files of the binlog: the one that is written, and those that recovery and followers read. */
  readonly log: number;
  /** Sockets to and from other nodes and the managers. */
  readonly peers: number;
  /** Connections at the HTTP port. */
  readonly http: number;
}

/** Standard streams, two event loops, listening sockets, certificates that are read, the lock of the data directory. */
const RUNTIME_FILES = 40;
/** Connections beyond `maxclients`: 16 that get an error, 16 that may still log in as administrator, and 16 that have. */
const REFUSED_SOCKETS = 48;
/** The event loop of an I/O thread, and a socket that is being passed to it. */
const IO_THREAD_FILES = 8;
const LOG_FILES = 16;
/** LevelDB's own log, manifest and lock, the tables that a compaction writes, and what its readers open for a moment. */
export const DATABASE_FILES = 16;
/** The share of the limit that LevelDB 1.20 takes for tables: it reads the limit itself. */
const DATABASE_SHARE = 1 / 5;
/** A link to and one from each of the most nodes that a cluster has, and as many that have not proved themselves. */
const MAX_PEER_SOCKETS = 2304;
const PEER_SHARE = 1 / 8;
const MAX_HTTP_SOCKETS = 256;
const LEAST_HTTP_SOCKETS = 16;
const HTTP_SHARE = 1 / 32;
/** Clients that are served under any limit: with fewer a node is of no use. */
const LEAST_CLIENTS = 16;

/** Stands for no limit: a number that can be reckoned with. */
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
