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
   * The command's work does not grow with the size of the data, although Redis does not flag it as `fast`.
   * The difference is that this server frees deleted values in the background.
   */
  | "quick"
  /** A write that returns the old value, so its lookups count as keyspace hits and misses. */
  | "countsLookups"
  /** A read that only inspects a key, and whose lookups do not count as keyspace hits or misses. */
  | "uncountedLookups"
  /** The command only inspects a key, which does not count as a use for eviction. */
  | "noTouch"
  /** The command keeps nothing of a key when it goes on to the next, so many keys need little memory. */
  | "visitsKeys"
  /** A read that no follower answers, even after READONLY. */
  | "leaderOnly"
  /**
   * The reply shows when stream consumers last polled, if the table acts as Redis 7.4.
   * Only the leader has the exact times, because most polls that find no entries are not logged.
   */
  | "showsPolls"
  /** The command may write a key outside the selected database. */
  | "acrossDatabases"
  /**
   * A write that can grow a table without bound, but has no `denyoom` flag and so still runs when the quota is full.
   * It is refused above the hard ceiling, which is at least twice the quota.
   */
  | "grows"
  /** The command creates its stream consumer if that is missing. Above the table's hard ceiling, new consumers are refused. */
  | "addsConsumer"
  /** The command empties databases, so clients that use CLIENT TRACKING are notified. */
  | "flush"
  /**
   * A blocking command, such as BLMOVE, that must not be retried at a new leader.
   * The old leader may have executed it, and a retry would then move a second element.
   */
  | "unrepeatable"
  /** The command returns the elements that it takes from a key, so its receipt keeps a reply of any size. A blocking write needs no such trait. */
  | "pop"
  /** The reply is a statistic for INFO. It includes unconfirmed writes, so it waits for no follower of a synchronous table. */
  | "statistic"
  /** The command runs a script, so only the executing node knows which keys it reads. */
  | "script"
  /** A data command that Redis 7.0 refuses in scripts. */
  | "notInScripts"
  /**
   * A session command that may run while earlier commands of its connection are in flight. It must reply at once, and neither
   * observe nor affect those commands.
   */
  | "pipelined"
  /** A session command that scripts may call, and whose answer depends on no connection and no table. */
  | "inScripts"
  /** A session command that scripts may call. It gets a session of its own in the script's table. */
  | "inScriptsWithTable"
  /** A session command that reads the table's keys or functions. It is refused while the table is being restored. */
  | "usesData"
  /** A session command that makes other nodes or the managers work, so it counts against `maxOpsPerSecond`. */
  | "counted"
  /** CLIENT PAUSE WRITE delays this command like a write. Redis does so for every command that it may propagate to replicas. */
  | "pausedAsWrite"
  /** Allowed while a connection of RESP2 has subscriptions. */
  | "forSubscribers"
  /** The command, such as WAIT, can wait before it replies. The command statistics do not count that as execution time. */
  | "waits"
  /** Inside MULTI, the command runs at once instead of being queued. */
  | "transactionControl"
  /**
   * A handshake command, such as HELLO.
   * A connection that has sent only such commands is not yet counted as a client of its table.
   */
  | "introduction"
  /**
   * The command is allowed even after the connection's table has been deleted.
   * SELECT needs this to switch to another table, and EXEC, DISCARD and UNWATCH need it to end a transaction or watch.
   */
  | "withoutTable"
  /** Allowed while a script is busy, like a command with the flag `allowBusy`. */
  | "whileBusy"
  /** The first argument is a channel, which the user's ACL rules must allow. */
  | "usesChannel"
  /** All arguments are channels, which the user's ACL rules must allow. */
  | "usesChannels"
  /** All arguments are channel patterns. Each must appear literally in the user's ACL rules. */
  | "usesChannelPatterns"
  /** A session command whose reply can reveal keys that are not among its arguments. The user needs read access to all keys. */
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
