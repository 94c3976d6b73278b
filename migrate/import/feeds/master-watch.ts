/**
 * Listens to the changes of one master, or of a whole table through one of its nodes. It never writes.
 * It uses two connections to the same process. `listener` subscribes, and receives the announcements of changed keys.
 * `control` enables CLIENT TRACKING and polls the server's state. If either connection fails, the watch ends.
 * If the server cannot redirect tracking messages, `listener` enables tracking itself, in RESP3.
 */

import { randomUUID } from "node:crypto";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { Address } from "../../../operator/redis/address.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import type { Connection } from "../../../operator/redis/connection.ts";
import { type ClusterNode, interrupted, openLink, toError } from "../../../operator/redis/link.ts";
import { ErrorReply, type Reply } from "../../../operator/redis/reply-parser.ts";
import { errorReplyOf, fieldsOf, itemsOf, unlessRefused } from "../../../operator/redis/server.ts";
import { unfit } from "../preflight.ts";
import { EventCoverage } from "./event-coverage.ts";
import { countCallsIn, countKeysIn, findSilentWrite, type Info, type MasterState, parseInfo } from "./master-state.ts";
import { parseSlotMap, type SlotMap } from "./slot-map.ts";

export type SourceKind = "server" | "cluster" | "table";

export interface WatchDeps {
  readonly address: Address;
  readonly kind: SourceKind;
  readonly clock: Clock;
  onKeys(keys: readonly Buffer[], database: number | undefined): void;
  /** Called when keys may have changed and it is not known which, for example after a flush or a lost connection. */
  onDoubt(reason: string): void;
}

interface Pair {
  readonly control: Connection;
  readonly listener: Connection;
  /** The reply to INFO server. */
  readonly info: Info;
}

const REPLY_BYTES = 16 * 1024 * 1024;
/**
 * The size limit of an invalidation message, enough for about half a million keys.
 * Redis puts all keys of one event-loop iteration in one message.
 */
const MESSAGE_BYTES = 64 * 1024 * 1024;
/**
 * The watch needs two connections to the same server process, and opens at most this many to get them.
 * Behind a load balancer with N servers, N + 1 connections always suffice.
 */
const MAX_CONNECTIONS = 256;
const TRACKING_CHANNEL = "__redis__:invalidate";
const EVENT_PATTERNS = ["__keyspace@*__:*", "__keyevent@*__:*"];
const EVENT_CHANNEL = /^__key(space|event)@(\d+)__:/;

export class MasterWatch {
  readonly name: string;
  readonly #node: ClusterNode;
  readonly #deps: WatchDeps;
  readonly #connections = new Set<Connection>();
  #pair: Pair | undefined;
  /** Checks that keyspace events are enabled for all writes. Undefined if CLIENT TRACKING is used instead of keyspace events. */
  #coverage: EventCoverage | undefined;
  /** The connection that has tracking switched on. */
  #tracking: Connection | undefined;
  #trackingRefusal = "";
  /** True if the user's ACL allows only some keys. Tracking then does not announce the other keys. */
  #hidesKeys = false;
  #hasCounters = true;
  #state: MasterState | undefined;
  #silentWrite: string | undefined;
  #closedBy: unknown;

  constructor(node: ClusterNode, deps: WatchDeps) {
    this.name = `${node.host}:${node.port}`;
    this.#node = node;
    this.#deps = deps;
  }

  get usesEvents(): boolean {
    return this.#coverage !== undefined;
  }

  /** A message for the user if this master's keys can change without the import noticing. Otherwise undefined. */
  get gap(): string | undefined {
    if (!this.#hasCounters) return `${this.name} has no INFO commandstats, so a SWAPDB would go unnoticed`;
    if (this.#hidesKeys) return "the source's user may read only some keys, and may not be told of the others";
    return this.silentWriteGap;
  }

  /**
   * A message for the user if the master may have run writes without a change notification,
   * such as BITFIELD. Otherwise undefined.
   */
  get silentWriteGap(): string | undefined {
    if (this.#silentWrite) return `${this.name} has run ${this.#silentWrite}, which does not announce all its changes`;
    const gap = this.#coverage?.gap;
    return gap && `at ${this.name}, ${gap}`;
  }

  /**
   * Connects to the master and subscribes to its changes. Once this resolves, every later change is reported.
   * @throws OperatingError `Unfit` if the master cannot report its changes, or a connection error.
   */
  async open(): Promise<void> {
    const pair = await this.#connectPair();
    const { control, listener, info } = pair;
    const mode = info.get("redis_mode") ?? info.get("server_mode");
    if (this.#deps.kind === "server" && mode === "cluster") throw unfit("the source has become a cluster");
    this.#pair = pair;
    for (const connection of [control, listener]) {
      connection.onClose = (failure) => {
        if (this.#closedBy !== undefined) return;
        this.close(failure);
        this.#deps.onDoubt(`the connection to ${this.name} was lost`);
      };
    }
    // Test whether the ACL lets this user access all keys, by probing a random key that only the pattern `*` can match.
    // This also works on a cluster node that does not own the key, because Redis checks the ACL before it answers MOVED.
    const probe = await control.send(["EXISTS", `\u0001${randomUUID()}`], REPLY_BYTES);
    this.#hidesKeys = probe instanceof ErrorReply && probe.text.startsWith("NOPERM");
    if (!(await this.#track(pair)) && !(await this.#trackInResp3(pair))) await this.#listenToEvents(pair);
  }

  /**
   * Reads the master's state, and waits for pending change notifications.
   * Afterwards, every write from before the call has either been passed to the callbacks,
   * or is detectable from the returned state.
   */
  async poll(): Promise<MasterState> {
    const { control, listener } = this.#pair as Pair;
    const [state] = await Promise.all([this.#readState(control), this.#ask(listener, ["PING"])]);
    // Send a second PING. Redis sends invalidations at the end of an event-loop iteration, so the first PONG can overtake them.
    // The second PONG comes from a later iteration, and so arrives after them.
    await this.#ask(listener, ["PING"]);
    if (this.#coverage?.isSilent) {
      throw this.#noFeed("sends no keyspace events for its writes", ", or set notify-keyspace-events to KA");
    }
    this.#silentWrite ??= this.#state && findSilentWrite(this.#state, state);
    this.#state = state;
    return state;
  }

  /** Reads CLUSTER NODES over a new connection, without subscribing to the node's changes. */
  async askSlotMap(): Promise<SlotMap> {
    return await this.#readSlotMap(await this.#connect());
  }

  close(reason: unknown): void {
    this.#closedBy ??= reason;
    for (const connection of this.#connections) connection.close(reason);
  }

  async #connect(): Promise<Connection> {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    const { connection, ready } = openLink(this.#deps.address, this.#node, this.#deps.clock);
    this.#connections.add(connection);
    await ready;
    return connection;
  }

  /**
   * Returns two connections to the same server process. Behind a load balancer, that can take several tries, until two have the
   * same `run_id`. Otherwise the import could poll one server while it listens to another.
   */
  async #connectPair(): Promise<Pair> {
    const byProcess = new Map<string | undefined, Connection>();
    while (byProcess.size < MAX_CONNECTIONS) {
      const listener = await this.#connect();
      const info = await this.#readInfo(listener, "server");
      const control = byProcess.getOrInsert(info.get("run_id"), listener);
      if (control === listener) continue;
      for (const other of byProcess.values()) if (other !== control) other.close(interrupted("it is not needed"));
      return { control, listener, info };
    }
    throw unfit(`each connection to ${this.name} leads to another server: give the address of one server`);
  }

  /** Enables CLIENT TRACKING on `control`, and redirects the invalidations to `listener`. Returns false if the server refuses. */
  async #track({ control, listener }: Pair): Promise<boolean> {
    try {
      const id = Number(await this.#ask(listener, ["CLIENT", "ID"]));
      await this.#ask(control, ["CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST"]);
      listener.subscriber = { maxMessageBytes: MESSAGE_BYTES, onMessage: (message) => this.#takeKeys(message) };
      await this.#ask(listener, ["SUBSCRIBE", TRACKING_CHANNEL]);
      this.#tracking = control;
      return true;
    } catch (error) {
      if (codeOf(error) !== "Refused") throw error;
      this.#trackingRefusal = errorReplyOf(error);
      await unlessRefused(this.#ask(control, ["CLIENT", "TRACKING", "OFF"]));
      return false;
    }
  }

  /** Enables tracking on `listener` itself, in RESP3. Returns false if the server refuses, and leaves the connection in RESP2. */
  async #trackInResp3({ listener }: Pair): Promise<boolean> {
    // Before Redis 6, HELLO is an unknown command.
    if ((await unlessRefused(this.#ask(listener, ["HELLO", 3]))) === undefined) return false;
    listener.subscriber = { maxMessageBytes: MESSAGE_BYTES, onMessage: (message) => this.#takeKeys(message) };
    if ((await unlessRefused(this.#ask(listener, ["CLIENT", "TRACKING", "ON", "BCAST"]))) === undefined) {
      await this.#ask(listener, ["HELLO", 2]);
      return false;
    }
    this.#tracking = listener;
    return true;
  }

  async #listenToEvents({ control, listener }: Pair): Promise<void> {
    // Refuse to fall back to keyspace events if the source is a table, because events can be lost silently between its nodes.
    if (this.#deps.kind === "table") throw this.#noFeed("is a table, whose keyspace events cannot replace that");
    try {
      const rows = itemsOf(await this.#ask(control, ["COMMAND"])).map(itemsOf);
      const isWrite = (row: readonly Reply[]): boolean =>
        itemsOf(row[2]).map(String).includes("write") || itemsOf(row[9] ?? []).some((sub) => isWrite(itemsOf(sub)));
      this.#coverage = new EventCoverage(new Set(rows.filter(isWrite).map(([name]) => String(name).toLowerCase())));
      listener.subscriber = { maxMessageBytes: MESSAGE_BYTES, onMessage: (message) => this.#takeEvent(message) };
      for (const pattern of EVENT_PATTERNS) await this.#ask(listener, ["PSUBSCRIBE", pattern]);
    } catch (error) {
      throw codeOf(error) === "Refused" ? this.#noFeed(`refuses keyspace events (${errorReplyOf(error)})`) : error;
    }
  }

  #takeKeys(message: readonly Reply[] | undefined): void {
    const keys = message?.at(-1);
    if (Array.isArray(keys)) this.#deps.onKeys(keys, undefined);
    else if (message === undefined) this.#deps.onDoubt(`${this.name} has changed too many keys at once`);
    else if (keys !== null) return;
    else if (this.#deps.kind === "table") this.#deps.onDoubt("the source was flushed, or has changed a leader");
    else this.#deps.onDoubt(`${this.name} was flushed`);
  }

  #takeEvent(message: readonly Reply[] | undefined): void {
    const [, , channel, payload] = message ?? [];
    if (!Buffer.isBuffer(channel) || !Buffer.isBuffer(payload)) {
      this.#deps.onDoubt(`a keyspace event of ${this.name} was too large`);
      return;
    }
    const [head, form, database] = EVENT_CHANNEL.exec(channel.toString("latin1", 0, 32)) ?? [];
    if (head === undefined) return;
    const rest = channel.subarray(head.length);
    const [key, event] = form === "space" ? [rest, String(payload)] : [payload, String(rest)];
    // Ignore `keymiss`. Otherwise the import's own read of a deleted key would announce that key again, in an endless loop.
    if (event === "keymiss") return;
    this.#coverage?.noteEvent(event);
    this.#deps.onKeys([key], Number(database));
  }

  async #readState(control: Connection): Promise<MasterState> {
    const { kind } = this.#deps;
    const [slotMap, , info] = await Promise.all([
      kind === "cluster" ? this.#readSlotMap(control) : undefined,
      this.#checkTracking(),
      kind === "table" ? this.#awaitLeaders(control) : this.#readMasterInfo(control),
    ]);
    const [calls, unsaved] = [countCallsIn(info), info.get("rdb_changes_since_last_save")];
    if (kind !== "table") this.#checkMaster(info, calls);
    return {
      ...countKeysIn(info),
      name: this.name,
      runId: this.#pair?.info.get("run_id") ?? "",
      replicationId: info.get("master_replid") ?? "",
      calls,
      // Omit the change counter if the ACL hides some keys from this user. It would include writes to keys that are not imported.
      unsavedCount: unsaved === undefined || this.#hidesKeys ? undefined : Number(unsaved),
      slotMap,
    };
  }

  async #readMasterInfo(control: Connection): Promise<Info> {
    // Read `commandstats` after `keyspace`. In the other order, a FLUSHALL in between would lower the key count without showing
    // in the command counters.
    const sections = ["replication", "keyspace", "commandstats", "persistence", ...(this.usesEvents ? ["stats"] : [])];
    const parts = await Promise.all(sections.map((section) => this.#readInfo(control, section)));
    return new Map(parts.flatMap((part) => [...part]));
  }

  #checkMaster(info: Info, calls: MasterState["calls"]): void {
    if (!info.has("role")) throw unfit(`${this.name} has no INFO replication, so a failover would go unnoticed`);
    if (info.get("role") !== "master") {
      const master = `${info.get("master_host")}:${info.get("master_port")}`;
      throw new OperatingError("Replica", `the source at ${this.name} is a replica of ${master}`);
    }
    this.#hasCounters &&= calls !== undefined;
    if (calls !== undefined) this.#coverage?.noteCounters(calls, info);
    else if (this.usesEvents) throw this.#noFeed("has no INFO commandstats to check its keyspace events against");
  }

  /**
   * Waits until the pending invalidations of all of a table's leaders have arrived. A table reports all its changes, so there is
   * no state to return. DBSIZE goes to every leader, and a leader's reply cannot overtake its earlier invalidations.
   */
  async #awaitLeaders(control: Connection): Promise<Info> {
    try {
      await this.#ask(control, ["DBSIZE"]);
      return new Map();
    } catch (error) {
      if (codeOf(error) !== "Refused") throw error;
      if (!errorReplyOf(error).startsWith("NOPERM")) throw interrupted(messageOf(error));
      throw unfit(`following a table needs DBSIZE, but ${messageOf(error)}`);
    }
  }

  /**
   * Throws if CLIENT TRACKING has stopped. This must be polled, because in RESP2 Redis does not report that the REDIRECT
   * connection is gone. The check is skipped on Redis 6.0, which has no CLIENT TRACKINGINFO.
   */
  async #checkTracking(): Promise<void> {
    const reply = this.#tracking && (await unlessRefused(this.#ask(this.#tracking, ["CLIENT", "TRACKINGINFO"])));
    if (reply === undefined) return;
    const flags = itemsOf(fieldsOf(reply).get("flags")).map(String);
    if (!flags.includes("bcast") || flags.includes("broken_redirect")) {
      throw interrupted(`${this.name} has stopped tracking`);
    }
  }

  async #readSlotMap(connection: Connection): Promise<SlotMap> {
    return parseSlotMap(String(await this.#ask(connection, ["CLUSTER", "NODES"])), this.#node);
  }

  /** Reads one section of INFO. Returns an empty map if the server refuses. */
  async #readInfo(connection: Connection, section: string): Promise<Info> {
    return parseInfo(String((await unlessRefused(this.#ask(connection, ["INFO", section]))) ?? ""));
  }

  async #ask(connection: Connection, command: Command): Promise<Reply> {
    const reply = await connection.send(command, REPLY_BYTES);
    if (reply === undefined) throw new OperatingError("TooLarge", `the reply to ${command[0]} is too large`);
    if (reply instanceof ErrorReply) throw toError(this.#deps.address, reply);
    return reply;
  }

  #noFeed(finding: string, otherRemedy = ""): OperatingError {
    const remedy = `allow CLIENT ID, CLIENT TRACKING and SUBSCRIBE ${TRACKING_CHANNEL}${otherRemedy}`;
    return unfit(`${this.name} refuses tracking (${this.#trackingRefusal}) and ${finding}: ${remedy}`);
  }
}
