/** The words that classify a command: its flags and group as in Redis, and the traits that only this program asks for. */

/**
 * `write`: may change data (its log entry is made when the overlay is not empty). `random`: draws from the entry's seed.
 * `denyoom`: refused when the disk or a quota is full. `blocking`: may wait for data. `noauth`: allowed before AUTH.
 * `nomulti`: refused inside MULTI. `admin`: wants the admin user. The rest is what COMMAND INFO shows.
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

/** What a part of the node must know of a command, and Redis has no flag for. Clients do not see these. */
export type CommandTrait =
  /** Its work does not grow with the data here, although Redis does not call it fast: values are freed in the background. */
  | "quick"
  /** A write that answers what was there, so its lookups count as hits and misses of the keyspace. */
  | "countsLookups"
  /** A read that only asks about a key, so its lookups do not count. */
  | "uncountedLookups"
  /** It only asks about a key, which does not count as a use of it for eviction. */
  | "noTouch"
  /** A read that no follower answers, even after READONLY. */
  | "leaderOnly"
  /** In a table of Redis 7.4 it shows when consumers last polled, which only the leader knows exactly. */
  | "showsPolls"
  /** It may write a key in another database than its own. */
  | "acrossDatabases"
  /** A write without `denyoom` that can grow a table without bound. It is refused above the table's hard ceiling. */
  | "grows"
  /** It creates the stream consumer that it names. Above the table's hard ceiling, it is refused for a new one. */
  | "addsConsumer"
  /** It empties databases, which tracking clients are notified of. */
  | "flush"
  /** A blocking command that may not be sent to a new leader again, as it would move a second element. */
  | "unrepeatable"
  /** It runs a script, so the keys that it reads are known only where it runs. */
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
  /** CLIENT PAUSE WRITE holds it, because Redis may pass it on to replicas. */
  | "pausedAsWrite"
  /** Allowed while a connection of RESP2 has subscriptions. */
  | "forSubscribers"
  /** It waits for as long as its client wants, and that time is no work. */
  | "waits"
  /** It runs in an open transaction instead of being queued. */
  | "transactionControl"
  /** A connection says with it who it is. Until it sends something else, it is no table's client. */
  | "introduction"
  /** Allowed where the connection's table is gone: it enters an open one, or ends what was begun. */
  | "withoutTable"
  /** Allowed while a script is busy, like a command with the flag `allowBusy`. */
  | "whileBusy"
  /** Its first argument is a channel, which a user's rules must allow. */
  | "usesChannel"
  /** So are all its arguments. */
  | "usesChannels"
  /** Its arguments are patterns of channels, each of which a user's rules must have literally. */
  | "usesChannelPatterns"
  /** A session command that shows keys which it does not name, so a user needs the right to read all keys. */
  | "showsAnyKey"
  /** It deletes keys that it does not name, so a user needs the right to write all keys. */
  | "deletesAnyKey"
  /** No rule allows it to a user, who could give itself more rights with it. */
  | "changesUsers"
  /** MONITOR shows it, although it is in the category `admin`. */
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
