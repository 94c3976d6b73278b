/** The words that classify a command: its flags and group as in Redis, and the traits that are specific to this server. */

/**
 * The flags that affect execution are below. The others only appear in COMMAND INFO.
 * - `write`: may change data. A log entry is made if the overlay is not empty.
 * - `random`: draws random numbers from the log entry's seed.
 * - `denyoom`: refused when the disk or a quota is full.
 * - `blocking`: may wait for data.
 * - `noauth`: allowed before AUTH.
 * - `nomulti`: refused inside MULTI.
 * - `admin`: requires the admin user.
 */
export type CommandFlag =
  | "write"
  | "readonly"
  | "denyoom"
  | "admin"
  | "noauth"
  | "nomulti"
  | "random"
  | "blocking"
  | "fast"
  | "pubsub"
  | "loading"
  | "stale"
  | "movablekeys"
  | "allowBusy";

/** Internal properties of a command for which Redis has no flag. Clients do not see them. */
export type CommandTrait =
  /**
   * A command without Redis's flag `fast` whose work does not grow with the data here, because values are freed in the
   * background.
   */
  | "quick"
  /** A write that returns the old value, so its lookups count as keyspace hits and misses. */
  | "countsLookups"
  /** A read that only inspects a key, and whose lookups do not count as keyspace hits or misses. */
  | "uncountedLookups"
  /** The command only inspects a key, which does not count as a use for eviction. */
  | "noTouch"
  /** A read that no follower answers, even after READONLY. */
  | "leaderOnly"
  /** In a table that acts as Redis 7.4, the reply shows when consumers last polled. Only the leader knows those times exactly. */
  | "showsPolls"
  /** The command may write a key outside the selected database. */
  | "acrossDatabases"
  /** A write without `denyoom` that can grow a table without bound. It is refused above the table's hard ceiling. */
  | "grows"
  /** The command creates its stream consumer if that is missing. Above the table's hard ceiling, new consumers are refused. */
  | "addsConsumer"
  /** The command empties databases, so clients that use CLIENT TRACKING are notified. */
  | "flush"
  /** A blocking command that may not be sent to a new leader again, as it would move a second element. */
  | "unrepeatable"
  /** The command runs a script, so only the executing node knows which keys it reads. */
  | "script"
  /** A data command that Redis 7.0 refuses in scripts. */
  | "notInScripts"
  /** A session command that scripts may call, and whose answer depends on no connection and no table. */
  | "inScripts"
  /** A session command that scripts may call. It gets a session of its own in the script's table. */
  | "inScriptsWithTable"
  /** A session command that reads keys or functions, so it is refused during a restore. */
  | "usesData"
  /** A session command that makes other nodes or the managers work, so it counts against `maxOpsPerSecond`. */
  | "counted"
  /** CLIENT PAUSE WRITE delays the command, because Redis may propagate it to replicas. */
  | "pausedAsWrite"
  /** Allowed while a connection of RESP2 has subscriptions. */
  | "forSubscribers"
  /** The command waits for as long as its client asks. That time does not count as work. */
  | "waits"
  /** Inside MULTI, the command runs at once instead of being queued. */
  | "transactionControl"
  /**
   * A handshake command, with which a connection identifies itself. A connection counts as a table's client only after another
   * command.
   */
  | "introduction"
  /** Allowed after the connection's table is gone: the command enters an open table, or ends a transaction or watch. */
  | "withoutTable"
  /** Allowed while a script is busy, like a command with the flag `allowBusy`. */
  | "whileBusy"
  /** The first argument is a channel, which the user's ACL rules must allow. */
  | "usesChannel"
  /** All arguments are channels, which the user's ACL rules must allow. */
  | "usesChannels"
  /** All arguments are channel patterns. Each must appear literally in the user's ACL rules. */
  | "usesChannelPatterns"
  /** A session command that shows keys which it does not name, so a user needs the right to read all keys. */
  | "showsAnyKey"
  /** The command deletes keys that it does not name, so a user needs the right to write all keys. */
  | "deletesAnyKey"
  /** The command changes users. No ACL rule allows it, because a user could then raise its own rights. */
  | "changesUsers"
  /** MONITOR shows the command, although it is in the category `admin`. */
  | "monitored";

export type CommandGroup =
  | "string"
  | "generic"
  | "hash"
  | "list"
  | "set"
  | "sorted-set"
  | "bitmap"
  | "hyperloglog"
  | "geo"
  | "stream"
  | "json"
  | "bf"
  | "connection"
  | "server"
  | "transactions"
  | "scripting"
  | "pubsub"
  | "cluster";
