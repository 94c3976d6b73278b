/**
 * The port Session: what the commands of the connection, the server and the cluster may see and do.
 * Implemented by clients/state/session.ts. It is a handful of narrow parts, so that each family of commands says by what
 * it uses what it can touch; none of them gives access to data, sockets or files.
 * Refusals are error texts (`ERR …`), never thrown.
 */

import type { Argv } from "../../base/argv.ts";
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

/** What a connection said about itself. */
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
  /** The selected one of the table's numbered databases. */
  readonly database: number;
  readonly isAuthenticated: boolean;
  /** Logged in as administrator: may enter any table, and see and close its clients. */
  readonly isAdmin: boolean;
  /** May change the node's settings and stop it. */
  readonly mayAdminister: boolean;
  /** Whether the cluster has more than one table. */
  readonly hasSeveralTables: boolean;
  /** Whether there is such a user, as far as the connection may know: its own, `admin`, and those whose clients it may see. */
  knowsUser(name: string): boolean;
  /** SELECT: undefined, or the error. */
  select(database: string): string | undefined;
}

export type LoginCommand = "auth" | "hello";

/** MULTI and WATCH of a connection. */
export interface SessionTransaction {
  readonly isOpen: boolean;
  /** Whether a command runs as part of EXEC: none waits then. */
  readonly isExecuting: boolean;
  begin(): void;
  discard(): void;
  /** EXEC, in an open transaction: writes the whole reply. */
  execute(reply: ReplyWriter): void | Promise<LaterReply>;
  /** WATCH of the keys `argv[1…]`: writes OK or an error. */
  watch(argv: Argv, reply: ReplyWriter): void | Promise<LaterReply>;
  unwatch(): void;
}

export type ReplyMode = "on" | "off" | "skip";

/** Which clients CLIENT LIST and CLIENT KILL mean; absent parts match all. */
export interface ClientFilter {
  readonly ids?: readonly number[];
  readonly address?: string;
  readonly localAddress?: string;
  readonly user?: string;
  readonly type?: string;
  readonly maxAgeSeconds?: number;
  /** The connection that asks is left alone. */
  readonly isSelfSkipped?: boolean;
}

/** The clients of this node, as far as the connection's table and rights let it see. */
export interface ClientDirectory {
  /** One line a client, each ended by LF, as CLIENT LIST prints them. */
  list(filter: ClientFilter): string;
  /** The connection's own line. */
  own(): string;
  /** Closes clients; how many. */
  kill(filter: ClientFilter): number;
  /** CLIENT UNBLOCK: whether that client was blocked. */
  unblock(id: number, how: "timeout" | "error"): boolean;
  pause(durationMs: number, what: "all" | "write"): void;
  unpause(): void;
}

/** CONFIG. Names are lower case. */
export interface ConfigParameters {
  /** Names and values of the parameters that match any of the patterns (glob). */
  get(patterns: readonly string[]): ReadonlyMap<string, string>;
  /** Sets all or none: undefined, or the error. */
  set(changes: readonly (readonly [name: string, value: string])[]): string | undefined;
}

export interface SlowEntry {
  readonly id: number;
  /** Seconds since 1970. */
  readonly timeSeconds: number;
  readonly durationMicros: number;
  /** The arguments, shortened. */
  readonly args: readonly Buffer[];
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

/** The events of latency in the connection's table. */
export interface LatencyEventsView {
  isOn(): boolean;
  /** By the name of the event. The oldest sample comes first, and there is at least one. */
  list(): ReadonlyMap<string, { readonly samples: readonly LatencySample[]; readonly worstMs: number }>;
  /** Whether there was such an event. */
  reset(event: string): boolean;
}

/** COMMAND: all commands that the node knows. */
export interface CommandCatalog {
  list(): readonly Command<Session>[];
  /** By name in any case, `container|sub` for a subcommand. */
  named(name: string): Command<Session> | undefined;
}

/** CLUSTER: the topology as this node knows it. */
export interface ClusterView {
  readonly self: NodeId;
  current(): Topology;
  /** Records in a slot of the connection's table that this node leads; undefined where it does not lead it. */
  countRecords(slot: number): number | undefined;
  /** Whether this node answers reads of all slots as a follower, and how many entries of their logs it has executed. */
  describeFollowing(): { readonly isFresh: boolean; readonly offset: number };
  /** Whether this node has no link to that one. */
  isDown(node: NodeId): boolean;
  /** The one node that clients of the connection's table are sent to: the leader of its first slot whose leader is up. */
  findEntryNode(): TopologyNode | undefined;
  /** Keys of a Redis slot that this node leads, at most `limit`. In a Range table: those of the whole table. */
  keysInRedisSlot(redisSlot: number, limit: number): Promise<readonly Buffer[]>;
}

/** How long the calls of a command took. */
export interface CommandLatency {
  readonly command: string;
  readonly callCount: number;
  /** How many calls took at most so many microseconds. */
  readonly cumulative: readonly (readonly [micros: number, count: number])[];
}

export interface SyncCounts {
  readonly leaders: number;
  readonly followers: number;
}

/** What the node does for administrators, and what it reports about itself. */
export interface NodeControl {
  /** The text of INFO's sections (lower case; empty: the default ones). */
  info(sections: readonly string[]): Promise<string>;
  /** The lines of one of INFO's sections, but for the keyspace. */
  infoLines(section: string): Readonly<Record<string, string | number>>;
  /** The node's availability zone, or "" if it has none. */
  zone(): string;
  /** The latencies of the commands that were called. */
  latencies(): readonly CommandLatency[];
  /** What V8 says of its heap. */
  describeHeap(): string;
  resetStatistics(): void;
  /** Begins an orderly stop. */
  shutdown(): void;
  setActiveExpiry(isOn: boolean): void;
  /** Resolves after a time; DEBUG SLEEP holds its connection only. */
  sleep(durationMs: number): Promise<void>;
  /**
   * Number of followers that have all that this connection wrote to its table, the smallest of the slots it wrote to
   * (all of the table where it wrote to none or to many); waits for `count` up to a time (0: for ever).
   */
  waitReplicas(count: number, timeoutMs: number): Promise<number>;
  /** WAITAOF: as `waitReplicas`, but a write counts where it is synced to disk. `leaders` is 1 if all its leaders have synced it. */
  waitSynced(wanted: SyncCounts, timeoutMs: number): Promise<SyncCounts>;
  readonly sentinel: SentinelView;
  /** Milliseconds since 1970 (whole) and the microseconds of that millisecond. */
  now(): { readonly ms: number; readonly micros: number };
  /** LASTSAVE: when the last batch was durable in the database, or the last save that was asked for, seconds since 1970. */
  lastSaveSeconds(): number;
  /** SAVE: undefined once all is in the database, or the error. */
  save(): Promise<string | undefined>;
  /** BGSAVE: undefined where it has begun, or the error. */
  saveInBackground(): string | undefined;
  /** COMPACT: undefined if it will run, or the error. */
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
  /** Whether it listens to any channel or pattern. */
  readonly isSubscribed: boolean;
  readonly clients: ClientDirectory;
  readonly config: ConfigParameters;
  readonly slowLog: SlowLogView;
  readonly latencyEvents: LatencyEventsView;
  readonly tracking: SessionTracking;
  readonly monitor: SessionMonitor;
  readonly commands: CommandCatalog;
  readonly cluster: ClusterView;
  /** Whether it came in on the port for clients outside the cluster's network. */
  readonly isExternal: boolean;
  /** After READONLY: a follower may answer its reads. */
  isReadOnly: boolean;
  readonly node: NodeControl;
  readonly scripts: SessionScripts;
  readonly restore: SessionRestore;
  /**
   * AUTH: undefined when the password is right, else the error. `user` is a table's name, a user's login or `admin`;
   * undefined: the table `default`.
   */
  login(command: LoginCommand, user: string | undefined, password: Buffer): string | undefined;
  setReplyMode(mode: ReplyMode): void;
  setNoEvict(isOn: boolean): void;
  /** After CLIENT NO-TOUCH ON. */
  isNoTouch: boolean;
  /** Closes the connection once all that was replied is sent. */
  closeAfterReply(): void;
  /** RESET: as after connecting. */
  reset(): void;
}
