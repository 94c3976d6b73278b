/**
 * Everything that the console's page gets from its server and sends to it, as plain types.
 * Times are milliseconds since 1970. `null` means that a figure is not known. Texts are plain text, in which
 * `backticks` mark a command. Keys and arguments are already escaped, and are printable.
 *
 *   POST /api/session          SessionRequest → SessionReply    exchanges the link's token, once
 *   GET  /api/overview         Overview
 *   GET  /api/tables/NAME      TableView
 *   GET  /api/nodes/NAME       NodePageView
 *   GET  /api/events           EventsView
 *   POST /api/actions/preview  Action → Preview                 changes nothing
 *   POST /api/actions/confirm  Confirmation → Outcome
 *   POST /api/manifest         ManifestChange → Manifest        changes nothing
 *   POST /api/split-keys       SplitRequest → SplitProposal     changes nothing
 *
 * The link is `http://127.0.0.1:PORT/#token=TOKEN`. Every later request has `Authorization: Bearer SESSION`, and
 * every POST has `Content-Type: application/json`. A reply that is not 200 is a Refusal.
 */

export interface SessionRequest {
  readonly token: string;
}

export interface SessionReply {
  readonly session: string;
}

/**
 * The codes: `NoSession` and `BadToken` (401), `Forbidden` and `ReadOnly` (403), `NotFound` (404), `BadRequest` (400),
 * `TooLarge` (413), `PreviewExpired` and `PreviewOutdated` (409: preview again), `Refused` (409: by the managers),
 * `ManagerUnavailable` (503) and `Internal` (500).
 */
export interface Refusal {
  readonly code: string;
  /** What is wrong, and what to do. */
  readonly error: string;
}

export type Severity = "error" | "warning" | "info";
export type HealthLevel = "ok" | "warning" | "error" | "unknown";

export interface Health {
  readonly level: HealthLevel;
  readonly sentence: string;
}

/** The fields that all views have. */
export interface Frame {
  readonly nowMs: number;
  readonly cluster: ClusterInfo;
  /** Set while the managers do not answer. The rest of the view then shows their last answer, or is empty. */
  readonly outage: Outage | null;
  /** Notes that explain missing figures, for example those of a node that is down. */
  readonly limitations: readonly string[];
}

export interface ClusterInfo {
  readonly name: string;
  /** Where the cluster runs, for display: `local`, or the Kubernetes context and namespace. */
  readonly place: string;
  readonly program: "pika" | "kubectl pika";
  readonly consoleVersion: string;
  readonly isReadOnly: boolean;
  /** True if the console is read-only because its user has only the read-only token. */
  readonly hasReadOnlyToken?: boolean;
}

export interface Outage {
  readonly reason: string;
  readonly remedy: string;
  /** When the managers last answered; null if they never did. */
  readonly lastAnswerMs: number | null;
}

export interface Problem {
  readonly severity: Severity;
  readonly title: string;
  readonly remedy: string;
  /** The tables and nodes that cause the problem or are affected by it, at most 20 of each. */
  readonly tables: readonly string[];
  readonly nodes: readonly string[];
  /** A console action that helps to fix the problem. */
  readonly action?: Action;
}

/**
 * The time series for the charts: arrays of equal length, oldest first, with about one sample a second.
 * A sample whose figures are all null marks a gap.
 */
export interface History {
  readonly timesMs: readonly number[];
  readonly opsPerSecond: readonly (number | null)[];
  readonly errorsPerSecond: readonly (number | null)[];
  readonly p50Ms: readonly (number | null)[];
  readonly p99Ms: readonly (number | null)[];
  /** Always null for a table. */
  readonly memoryBytes: readonly (number | null)[];
  /** The disk space in use. In a table's history, this is the table's size. */
  readonly diskBytes: readonly (number | null)[];
  /** Only tables have `clients`, `hitShare` and `evictionsPerSecond`. `hitShare` is null while no key is read. */
  readonly clients: readonly (number | null)[];
  readonly hitShare: readonly (number | null)[];
  readonly evictionsPerSecond: readonly (number | null)[];
}

/** `busy`: the node's main thread is blocked. `down`: most peers cannot reach the node, or it sends no heartbeats. */
export type NodeCondition = "ready" | "starting" | "busy" | "down" | "unknown";

export interface NodeView {
  readonly id: string;
  readonly name: string;
  /** Where clients connect. */
  readonly address: string;
  readonly machine: string | null;
  readonly zone: string | null;
  readonly condition: NodeCondition;
  /** Why the node is busy, such as `blocked for 4 s by LTRIM on table orders`. */
  readonly blockage: string | null;
  readonly isDraining: boolean;
  /** True from a hand-over until it is undone or the node restarts. The node still leads the slots that no follower could take. */
  readonly areLeadersEvicted: boolean;
  readonly version: string;
  readonly engine: string | null;
  readonly leads: number;
  readonly replicas: number;
  /** The rate of commands that the node executes. */
  readonly opsPerSecond: number | null;
  readonly p99Ms: number | null;
  readonly clients: number | null;
  readonly busyPercent: number | null;
  /** The reads of the node's block device in the last minute, and their mean time. */
  readonly diskReadsPerSecond: number | null;
  readonly diskReadMs: number | null;
  readonly cacheHitPercent: number | null;
  /** The node's memory use and its limit. */
  readonly memoryBytes: number | null;
  readonly memoryLimitBytes: number | null;
  /** `diskBytes` is the size of the node's data. `diskLimitBytes` adds the space that the node may still fill. */
  readonly diskBytes: number | null;
  readonly diskLimitBytes: number | null;
  /**
   * When the disk will be full, such as `full in 12 days`.
   * Null if it is not filling, or if there is too little data for a forecast.
   */
  readonly diskForecast: string | null;
}

export interface TableRow {
  readonly name: string;
  readonly level: HealthLevel;
  /** A word or two: `ready`, `degraded`, `unavailable`, `full`, `throttled`, `restoring`, `waiting`, `filling`, `lagging`, `stalled`, `unknown`. */
  readonly state: string;
  /** The mode: `synchronous`, `asynchronous` or `consistent`. It has the prefix `becoming` while the mode changes. */
  readonly mode: string;
  /** If false, anybody who can reach a node can log in to this table. */
  readonly hasPassword: boolean;
  readonly slots: number;
  readonly replicas: number;
  readonly keys: number;
  readonly bytes: number;
  /** The prefix for `keys` and `bytes`: `≥` if some slots are not reported, and `~` if the table has `keyCount: Approximate`. */
  readonly countMark: `${"≥" | ""}${"~" | ""}`;
  readonly opsPerSecond: number | null;
  readonly errorsPerSecond: number | null;
  readonly p99Ms: number | null;
  /**
   * The highest replication lag of any of the table's followers, in log entries.
   * It is set only in a TableView, and null in the overview.
   */
  readonly lagEntries: number | null;
  /** The table's size as a fraction of its size quota. Null if it has no size quota. */
  readonly quotaShare: number | null;
  /** The severity with which `quotaShare` is shown. A table that evicts keys gets no warning at its limit, because that is normal. */
  readonly quotaLevel: Severity;
  /** The table's highest share of the command thread on any node, from 0 to 1. null: not reported. */
  readonly threadShare: number | null;
  readonly priority: "Low" | "Normal" | "High";
  /** The Redis modules that the table advertises to clients. */
  readonly modules: readonly string[];
  /** Why the table refuses writes. Null for a normal, writable table. */
  readonly writes: "read-only" | "becoming read-only" | "becoming writable" | "standby" | null;
  /** Null if the table is not a standby. After a promotion, it becomes null once `replicaOf` is removed. */
  readonly standby: StandbyView | null;
  readonly movingSlots: number;
}

export interface StandbyView {
  /** `waiting`, `filling`, `following`, `repairing`, `promoting` or `promoted`. */
  readonly state: string;
  /** The source's table and archive. Null if the managers do not know them. */
  readonly source: string | null;
  /** The point in time up to which the standby has the source's data. Null until it has reached one. */
  readonly reachedMs: number | null;
  /** How far the standby is behind its source, including `delaySeconds`. */
  readonly lagSeconds: number | null;
  readonly delaySeconds: number;
  readonly promotedMs: number | null;
  readonly copy: { readonly doneSlots: number; readonly totalSlots: number; readonly copiedBytes: number } | null;
}

export interface MoveView {
  readonly table: string;
  readonly slot: number;
  readonly from: string;
  /** The node that receives the replica. Null if the replica is removed without a replacement. */
  readonly to: string | null;
  readonly bytes: number;
  readonly copiedBytes: number;
  readonly stage: "planned" | "copying" | "handingOver" | "removing";
}

export interface MovesView {
  readonly sentence: string;
  /** This field and the next three cover the whole cluster. `percent` is 100 when no move is running or pending. */
  readonly running: number;
  readonly pending: number;
  readonly percent: number;
  readonly isBalanced: boolean;
  /** Up to 100 moves, with the running ones before the pending ones. In a TableView, only that table's moves are listed. */
  readonly moves: readonly MoveView[];
}

export interface BackupView {
  readonly health: "healthy" | "starting" | "failing" | "unknown";
  readonly problem: string | null;
  /** The times that can be restored, oldest first. */
  readonly windows: readonly { readonly fromMs: number; readonly untilMs: number }[];
  readonly lastBaseCopyMs: number | null;
  /** The last periodic check of the archive. It is `pending` until the first check has finished, and null if checks are off. */
  readonly check: { readonly timeMs: number; readonly result: "Passed" | "Failed" } | "pending" | null;
  /** The progress of the table's base copy. Null unless one is being made. */
  readonly copy: { readonly doneSlots: number; readonly totalSlots: number } | null;
  /** The 20 most recent named backups, newest first. */
  readonly named: readonly NamedBackupView[];
}

export interface NamedBackupView {
  readonly name: string;
  readonly state: "pending" | "ready" | "failed";
  readonly timeMs: number | null;
  readonly sizeBytes: number | null;
  readonly problem: string | null;
}

export interface Overview extends Frame {
  readonly health: Health;
  /** The most severe first. */
  readonly problems: readonly Problem[];
  readonly epoch: number | null;
  readonly managers: readonly { readonly url: string; readonly isLeader: boolean }[];
  /** The nodes that are not retired, sorted by zone, machine and name. */
  readonly nodes: readonly NodeView[];
  readonly desiredNodes: number | null;
  /** In the order of their names. */
  readonly tables: readonly TableRow[];
  /** The replica moves. Null if the managers cannot report them yet. */
  readonly moves: MovesView | null;
  /** null without `spec.backup`. */
  readonly backup: BackupView | null;
  readonly history: History;
}

/** `degraded`: the slot has too few replicas in sync. `offline`: no leader serves the slot. */
export type SlotState = "ok" | "moving" | "degraded" | "offline";

/** A table's slots, as arrays indexed by slot number. `leader` and `followers` hold indexes into `nodes`. */
export interface SlotMap {
  readonly nodes: readonly string[];
  /** -1 if the slot has no leader. */
  readonly leader: readonly number[];
  readonly followers: readonly (readonly number[])[];
  readonly state: readonly SlotState[];
  readonly bytes: readonly number[];
  readonly opsPerSecond: readonly number[];
  readonly lagEntries: readonly number[];
}

/** One table's share of one node's command thread. On a node's page, `name` is the table. On a table's page, it is the node. */
export interface ThreadShareView {
  readonly name: string;
  /** The fraction of the thread's time, from 0 to 1. Null if the node does not report it. */
  readonly share: number | null;
}

export interface QuotaView {
  readonly maxBytes: number | null;
  readonly maxOpsPerSecond: number | null;
  /** The limit applies to each node separately. */
  readonly maxConnections: number | null;
  readonly evictionPolicy: string;
  readonly usedBytes: number;
  readonly opsPerSecond: number | null;
  /** The total of evicted keys. Each node counts from its last start. */
  readonly evictedKeys: number | null;
  /** The progress of verifying the table's size. Null if no verification is pending. */
  readonly verifiedPercent: number | null;
  readonly isFull: boolean;
  readonly isThrottled: boolean;
}

export interface UserView {
  /** The name that AUTH takes. */
  readonly login: string;
  /** False if ACL SETUSER created the user. */
  readonly isDeclared: boolean;
  /** The user's rules as ACL LIST shows them, without passwords. They are escaped like keys. null: not reported. */
  readonly rules: string | null;
  /** True if the user is enabled and accepts any password. */
  readonly isOpen: boolean;
}

export interface SlowCommandView {
  readonly atMs: number;
  readonly durationMs: number;
  readonly node: string;
  /** The command's name, then its arguments. */
  readonly args: readonly string[];
  readonly client: string;
}

export interface KeyView {
  /** The first 256 bytes of the key. `isCut` is true if the key is longer. */
  readonly key: string;
  readonly isCut: boolean;
  readonly database: number;
  readonly slot: number;
}

export interface HotKeyView extends KeyView {
  /** Both figures are estimated from samples. `share` is this key's fraction of the table's key accesses, from 0 to 1. */
  readonly opsPerSecond: number;
  readonly share: number;
}

export interface LargeKeyView extends KeyView {
  readonly type: string;
  readonly bytes: number;
}

export interface RangeView {
  readonly slot: number;
  /** "" for the first range. */
  readonly firstKey: string;
  /** The first key of the next range; null for the last. */
  readonly endKey: string | null;
  readonly leader: string | null;
  readonly keys: number | null;
  readonly bytes: number;
  readonly opsPerSecond: number;
  /** These two flags are set if the managers warn that the range is far larger, or hotter, than the other ranges. */
  readonly isTooLarge: boolean;
  readonly isTooHot: boolean;
}

export interface IndexView {
  readonly state: "ready" | "building" | "unknown";
  readonly percent: number;
  readonly readyReplicas: number;
  readonly replicas: number;
  /** The nodes that hold replicas of the table, but have not reported the state of their ordered indexes. */
  readonly silentNodes: readonly string[];
}

export interface RangesView {
  readonly distribution: "Hash" | "Range";
  /** The ranges in key order. Empty if `distribution` is `Hash`. */
  readonly ranges: readonly RangeView[] | null;
  /** null for a table without ordered keys. */
  readonly index: IndexView | null;
}

/** Asks for split keys that divide a table into `count` ranges with about equal bytes or key counts. */
export interface SplitRequest {
  readonly table: string;
  readonly count: number;
  readonly by: "bytes" | "keys";
}

export interface SplitProposal {
  /**
   * The proposed ranges, each with its estimated share of the table's keys and bytes, from 0 to 1.
   * Empty if no split key could be proposed. `notes` then says why.
   */
  readonly ranges: readonly { readonly firstKey: string; readonly keyShare: number; readonly byteShare: number }[];
  /** A fragment of a PikaTable with the split keys. Null if `ranges` is empty. */
  readonly yaml: string | null;
  readonly sampledKeys: number;
  readonly totalKeys: number;
  readonly notes: readonly string[];
}

export interface TableView extends Frame {
  readonly table: TableRow;
  readonly health: Health;
  readonly problems: readonly Problem[];
  readonly nodes: readonly NodeView[];
  /** null while the table is not placed, or the managers have not reported its slots. */
  readonly slots: SlotMap | null;
  readonly ranges: RangesView;
  readonly moves: MovesView | null;
  readonly quota: QuotaView | null;
  /** The table's share of each node's command thread, highest first. */
  readonly threadShares: readonly ThreadShareView[];
  /** In the order of their logins. */
  readonly users: readonly UserView[];
  /** The rate of key lookups by read commands, or null if it is not reported. The page uses it to explain a missing hit rate. */
  readonly lookupsPerSecond: number | null;
  /** null if the table is not archived. */
  readonly backup: BackupView | null;
  /** Each of these three lists is null if it is not known. `limitations` then says why. */
  readonly slowCommands: readonly SlowCommandView[] | null;
  readonly hotKeys: readonly HotKeyView[] | null;
  readonly largeKeys: readonly LargeKeyView[] | null;
  readonly history: History;
}

export interface EventView {
  /** Stays the same from one reply to the next. */
  readonly id: string;
  readonly atMs: number;
  /** When the last of its steps happened. Absent if the event is a single moment. */
  readonly untilMs?: number | undefined;
  readonly kind: "failover" | "handOver" | "election" | "move" | "backup" | "node" | "table" | "other";
  readonly severity: Severity;
  readonly text: string;
  /** The first few of the `tableCount` tables that the event concerns. */
  readonly tables: readonly string[];
  readonly tableCount: number;
  readonly node: string | null;
}

export interface EventsView extends Frame {
  /** Newest first. null: not reported. */
  readonly events: readonly EventView[] | null;
}

/** How many slots of one table a node holds. A replica that is still being copied counts in `follows`. */
export interface HoldingView {
  readonly table: string;
  readonly leads: number;
  readonly follows: number;
  /** The number of slots whose only replica is on this node. */
  readonly unreplicated: number;
}

export interface NodePageView extends Frame {
  readonly name: string;
  /** null if the node was retired, and only its events remain. */
  readonly node: NodeView | null;
  readonly health: Health;
  readonly problems: readonly Problem[];
  /** The 100 tables with the most replicas on this node. null: not reported. */
  readonly holdings: readonly HoldingView[] | null;
  /** Each table's share of this node's command thread, highest first. null: not reported. */
  readonly threadShares: readonly ThreadShareView[] | null;
  /** Newest first. null: not reported. */
  readonly events: readonly EventView[] | null;
  /** null for a retired node. */
  readonly history: History | null;
}

/** An action that the console can run. `node` is a node's name. A backup without `tables` covers all archived tables. */
export type Action =
  | { readonly kind: "handOver" | "undoHandOver" | "drain" | "undoDrain"; readonly node: string }
  | { readonly kind: "rebalance" | "cancelMoves" }
  | { readonly kind: "backUp"; readonly name: string; readonly tables?: readonly string[] | undefined };

export interface Preview {
  readonly title: string;
  readonly summary: string;
  /** What will move where, one line each. */
  readonly steps: readonly string[];
  readonly warnings: readonly string[];
  /** The reasons why the action cannot run now. */
  readonly blockers: readonly string[];
  /** The same action in a shell. */
  readonly command: string;
  /** YAML that the user can put in the manifests, as an alternative or a complement to the action. Null if there is none. */
  readonly manifest: Manifest | null;
  /** A single-use token that confirms exactly this preview. null if there is a blocker, or the console is read-only. */
  readonly confirmation: string | null;
}

export interface Confirmation {
  readonly confirmation: string;
}

export interface Outcome {
  readonly message: string;
}

/** A change for which the console only generates YAML, and which the user must apply. `maxBytes` is a quantity, such as `20Gi`. */
export type ManifestChange =
  | { readonly kind: "nodes"; readonly count: number }
  | { readonly kind: "replicas"; readonly table: string; readonly replicas: number }
  | { readonly kind: "mode"; readonly table: string; readonly mode: string }
  | {
      readonly kind: "quota";
      readonly table: string;
      readonly maxBytes?: string | undefined;
      readonly maxOpsPerSecond?: number | undefined;
      readonly evictionPolicy?: string | undefined;
    };

export interface Manifest {
  /** Where the YAML goes, and how it takes effect. */
  readonly advice: string;
  /** What the change deletes, if anything. */
  readonly warning?: string;
  readonly yaml: string;
}
