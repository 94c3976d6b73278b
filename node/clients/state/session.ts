/**
 * ClientSession implements the Session interface. It holds all of a connection's state except the socket.
 * Services that all connections share, such as CONFIG, are passed in.
 * Those that depend on the connection's table and rights are created for each session.
 */

import type { Lane } from "../../calls/lane.ts";
import type { Tables, TableView } from "../../calls/tables.ts";
import { type DecoderLimits, FULL_LIMITS, UNAUTHENTICATED_LIMITS } from "../../resp/limits.ts";
import type { Protocol } from "../../resp/reply.ts";
import { Access, describeRefusedLogin, isRefusal } from "../auth/access.ts";
import type { RefusedLogin } from "../auth/acl-log.ts";
import type { SessionAcl } from "../commands/acl/acl-port.ts";
import type { SessionMonitor, SessionTracking } from "../commands/connection/tracking-port.ts";
import type { SessionRestore } from "../commands/restore-port.ts";
import type { SessionScripts } from "../commands/scripting-port.ts";
import type {
  ClientDirectory,
  ClientIdentity,
  ClusterView,
  CommandCatalog,
  ConfigParameters,
  LatencyEventsView,
  LoginCommand,
  NodeControl,
  ReplyMode,
  Session,
  SlowLogView,
} from "../commands/session.ts";
import type { Subscriber } from "../pubsub/subscriber.ts";
import type { ReplicaWait } from "./replica-wait.ts";
import { Transaction } from "./transactions.ts";
import { Visitor, type Visitors } from "./visits.ts";
import { WrittenSlots } from "./written-slots.ts";

/** The services that all sessions share, and the factories for each session's own views. */
export interface SessionServices {
  readonly tables: Tables;
  readonly visitors: Visitors;
  readonly newLane: () => Lane;
  readonly config: ConfigParameters;
  readonly commands: CommandCatalog;
  readonly noteRefusedLogin: (clientId: number, attempt: RefusedLogin) => void;
  readonly aclOf: (session: ClientSession) => SessionAcl;
  readonly subscriberOf: (session: ClientSession) => Subscriber;
  readonly clientsOf: (session: ClientSession) => ClientDirectory;
  readonly slowLogOf: (session: ClientSession) => SlowLogView;
  readonly latencyEventsOf: (session: ClientSession) => LatencyEventsView;
  readonly trackingOf: (session: ClientSession) => SessionTracking;
  readonly monitorOf: (session: ClientSession) => SessionMonitor;
  readonly clusterOf: (session: ClientSession) => ClusterView;
  readonly scriptsOf: (session: ClientSession) => SessionScripts;
  readonly restoreOf: (session: ClientSession) => SessionRestore;
  readonly nodeOf: (session: ClientSession) => NodeControl;
}

/** A connection as a target of push messages, such as pub/sub messages and invalidations. */
export interface PushReceiver {
  /**
   * Sends complete RESP values at the end of a turn. `bytes` must not change afterwards, and may be shared with other
   * connections. A push follows the replies to all earlier commands, except that it overtakes a blocked command.
   * It counts towards the output limits. If a push must wait for the log, call this from `Turn.whenSafe`.
   */
  push(bytes: Buffer): void;
  close(why?: string): void;
}

export class ClientSession implements Session {
  readonly id: number;
  readonly access: Access;
  readonly lane: Lane;
  readonly transaction: Transaction;
  /** The slots that the connection has written to, for WAIT. */
  readonly written = new WrittenSlots();
  readonly identity: ClientIdentity = { name: "", libraryName: "", libraryVersion: "" };
  /** The session's Connection, which sets this field itself. */
  receiver: PushReceiver | undefined;
  protocol: Protocol = 2;
  replyMode: ReplyMode = "on";
  isClosing = false;
  /** Once set, no command runs any more, and each gets this error. */
  refusal: string | undefined = undefined;
  isExternal = false;
  isReadOnly = false;
  /** How many cache misses the current follower read has had. */
  missCount = 0;
  /** The client's last WAIT or WAITAOF, which may have ended. */
  wait: ReplicaWait | undefined;
  isSubscribed = false;
  isNoEvict = false;
  isNoTouch = false;
  /** The table that this connection may use during a restore, after its PKRESTORE BEGIN. */
  restoredTable: TableView | undefined;
  readonly #services: SessionServices;
  #subscriber: Subscriber | undefined;
  #visitor: Visitor | undefined;
  #clients: ClientDirectory | undefined;
  #slowLog: SlowLogView | undefined;
  #tracking: SessionTracking | undefined;
  #monitor: SessionMonitor | undefined;
  #cluster: ClusterView | undefined;
  #node: NodeControl | undefined;
  #modeAfterSkip: ReplyMode = "on";

  constructor(id: number, services: SessionServices, isRemote = false) {
    this.id = id;
    this.#services = services;
    this.access = new Access(services.tables, isRemote);
    this.lane = services.newLane();
    this.transaction = new Transaction(this);
  }

  get config(): ConfigParameters {
    return this.#services.config;
  }

  get commands(): CommandCatalog {
    return this.#services.commands;
  }

  get acl(): SessionAcl {
    return this.#services.aclOf(this);
  }

  get pubsub(): Subscriber {
    this.#subscriber ??= this.#services.subscriberOf(this);
    return this.#subscriber;
  }

  get visitor(): Visitor {
    this.#visitor ??= new Visitor(this, this.#services.visitors);
    return this.#visitor;
  }

  get clients(): ClientDirectory {
    this.#clients ??= this.#services.clientsOf(this);
    return this.#clients;
  }

  get slowLog(): SlowLogView {
    this.#slowLog ??= this.#services.slowLogOf(this);
    return this.#slowLog;
  }

  get latencyEvents(): LatencyEventsView {
    return this.#services.latencyEventsOf(this);
  }

  get tracking(): SessionTracking {
    this.#tracking ??= this.#services.trackingOf(this);
    return this.#tracking;
  }

  get monitor(): SessionMonitor {
    this.#monitor ??= this.#services.monitorOf(this);
    return this.#monitor;
  }

  get isMonitor(): boolean {
    return this.#monitor?.isOn === true;
  }

  get cluster(): ClusterView {
    this.#cluster ??= this.#services.clusterOf(this);
    return this.#cluster;
  }

  get scripts(): SessionScripts {
    return this.#services.scriptsOf(this);
  }

  get restore(): SessionRestore {
    return this.#services.restoreOf(this);
  }

  get node(): NodeControl {
    this.#node ??= this.#services.nodeOf(this);
    return this.#node;
  }

  /**
   * Called when the connection's table does not exist. Switches to a new table of the same name, unless a MULTI or WATCH is open
   * on the old table.
   */
  findTable(): void {
    if (!this.transaction.isOpen && !this.transaction.isWatching) this.access.refresh();
  }

  /** Whether the client has ever sent WAIT or WAITAOF. */
  get hasWaited(): boolean {
    return this.wait !== undefined;
  }

  /** The decoder's limits for this connection. They are stricter before authentication. */
  get limits(): DecoderLimits {
    if (!this.access.table.exists) this.findTable();
    return this.access.isAuthenticated ? FULL_LIMITS : UNAUTHENTICATED_LIMITS;
  }

  login(command: LoginCommand, user: string | undefined, password: Buffer): string | undefined {
    const { userName } = this.access;
    const error = this.access.authenticate(user, password);
    if (this.access.userName !== userName && !this.access.isAdmin) this.#subscriber?.revoke();
    if (this.access.userName !== userName && this.access.user !== undefined) this.#monitor?.end();
    if (error === undefined) this.#visitor?.follow();
    if (error === undefined || !isRefusal(error)) return error;
    const attempt = describeRefusedLogin(this.#services.tables, command, { user, password });
    this.#services.noteRefusedLogin(this.id, attempt);
    return error;
  }

  setProtocol(protocol: Protocol): void {
    this.protocol = protocol;
  }

  setReplyMode(mode: ReplyMode): void {
    // If this command directly follows CLIENT REPLY SKIP, its own reply is being skipped.
    // Store the new mode, and let `endSkip` apply it.
    if (this.replyMode === "skip" && mode !== "on") this.#modeAfterSkip = mode;
    else this.replyMode = mode;
  }

  /** Ends CLIENT REPLY SKIP. Called after the command whose reply was skipped. */
  endSkip(): void {
    this.replyMode = this.#modeAfterSkip;
    this.#modeAfterSkip = "on";
  }

  setNoEvict(isOn: boolean): void {
    this.isNoEvict = isOn;
  }

  closeAfterReply(): void {
    this.isClosing = true;
  }

  reset(): void {
    this.transaction.discard();
    this.#subscriber?.reset();
    this.#tracking?.disable();
    this.#monitor?.end();
    this.access.reset();
    this.identity.name = "";
    this.protocol = 2;
    this.isReadOnly = false;
    this.replyMode = "on";
    this.#modeAfterSkip = "on";
    this.isNoEvict = false;
    this.isNoTouch = false;
    this.restoredTable = undefined;
  }

  /** Releases the closed connection's transaction, calls, tracking, MONITOR and subscriptions. */
  release(): void {
    this.transaction.discard();
    this.wait?.close();
    this.lane.close();
    this.#tracking?.disable();
    this.#monitor?.end();
    this.pubsub.release();
  }
}
