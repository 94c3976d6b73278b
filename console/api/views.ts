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

/** What every view has. */
export interface Frame {
  readonly nowMs: number;
  readonly cluster: ClusterInfo;
  /** Set while the managers do not answer. The rest of the view is then what they said last, or empty. */
  readonly outage: Outage | null;
  /** What this cluster cannot show and why, such as latency before version 0.3.0. */
  readonly limitations: readonly string[];
}

export interface ClusterInfo {
  readonly name: string;
  /** For people: `local`, or the context and the namespace. */
  readonly place: string;
  readonly program: "pika" | "kubectl pika";
  readonly consoleVersion: string;
  readonly isReadOnly: boolean;
  /** It is read-only because its user has only the read-only token. */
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
  /** The tables and nodes that cause it or suffer from it, at most 20 of each. */
  readonly tables: readonly string[];
  readonly nodes: readonly string[];
  /** An action of the console that helps. */
  readonly action?: Action;
}

/** Columns of equal length, oldest first, about one sample a second. A row of nulls marks a gap. */
export interface History {
  readonly timesMs: readonly number[];
  readonly opsPerSecond: readonly (number | null)[];
  readonly errorsPerSecond: readonly (number | null)[];
  readonly p50Ms: readonly (number | null)[];
  readonly p99Ms: readonly (number | null)[];
  /** Always null for a table. */
  readonly memoryBytes: readonly (number | null)[];
  /** For a table, this is its size. */
  readonly diskBytes: readonly (number | null)[];
  /** Only tables have these three. `hitShare` is null while no key is read. */
  readonly clients: readonly (number | null)[];
  readonly hitShare: readonly (number | null)[];
  readonly evictionsPerSecond: readonly (number | null)[];
}

/** `busy`: its main thread is blocked. `down`: most of its peers have lost it, or it sends no heartbeats. */
export type NodeCondition = "ready" | "starting" | "busy" | "down" | "unknown";

export interface NodeView {
  readonly id: string;
  readonly name: string;
  /** Where clients connect. */
  readonly address: string;
  readonly machine: string | null;
  readonly zone: string | null;
  readonly condition: NodeCondition;
  /** For a busy node, such as `blocked for 4 s by LTRIM on table orders`. */
  readonly blockage: string | null;
  readonly isDraining: boolean;
  /** It has handed over what it led, and leads nothing until that is undone or it restarts. */
  readonly areLeadersEvicted: boolean;
  readonly version: string;
  readonly engine: string | null;
  readonly leads: number;
  readonly replicas: number;
  /** The commands that it executes. A node before 0.4.0 reports those of its own clients instead. */
  readonly opsPerSecond: number | null;
  readonly p99Ms: number | null;
  readonly clients: number | null;
  readonly busyPercent: number | null;
  /** A node before 0.4.0 includes mapped files, and reports no limit. */
  readonly memoryBytes: number | null;
  readonly memoryLimitBytes: number | null;
  /** What its data take, and that plus what it may still write. */
  readonly diskBytes: number | null;
  readonly diskLimitBytes: number | null;
  /** Such as `full in 12 days`. Null if the disk is not filling, or if too little is known. */
  readonly diskForecast: string | null;
}

export interface TableRow {
  readonly name: string;
  readonly level: HealthLevel;
  /** A word or two: `ready`, `degraded`, `unavailable`, `full`, `throttled`, `restoring`, `waiting`, `filling`, `lagging`, `stalled`, `unknown`. */
  readonly state: string;
  /** `asynchronous`, `consistent`, or `becoming` one of them. */
  readonly mode: string;
  /** False: anybody who reaches a node can log in as the table. */
  readonly hasPassword: boolean;
  readonly slots: number;
  readonly replicas: number;
  readonly keys: number;
  readonly bytes: number;
  readonly opsPerSecond: number | null;
  readonly errorsPerSecond: number | null;
  readonly p99Ms: number | null;
  /** Log entries that the slowest follower of any slot lacks. Only a TableView has it. */
  readonly lagEntries: number | null;
  /** `bytes` over `quota.maxBytes`; null without that limit. */
  readonly quotaShare: number | null;
  /** How alarming `quotaShare` is. A cache is meant to stay at its limit. */
  readonly quotaLevel: Severity;
  /** Its share of the thread on the node where that is highest, from 0 to 1. null: not reported. */
  readonly threadShare: number | null;
  readonly priority: "Low" | "Normal" | "High";
  /** The modules that it names to clients. */
  readonly modules: readonly string[];
  /** Null for a table that takes writes. */
  readonly writes: "read-only" | "becoming read-only" | "becoming writable" | "standby" | null;
  /** Null for a table that is no standby, and for a promoted one whose `replicaOf` was removed. */
  readonly standby: StandbyView | null;
  readonly movingSlots: number;
}

export interface StandbyView {
  /** `waiting`, `filling`, `following`, `repairing`, `promoting` or `promoted`. */
  readonly state: string;
  /** The source's table and archive. Null if the managers do not know them. */
  readonly source: string | null;
  /** The source's moment that the table has. Null while there is none. */
  readonly reachedMs: number | null;
  /** It includes the delay. */
  readonly lagSeconds: number | null;
  readonly delaySeconds: number;
  readonly promotedMs: number | null;
  readonly copy: { readonly doneSlots: number; readonly totalSlots: number; readonly copiedBytes: number } | null;
}

export interface MoveView {
  readonly table: string;
  readonly slot: number;
  readonly from: string;
  /** null: the replica is only removed. */
  readonly to: string | null;
  readonly bytes: number;
  readonly copiedBytes: number;
  readonly stage: "planned" | "copying" | "handingOver" | "removing";
}

export interface MovesView {
  readonly sentence: string;
  /** These four are of the whole cluster. `percent` is 100 at rest. */
  readonly running: number;
  readonly pending: number;
  readonly percent: number;
  readonly isBalanced: boolean;
  /** The running moves, then the pending ones; at most 100. A TableView has only the table's. */
  readonly moves: readonly MoveView[];
}

export interface BackupView {
  readonly health: "healthy" | "starting" | "failing" | "unknown";
  readonly problem: string | null;
  /** The times that can be restored, oldest first. */
  readonly windows: readonly { readonly fromMs: number; readonly untilMs: number }[];
  readonly lastBaseCopyMs: number | null;
  /** The last periodic check of the archive: `pending` before the first has finished, and null if they are off. */
  readonly check: { readonly timeMs: number; readonly result: "Passed" | "Failed" } | "pending" | null;
  /** While a table's base copy is being made. */
  readonly copy: { readonly doneSlots: number; readonly totalSlots: number } | null;
  /** The newest 20, newest first. */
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
  /** Without retired ones, in the order of zone, machine and name. */
  readonly nodes: readonly NodeView[];
  readonly desiredNodes: number | null;
  /** In the order of their names. */
  readonly tables: readonly TableRow[];
  /** null where the cluster cannot move slots, or the managers do not know yet. */
  readonly moves: MovesView | null;
  /** null without `spec.backup`. */
  readonly backup: BackupView | null;
  readonly history: History;
}

/** `degraded`: it has too few replicas in sync. `offline`: no leader serves it. */
export type SlotState = "ok" | "moving" | "degraded" | "offline";

/** Columns, indexed by slot. Nodes are indexes into `nodes`. */
export interface SlotMap {
  readonly nodes: readonly string[];
  /** -1: none. */
  readonly leader: readonly number[];
  readonly followers: readonly (readonly number[])[];
  readonly state: readonly SlotState[];
  /** Each is null where the cluster does not report it. */
  readonly bytes: readonly number[] | null;
  readonly opsPerSecond: readonly number[] | null;
  readonly lagEntries: readonly number[] | null;
}

/** A table's share of a node's thread. `name` is the table's or the node's, depending on the list. */
export interface ThreadShareView {
  readonly name: string;
  /** From 0 to 1. null: not reported. */
  readonly share: number | null;
}

export interface QuotaView {
  readonly maxBytes: number | null;
  readonly maxOpsPerSecond: number | null;
  /** At each node. */
  readonly maxConnections: number | null;
  readonly evictionPolicy: string;
  readonly usedBytes: number;
  readonly opsPerSecond: number | null;
  /** Since each node started. */
  readonly evictedKeys: number | null;
  readonly isFull: boolean;
  readonly isThrottled: boolean;
}

export interface UserView {
  /** The name that AUTH takes. */
  readonly login: string;
  /** False: ACL SETUSER created it. */
  readonly isDeclared: boolean;
  /** As ACL LIST shows them, without passwords, and escaped like keys. null: not reported. */
  readonly rules: string | null;
  /** It is switched on, and accepts any password. */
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
  /** Its first 256 bytes. `isCut` says that it has more. */
  readonly key: string;
  readonly isCut: boolean;
  readonly database: number;
  readonly slot: number;
}

export interface HotKeyView extends KeyView {
  /** Estimates from samples. `share` is of all uses of the table's keys, from 0 to 1. */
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
  /** The managers warn that it is far larger, or hotter, than the others. */
  readonly isTooLarge: boolean;
  readonly isTooHot: boolean;
}

export interface IndexView {
  readonly state: "ready" | "building" | "unknown";
  readonly percent: number;
  readonly readyReplicas: number;
  readonly replicas: number;
  /** Nodes that have replicas and report nothing about their indexes. */
  readonly silentNodes: readonly string[];
}

export interface RangesView {
  readonly distribution: "Hash" | "Range";
  /** In the order of their keys; empty for a hash table. */
  readonly ranges: readonly RangeView[] | null;
  /** null for a table without ordered keys. */
  readonly index: IndexView | null;
}

/** `count` ranges, even in bytes or in keys. */
export interface SplitRequest {
  readonly table: string;
  readonly count: number;
  readonly by: "bytes" | "keys";
}

export interface SplitProposal {
  /** The shares are estimates, from 0 to 1. Empty if the data allow no split key; `notes` then says why. */
  readonly ranges: readonly { readonly firstKey: string; readonly keyShare: number; readonly byteShare: number }[];
  /** A part of a PikaTable; null without ranges. */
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
  /** null while the table is not placed, or the managers have not given its slots. */
  readonly slots: SlotMap | null;
  readonly ranges: RangesView;
  readonly moves: MovesView | null;
  readonly quota: QuotaView | null;
  /** By node, the highest first. */
  readonly threadShares: readonly ThreadShareView[];
  /** In the order of their logins. */
  readonly users: readonly UserView[];
  /** Keys that reads look up, which distinguishes a table without reads from one whose hit rate is not reported. */
  readonly lookupsPerSecond: number | null;
  /** null if the table is not archived. */
  readonly backup: BackupView | null;
  /** Each is null where it is not known; `limitations` then says why. */
  readonly slowCommands: readonly SlowCommandView[] | null;
  readonly hotKeys: readonly HotKeyView[] | null;
  readonly largeKeys: readonly LargeKeyView[] | null;
  readonly history: History;
}

export interface EventView {
  /** Stays the same from one reply to the next. */
  readonly id: string;
  readonly atMs: number;
  readonly kind: "failover" | "election" | "move" | "backup" | "node" | "table" | "other";
  readonly severity: Severity;
  readonly text: string;
  /** The first few of the `tableCount` tables that it concerns. */
  readonly tables: readonly string[];
  readonly tableCount: number;
  readonly node: string | null;
}

export interface EventsView extends Frame {
  /** Newest first. */
  readonly events: readonly EventView[];
}

/** A node's slots of one table. A replica that is still being copied counts as followed. */
export interface HoldingView {
  readonly table: string;
  readonly leads: number;
  readonly follows: number;
  /** Slots of which no other node has a replica. */
  readonly unreplicated: number;
}

export interface NodePageView extends Frame {
  readonly name: string;
  /** null: it was retired, and only its events remain. */
  readonly node: NodeView | null;
  readonly health: Health;
  readonly problems: readonly Problem[];
  /** The 100 tables of which it has most replicas. null: not reported. */
  readonly holdings: readonly HoldingView[] | null;
  /** By table, the highest first. null: not reported. */
  readonly threadShares: readonly ThreadShareView[] | null;
  /** Newest first. null: not reported. */
  readonly events: readonly EventView[] | null;
  /** null for a retired node. */
  readonly history: History | null;
}

/** `node` is a name. A backup without `tables` has all archived tables. */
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
  /** Why it cannot be done now. */
  readonly blockers: readonly string[];
  /** The same action in a shell. */
  readonly command: string;
  /** What to put in the manifests, instead or as well. */
  readonly manifest: Manifest | null;
  /** Confirms exactly this preview, once. null if there is a blocker, or the console is read-only. */
  readonly confirmation: string | null;
}

export interface Confirmation {
  readonly confirmation: string;
}

export interface Outcome {
  readonly message: string;
}

/** A change that the console never makes itself. `maxBytes` is a quantity, such as `20Gi`. */
export type ManifestChange =
  | { readonly kind: "nodes"; readonly count: number }
  | { readonly kind: "replicas"; readonly table: string; readonly replicas: number }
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
