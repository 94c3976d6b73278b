/**
 * The Session interface, through which connection, server and cluster commands access the node.
 * clients/state/session.ts implements it.
 * It is split into small interfaces, to show what each family of commands can touch. None gives access to data, sockets or files.
 * Methods refuse by returning an error text (`ERR …`), and never by throwing.
 */

import type { Argv } from "../../base/argv.ts";
import type { WaitCounts, WaitLimits } from "../../calls/multi-slot/replica-waits.ts";
import type { TableView } from "../../calls/tables.ts";
import type { Command, LaterReply } from "../../commands/table/command.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { Topology, TopologyNode } from "../../meta/topology/topology.ts";
import type { Protocol, ReplyWriter } from "../../resp/reply.ts";
import type { SessionAcl } from "./acl/acl-port.ts";
import type { SentinelView } from "./cluster/sentinel-port.ts";
import type { SessionPubSub } from "./connection/pubsub-port.ts";
import type { SessionMonitor, SessionTracking } from "./connection/tracking-port.ts";
import type { SessionRestore } from "./restore-port.ts";
import type { SessionScripts } from "./scripting-port.ts";

/** The values of CLIENT SETNAME and CLIENT SETINFO. */
export interface ClientIdentity {
  /** CLIENT SETNAME; "" for none. */
  name: string;
  libraryName: string;
  libraryVersion: string;
}

/** Who the connection is and which table it sees. */
export interface SessionAccess {
  readonly table: {
    readonly id: TableId;
    readonly name: string;
    readonly slots: number;
    readonly ranges: TableView["ranges"];
    readonly isStandalone: boolean;
    readonly hasSentinelClients: boolean;
    readonly isRedis74: boolean;
    readonly modules: TableView["modules"];
    readonly limits: TableView["limits"];
  };
  /** `default`, the name of a table, the login of a table's user, or `admin`. */
  readonly userName: string;
  /** The number of the selected database. */
  readonly database: number;
  readonly isAuthenticated: boolean;
  /** Logged in as administrator: may enter any table, and see and close its clients. */
  readonly isAdmin: boolean;
  /** May change the node's settings and stop it. */
  readonly mayAdminister: boolean;
  /** Whether the cluster has more than one table. */
  readonly hasSeveralTables: boolean;
  /**
   * Whether the user exists and this connection may know that. A connection may know its own user, `admin`, and the users whose
   * clients it may see.
   */
  knowsUser(name: string): boolean;
  /** Runs SELECT. Returns undefined on success, or an error text. */
  select(database: string): string | undefined;
}

export type LoginCommand = "auth" | "hello";

/** MULTI and WATCH of a connection. */
export interface SessionTransaction {
  readonly isOpen: boolean;
  /** Whether EXEC is running the queued commands. They must not block. */
  readonly isExecuting: boolean;
  begin(): void;
  discard(): void;
  /** Runs EXEC and writes its whole reply. The transaction must be open. */
  execute(reply: ReplyWriter): void | Promise<LaterReply>;
  /** WATCH of the keys `argv[1…]`: writes OK or an error. */
  watch(argv: Argv, reply: ReplyWriter): void | Promise<LaterReply>;
  unwatch(): void;
}

export type ReplyMode = "on" | "off" | "skip";

/** The filter of CLIENT LIST and CLIENT KILL. An absent field matches all clients. */
export interface ClientFilter {
  readonly ids?: readonly number[];
  readonly address?: string;
  readonly localAddress?: string;
  readonly user?: string;
  readonly type?: string;
  readonly maxAgeSeconds?: number;
  /** Whether to exclude the calling connection (SKIPME). */
  readonly isSelfSkipped?: boolean;
}

/** The operations of the CLIENT command. They cover only those clients of this node that the calling connection may see. */
export interface ClientDirectory {
  /** Returns the text of CLIENT LIST: one line per matching client, each ending in LF. */
  list(filter: ClientFilter): string;
  /** Returns the calling connection's own line of CLIENT LIST. */
  own(): string;
  /** Closes the matching clients and returns their number. */
  kill(filter: ClientFilter): number;
  /** CLIENT UNBLOCK: whether that client was blocked. */
  unblock(id: number, how: "timeout" | "error"): boolean;
  pause(durationMs: number, what: "all" | "write"): void;
  unpause(): void;
}

/** The operations behind CONFIG GET and CONFIG SET. Parameter names are in lower case. */
export interface ConfigParameters {
  /** Names and values of the parameters that match any of the patterns (glob). */
  get(patterns: readonly string[]): ReadonlyMap<string, string>;
  /** Applies all changes or none. Returns undefined on success, or an error text. */
  set(changes: readonly (readonly [name: string, value: string])[]): string | undefined;
}

export interface SlowEntry {
  readonly id: number;
  /** Seconds since 1970. */
  readonly timeSeconds: number;
  readonly durationMicros: number;
  /** The shortened arguments in latin1. An overloaded node logs most commands, and strings cost it far less than buffers. */
  readonly args: readonly string[];
  readonly address: string;
  readonly clientName: string;
}

/** The slow commands of the tables that the connection could enter, newest first. */
export interface SlowLogView {
  list(limit: number): readonly SlowEntry[];
  readonly length: number;
  reset(): void;
}

export interface LatencySample {
  /** Seconds since 1970. */
  readonly timeSeconds: number;
  readonly durationMs: number;
}

/** The latency monitor's events for the connection's table, as the LATENCY command uses them. */
export interface LatencyEventsView {
  isOn(): boolean;
  /** Returns the samples by event name, oldest first. Every listed event has at least one sample. */
  list(): ReadonlyMap<string, { readonly samples: readonly LatencySample[]; readonly worstMs: number }>;
  /** Deletes an event's samples. Returns whether there were any. */
  reset(event: string): boolean;
}

/** COMMAND: all commands that the node knows. */
export interface CommandCatalog {
  list(): readonly Command<Session>[];
  /** Looks up a command by name, ignoring case. A subcommand is named `container|sub`. */
  named(name: string): Command<Session> | undefined;
}

/** CLUSTER: the topology as this node knows it. */
export interface ClusterView {
  readonly self: NodeId;
  current(): Topology;
  /** Returns the number of records in a slot of the connection's table, or undefined unless this node serves the slot now. */
  countRecords(slot: number): number | undefined;
  /**
   * Describes this node as a follower of the connection's table. `isFresh` is true if it can serve follower reads for all slots.
   * `offset` is the total number of log entries that it has applied in them.
   */
  describeFollowing(): { readonly isFresh: boolean; readonly offset: number };
  /** Whether the local node has no link to `node`. For the local node itself: whether it is cut off from its cluster. */
  isDown(node: NodeId): boolean;
  /** Returns the node to which the table's clients are directed: the first leader, in slot order, that is up. */
  findEntryNode(): TopologyNode | undefined;
  /**
   * Returns up to `limit` keys of a Redis hash slot, or none if this node does not lead it.
   * For a Range table, it searches the whole table on all leaders instead.
   */
  keysInRedisSlot(redisSlot: number, limit: number): Promise<readonly Buffer[]>;
}

/** How long the calls of a command took. */
export interface CommandLatency {
  readonly command: string;
  readonly callCount: number;
  /** A cumulative histogram: in each row, `count` calls took at most `micros` microseconds. */
  readonly cumulative: readonly (readonly [micros: number, count: number])[];
}

/** The counts for the reply to WAIT or WAITAOF, or an error text. Undefined if the client has left, and gets no reply. */
export type WaitOutcome = WaitCounts | string | undefined;

/** The node-level operations behind INFO, SHUTDOWN, SAVE, WAIT and similar commands. */
export interface NodeControl {
  /** Returns the text of INFO. `sections` are lower-case names. An empty list selects the default sections. */
  info(sections: readonly string[]): Promise<string>;
  /** Counts the keys of the connection's table. Returns undefined if a slot's leader does not answer in time. */
  countKeys(): Promise<number | undefined>;
  /** Returns the fields of one INFO section. The section `keyspace` has no counts. */
  infoLines(section: string): Readonly<Record<string, string | number>>;
  /** The node's availability zone, or "" if it has none. */
  zone(): string;
  /** The latencies of the commands that were called. */
  latencies(): readonly CommandLatency[];
  /** Returns V8's heap statistics as text. */
  describeHeap(): string;
  resetStatistics(): void;
  /** Begins an orderly stop. */
  shutdown(): void;
  setActiveExpiry(isOn: boolean): void;
  /** DEBUG SLEEP: resolves after `durationMs`. Unlike in Redis, it delays only the calling connection. */
  sleep(durationMs: number): Promise<void>;
  /**
   * WAIT and WAITAOF: blocks the connection until enough replicas have all its writes to its table. Inside MULTI it only counts.
   * The counts are the lowest among the slots that the connection wrote to.
   * If it wrote to no slot, or to too many to track, all of the table's slots are considered.
   */
  waitReplicas(limits: WaitLimits): Promise<WaitOutcome>;
  readonly sentinel: SentinelView;
  /** Returns the current time as whole milliseconds since 1970, plus the microseconds within that millisecond. */
  now(): { readonly ms: number; readonly micros: number };
  /** LASTSAVE: returns the time of the last durable flush or requested save, in seconds since 1970. */
  lastSaveSeconds(): number;
  /** Runs SAVE. Resolves to undefined once all writes are in the database, or to an error text. */
  save(): Promise<string | undefined>;
  /** Starts BGSAVE. Returns undefined on success, or an error text. */
  saveInBackground(): string | undefined;
  /** Requests a compaction for COMPACT. Returns undefined if it will run, or an error text. */
  compact(): string | undefined;
}

export interface Session {
  readonly id: number;
  readonly protocol: Protocol;
  setProtocol(protocol: Protocol): void;
  readonly identity: ClientIdentity;
  readonly access: SessionAccess;
  readonly acl: SessionAcl;
  readonly transaction: SessionTransaction;
  readonly pubsub: SessionPubSub;
  /** Whether the connection is subscribed to any channel or pattern. */
  readonly isSubscribed: boolean;
  readonly clients: ClientDirectory;
  readonly config: ConfigParameters;
  readonly slowLog: SlowLogView;
  readonly latencyEvents: LatencyEventsView;
  readonly tracking: SessionTracking;
  readonly monitor: SessionMonitor;
  readonly commands: CommandCatalog;
  readonly cluster: ClusterView;
  /** Whether the connection came in on the port for clients outside the cluster's network. */
  readonly isExternal: boolean;
  /** Set by READONLY. A follower may then answer the connection's reads. */
  isReadOnly: boolean;
  readonly node: NodeControl;
  readonly scripts: SessionScripts;
  readonly restore: SessionRestore;
  /**
   * Logs in, for AUTH or HELLO. Returns undefined on success, or an error text.
   * `user` is a table name, a user's login or `admin`. Undefined means the table `default`.
   */
  login(command: LoginCommand, user: string | undefined, password: Buffer): string | undefined;
  setReplyMode(mode: ReplyMode): void;
  setNoEvict(isOn: boolean): void;
  /** Whether CLIENT NO-TOUCH is on. */
  isNoTouch: boolean;
  /** Closes the connection after all its replies so far have been sent. */
  closeAfterReply(): void;
  /** RESET: restores the state of a new connection. */
  reset(): void;
}
