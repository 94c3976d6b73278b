/**
 * Names the source of each number in docs/reference/limits.md. Each key is a phrase that identifies one line of that page.
 * Its value lists one source for each number of that line, in order. Sizes are in bytes, and times in milliseconds.
 * A source is a number, or a formula over the source text as `SourceConstants.evaluate` describes it.
 */

import { SUBSCRIPTION_BYTES } from "../../node/clients/pubsub/interests.ts";
import { memoryBudget } from "../../node/limits/memory.ts";
import { openFileBudget } from "../../node/limits/open-files.ts";
import { nodeOptions } from "../../node/options/node-options.ts";
import { transactionLimitBytes } from "../../node/resp/transaction-limit.ts";

/** Stands for a figure that was measured or estimated, and that no constant fixes. */
const MEASURED = undefined;

const DEFAULT_BUDGET = memoryBudget(640 * 1024 * 1024, 0);

export const LIMIT_SOURCES: Record<string, readonly (string | number | typeof MEASURED)[]> = {
  // Limits
  "A node's *working memory*": ["RUNTIME_BYTES", 5 * DEFAULT_BUDGET.clientBytes, "DEFAULT_LIMIT_BYTES"],

  // Connections
  "`maxClients`": [nodeOptions.maxClients.default, openFileBudget(1024).clients, 1024],
  "`quota.maxConnections`": ["table-connections: REFUSED_MS"],
  "administrators beyond": ["ADMIN_CONNECTIONS"],
  "that wait to log in": ["table-connections: LOGIN_MS", "login-door: MAX_WAITING", "SPARE_PART"],
  "in a TLS handshake": ["GATE_MS", "MAX_SURPLUS", "SPARE_PART"],
  "name of a client": ["connection: MAX_CLIENT_NAME_BYTES"],

  // A node at maxclients
  "has entered no table for": ["table-connections: LOGIN_MS"],
  "has fewer connections than": [
    "GUARANTEED_PART",
    "MIN_GUARANTEED",
    "table-connections: {largest.size > count + #} + 1",
  ],

  // Commands
  "| bulk string": [
    "FULL_LIMITS.bulkBytes",
    "UNAUTHENTICATED_LIMITS.bulkBytes",
    "output: LINGER_MS * MAX_LINGER_COUNT",
  ],
  "arguments of a command": [
    "decoder: ARGUMENT_BYTES",
    "decoder: LEAST_ARGUMENT_LIMIT",
    "UNAUTHENTICATED_LIMITS.argumentCount",
  ],
  "inline command": ["FULL_LIMITS.inlineBytes"],
  "`client-query-buffer-limit`": ["memory: MAX_COMMAND_BYTES"],
  "for the memory to read it": ["admission: LARGE_BYTES", "admission: ROOM_WAIT_MS", "admission: MAX_WAIT_MS"],
  "| key |": ["key-codec: MAX_USER_KEY_BYTES"],
  "| string value": ["string: MAX_STRING_BYTES"],
  "queued by MULTI": [
    transactionLimitBytes(1000) / 1000,
    "transactions: COMMAND_BYTES",
    "transactions: {heap_size_limit / #}",
    MEASURED,
    "DEFAULT_LIMIT_BYTES",
  ],
  "keys of one command or EXEC": ["{MAX_KEY_OBJECT_BYTES = Math.floor(# *}", "DEFAULT_LIMIT_BYTES", MEASURED, MEASURED],
  "watched keys of a connection": ["watch-limit: CONNECTION_BYTES", "watch-limit: KEY_BYTES"],
  "watched keys of all": [
    "watch-limit: 1 / {commandLimit.bytes / #}",
    "watch-limit: 1 / {heap_size_limit / #} / MEMORY_FACTOR",
    "ASSURED_BYTES",
  ],
  "keys of a blocking pop": ["MAX_SPREAD_KEYS", "MAX_LOOKOUTS"],

  // Replies
  "reply to one command": ["memory: MAX_REPLY_BYTES"],
  "is throttled": ["output-limits: HIGH_WATER_BYTES", "backpressure: POLL_MS"],
  "sends without reading": ["NO_ROOM_MS", "UNREAD_MS"],
  "buffer-limit normal": [
    "DEFAULT_OUTPUT_LIMITS.hardBytes",
    "DEFAULT_OUTPUT_LIMITS.softBytes",
    "DEFAULT_OUTPUT_LIMITS.softSeconds * 1000",
  ],
  "If you lower the hard limit": ["MIN_STOPPED_BYTES"],

  // Client memory
  "divided into equal": ["SHARED_PART"],
  "| client memory |": [
    "1 / {Math.floor(leftBytes / #)}",
    DEFAULT_BUDGET.clientBytes,
    "DEFAULT_LIMIT_BYTES",
    "memory-use: FREE_BYTES",
  ],
  "while client memory is full and": ["RESERVE_PART", "listener: STALLED_TICKS * SWEEP_MS"],
  "whose table is within its share": ["STARVING_MS", "MIN_STALLED_BYTES"],

  // Waiting
  "wait for a leader, or": ["lease-rules: FAILOVER_WAIT_MS", "routes: HOLD_MS"],
  "for `minInSyncReplicas` followers": ["FOLLOWERS_WAIT_MS"],
  "unconfirmed writes of a synchronous table": ["MAX_UNCOMMITTED_BYTES"],

  // Time of each table
  "Tables *compete*": ["CONTENDED_MS"],
  "have had their share": ["table-shares: MAX_LEAD_MS"],

  // Tracking and diagnostics
  "`tracking-table-max-keys`": [
    "1 / {MAX_TRACKING_BYTES, clientBytes / #}",
    "MAX_TRACKING_BYTES",
    "invalidation: KEY_BYTES",
  ],
  "| BCAST prefixes": ["tracking: MAX_PREFIXES", "trackers: MAX_PREFIX_BYTES"],
  "queued invalidations": ["tracker: MAX_HELD_BYTES", "MAX_BACK_QUEUED_BYTES"],
  "output of a monitor": [
    "1 / {MAX_MONITOR_BYTES, clientBytes / #}",
    "MAX_MONITOR_BYTES",
    "SHORT_PUBSUB_LIMITS.hardBytes",
  ],
  "MONITOR lines": [
    "monitor-line: MAX_SHOWN_BYTES",
    "monitors: MAX_BATCH_BYTES",
    "script-watch: MAX_KEPT_BYTES",
    "outbound-peer: WINDOW_BYTES",
  ],
  "| SLOWLOG": [
    "slow-log: {maxLength = #}",
    "slow-log: MAX_ARGUMENTS",
    "slow-log: MAX_ARGUMENT_BYTES",
    "slow-log: MAX_BYTES",
  ],
  "LATENCY samples": ["latency-events: MAX_SAMPLES"],
  "error names": ["error-counts: MAX_NAMES_OF_TABLE", "error-counts: MAX_NAMES"],

  // Pub/sub
  "A subscription counts as": ["SUBSCRIPTION_BYTES"],
  "buffer-limit pubsub": [
    "DEFAULT_PUBSUB_LIMITS.hardBytes",
    "DEFAULT_PUBSUB_LIMITS.softBytes",
    "DEFAULT_PUBSUB_LIMITS.softSeconds * 1000",
    "SHORT_PUBSUB_LIMITS.hardBytes",
  ],
  "name of a subscribed": ["pubsub: MAX_NAME_BYTES"],
  "of one table on one node": [
    "subscription-room: MAX_TABLE_BYTES",
    "subscription-room: MAX_TABLE_BYTES / SUBSCRIPTION_BYTES",
  ],
  "of all tables on all nodes": [
    "1 / {limitBytes: clientBytes / #}",
    DEFAULT_BUDGET.clientBytes / 2 / SUBSCRIPTION_BYTES,
    "DEFAULT_LIMIT_BYTES",
    "subscription-room: TABLE_SHARE",
  ],
  "have in other tables": ["MAX_VISIT_BYTES"],
  "matching one message": ["publisher: MAX_MATCH_STEPS"],
  "that wait for delivery": ["outbox: MAX_WAITING_BYTES"],
  "keyspace events of one": ["table-run: MAX_EVENTS"],
  "queued for another node": ["remote-delivery: MAX_QUEUED_BYTES", "MAX_UNCONFIRMED_BYTES"],
  "that a table or a transaction remembers": ["MAX_LOST_BYTES", MEASURED],
  "remembered for another node": ["MAX_LOST_BYTES"],

  // Scripts
  "a script without a pause": ["SHORT_RUN_MS", "WORK_KINDS.script.sliceMs", "CONTENDED_STEP_MS", "CONTENDED_SLICE_MS"],
  "`scriptLimitMs`": [nodeOptions.scriptLimitMs.default],
  "converting one value": ["MAX_UNPAUSED_MS", "RISKY_STALL_MS"],
  "a script's waits for the disk": ["DISK_LIMIT_FACTOR"],
  "| compiling": ["scripts/limits: LOAD_MS", "RELOAD_MS"],
  "memory of a script": [
    "scripts/limits: {, # * memory.maxReplyBytes}",
    "scripts/limits: {Math.min(# * MIB, 2 * memory} * MIB",
    "scripts/limits: UNMEASURED_BYTES",
  ],
  "writes and messages of a script": ["WRITE_OBJECT_BYTES", "1 / {objectBytes > HEAP_LIMIT_BYTES / #}"],
  "size of one script": ["scripts/limits: MAX_SOURCE_BYTES", "scripts/limits: MAX_LIBRARY_BYTES"],
  "functions of a library": ["MAX_FUNCTIONS", "registration: MAX_TEXT_BYTES"],
  "cached scripts": ["scripts/limits: {Math.min(# * MIB, commandLimit.bytes)} * MIB", "SCRIPT_BYTES"],
  "`redis.log`": ["MAX_LOG_LINES_A_SECOND", "redis-library: MAX_LOG_BYTES"],

  // Single commands
  "working set of SORT": ["shortlist: {MIN_ROWS, # * limit}"],
  "draws of SRANDMEMBER": ["MAX_DRAWS"],
  "BITOP's sources": ["MAX_OPERAND_BYTES"],
  "| LCS |": ["lcs: MAX_CELLS", "lcs: Math.floor(Math.sqrt(MAX_CELLS)) - 1"],
  "unpacked value of a RESTORE": ["MAX_RESTORED_BYTES"],
  "gives to another slot": ["segment: MAX_BODY_BYTES", "segment: MAX_BODY_BYTES - MAX_ENTRY_BYTES"],
  "| binlog entry": ["segment: MAX_BODY_BYTES", "segment: MAX_BODY_BYTES - MAX_ENTRY_BYTES"],
  "pages that a list": ["PAGE_NUMBER_END"],
  "size of a [Bloom": ["MAX_FILTER_BYTES", "MAX_SUB_FILTERS"],
  "parameters of a Bloom": ["chain: MAX_CAPACITY", "MAX_EXPANSION", "MIN_ERROR_RATE", "MAX_ERROR_RATE"],
  "a [JSON document]": ["json/limits: MAX_DOCUMENT_BYTES", "json/limits: MAX_DEPTH", "json/limits: MAX_NUMBER_BYTES"],
  "JSON text that": ["MAX_REPLY_TEXT_BYTES"],
  "arguments of JSON.GET": ["json-get: MAX_PATHS", "meter: MAX_MATCHES", "MAX_LAYOUT_BYTES"],
  "scans in its matches": ["json/limits: MAX_SCANNED_BYTES"],
  "need free memory for their work": ["work-memory: UNMEASURED_BYTES"],
  "for BITOP twice": ["{# * combination.plan()}"],
  "| RESTORE |": ["dump-room: COPIES"],
  "the members of a set once": [MEASURED, MEASURED],
  "RENAME or COPY to another slot": ["paged-value: PIECE_BYTES", "PAGE_COPIES"],
  "| BF.MADD, BF.INSERT |": ["{# * Math.min(reachableBytes} * LEAF_MAX_BYTES", "{# * Math.min(reachableBytes}"],
  "a JSON write to a path": ["edit-memory: {# * stringSize(record)}", "edit-memory: EDIT_BYTES"],
  "JSON.RESP with a path": ["load-document: COPIES"],

  // Scans on the ordered index
  "keys that one SCAN skips": ["SCAN_SKIPPED_KEYS", "{SCAN_SKIPPED_KEYS, # * count}"],
  "unfinished SCAN walks": [
    "scan-cursors: ROOM_BYTES.open",
    "scan-cursors: ROOM_BYTES.open / PLACE_BYTES",
    "scan-cursors: PLACE_BYTES",
  ],

  // Memory
  "| `cacheBytes` |": ["DEFAULT_CACHE_BYTES", "DEFAULT_LIMIT_BYTES"],
  "memory of the process": [
    "LEAST_KERNEL_BYTES",
    "PROCESS_SHARE",
    "memory-limit: 1 / {LEAST_CACHE_BYTES, cacheBytes / #}",
    "LEAST_CACHE_BYTES",
  ],
  "finds no memory during": ["memory-wait: WAIT_MS", "LEAST_RETRIES + 1"],
  "| dirty bytes |": [
    "1 / {cacheBytes / #, MAX_DIRTY_BYTES}",
    "MAX_DIRTY_BYTES",
    "LEAST_DIRTY_SHARE",
    "flush-policy: PRESSURE",
    "MAX_WRITE_DELAY_MS",
    "OVERRUN.dirtyLimits",
    "OVERRUN.limitMs",
    "SPARED_SHARE",
  ],

  // Disk
  "`diskWatermarkBytes`": ["room: {Math.max(# * MIB, diskBytes} * MIB", "WATERMARK_SHARE"],
  "open SST files of RocksDB": ["tuning: SHARDS"],

  // Long commands
  "into steps of about": ["stepped-command: STEP_MS"],
  "long commands at once": ["long-runs: MAX_RUNNING", "long-runs: MAX_RUNNING_WITH_GUESTS - MAX_RUNNING"],
  "in which none found memory": ["long-runs: ROOM_WAIT_MS"],

  // Reads from a snapshot
  "read a snapshot of their key": ["reply-part: LIMITS.short.bytes", "reply-part: LIMITS.short.count"],
  "the keys of one moment": ["snapshot-keys: MAX_CHANGED_BYTES", "key-snapshot: ENTRY_BYTES"],
  "makes it start again": ["split: MAX_SNAPSHOTS"],

  // Writes with large arguments
  "The last step commits": ["LONG_WRITE_BYTES", "LONG_WRITE_ARGUMENTS"],

  // Commands that lock their keys
  "once they have looked up": [
    "base/steps: SHORT_PAUSES * PAUSE_BYTES / ELEMENT_BYTES",
    "base/steps: SHORT_PAUSES * PAUSE_BYTES",
  ],
  "it pauses only for a remote disk": ["stepped-run: MAX_RESTARTS"],

  // Waits for the disk
  "each next uncached page": ["MAX_MS_PER_ENTRY", "slot-data: MAX_MISSES"],
  "becomes a segment of its own": ["STAGED_FROM_BYTES"],

  // When a client times out
  "is *abandoned*": ["abandoned-calls: GIVE_UP_MS"],
  "abandoned writes": ["MAX_ABANDONED"],
  "are not shared": ["slot-call: LARGE_BYTES"],

  // Time for background work
  "All background work of a node": ["time-account: TICK_MS"],

  // Commands that block the node
  "trimming stops at": ["stream-trimming: DEFAULT_LIMIT"],

  // When a node is blocked
  "keeps its peer links": ["busy-peers: MAX_STALL_MS"],

  // Between nodes
  "that survives a failover": ["MAX_LOGGED_REPLY_BYTES", "MAX_POP_REPLY_BYTES"],
  "that a node remembers": ["MAX_RECEIPTS", "MAX_SENDERS", MEASURED, "receipt-index: KEEP_MS"],
  "before a hand-over |": ["WARMING_LIMIT_MS", "STOP_WARMING_LIMIT_MS", "warm-receiver: WINDOW_BYTES"],
  "an archiver that is behind": [
    "log-trimmer: DISK_SHARE",
    "FAR_BYTES",
    "ARCHIVE_INDEX_SHARE",
    MEASURED,
    MEASURED,
    MEASURED,
  ],
  "old log in memory": ["log-window: LIMIT_BYTES", "log-window: TIGHT_LIMIT_BYTES"],
  "large values in flight on one link": [
    "link-window: MIN_WINDOW_BYTES",
    "link-window: MAX_WINDOW_BYTES",
    "frame: PART_BYTES",
    "WINDOWS_SHARE",
  ],
  "watches of one link": ["MAX_WATCHES", "MAX_WATCHED_BYTES"],
  "binlog that an EXEC checks": ["watch-marks: MAX_SCAN_BYTES", "watch-marks: ARGUMENT_BYTES", MEASURED],
  "at once to followers": ["leader: MAX_SNAPSHOTS"],
  "at once for moves": ["LARGE_SLOT_BYTES", "leader: MAX_SNAPSHOTS"],
  "the target of a move leaves": ["COPY_MARGIN_BYTES", "room: RESERVE_SHARE"],
  "`copyLogBytes`": [nodeOptions.copyLogBytes.default],

  // The size of a cluster
  "Shown in a simulation": ["SUPPORTED_NODES"],
  "Accepted, but not tested": ["pika-cluster: {replicas: z.int().min(1).max(#).default(3)}"],
  "`spec.nodes.replicas` is refused": ["MAX_LOCAL_NODES", "schemas: MAX_NODES"],

  // Managers
  "slot replicas on one node": ["MAX_REPLICAS_OF_NODE"],
  "topology that a node reports": ["body-reader: MAX_BODY_BYTES", MEASURED, "REDIS_SLOT_COUNT"],
  "tables; replicas": ["schemas: MAX_TABLES", "assignment-codec: MAX_REPLICAS"],
  "declared users": ["MAX_USERS_OF_KIND", "MAX_DECLARED_BYTES", "MAX_CLUSTER_BYTES", MEASURED],
  "split keys of a table": ["MAX_SPLIT_KEYS", "MAX_SPLIT_KEY_BYTES", "MAX_FIRST_KEYS_BYTES"],
  "users of ACL SETUSER": ["MAX_USERS_OF_KIND", "MAX_DYNAMIC_BYTES", "MAX_CLUSTER_BYTES"],
  "DELUSER of one table": ["user-pace: 1000 / CHANGE_MS", "user-pace: BURST_MS / CHANGE_MS"],
  "such commands that wait": ["MAX_WAITING_CHANGES", "USER_CHANGE_TIMEOUT_MS"],
};
