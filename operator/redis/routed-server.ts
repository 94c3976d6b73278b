/**
 * A Redis client that sends each command directly to the leader of its key's slot, so that the nodes need not forward it.
 * Before sending, it reads the slots' leaders and the server's time.
 * If a leader is unreachable, for example behind a port forward, its commands go to the address in the URL instead.
 *
 * Each caller sends through its own set of connections, a `Lane`, because WAIT and WATCH do not work on shared ones.
 * A lane does not follow redirects. On MOVED, the attempt fails with `Interrupted`, and the next attempt rereads the leaders.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../node/meta/slot.ts";
import type { KeyRanges } from "../../node/meta/tables/key-ranges.ts";
import type { Command } from "./command-socket.ts";
import { type ClusterNode, interrupted, type Link, toError } from "./link.ts";
import { ErrorReply, type Reply } from "./reply-parser.ts";
import { askCluster, errorReplyOf, itemsOf, Server, unlessRefused } from "./server.ts";
import { ASK_RANGES, parseRanges, parseReplicas, type TableRanges } from "./table-ranges.ts";
import { SYNC_WAIT_MS } from "./table-syncs.ts";

/** A command's result: its reply, or an OperatingError `Refused` if the server sent an error reply. */
export type Result = Reply | OperatingError;

/**
 * The size limit for replies. It is this high because XINFO STREAM returns a stream's first and last entry, and each can be as
 * large as the largest allowed command.
 */
export const REPLY_BYTES = 2 * 1024 * 1024 * 1024;
const WAIT_MS = 2000;
/** After a WAIT has timed out, later writes skip WAIT for this long, because the table seems to have no followers. */
const NO_WAIT_MS = 60_000;
/**
 * How often the slots' leaders are read again. Errors are not enough as a trigger, because a former leader silently forwards
 * commands to the new one.
 */
const SURVEY_MS = 15_000;
/**
 * After a connection attempt fails, the node is skipped for the attempt's duration multiplied by this factor.
 * For example, an attempt that failed after 1 s causes a pause of 20 s.
 */
const UNREACHABLE_FACTOR = 20;

interface Batch {
  readonly writes: readonly Command[];
  readonly reads: readonly Command[];
  /** Whether the leader must also sync the writes before the reads run, so that a power cut cannot undo what those see. */
  readonly mustSync?: boolean;
}

interface LaneLink extends Link {
  database: number;
}

/** Returns the results as replies. @throws the first error among them. */
export function repliesOf(results: Result[]): Reply[] {
  for (const result of results) if (result instanceof OperatingError) throw result;
  return results as Reply[];
}

export class RoutedServer extends Server {
  /**
   * If true, each new connection sends PKRESTORE BEGIN. That command closes the table to ordinary clients, and lets the sending
   * connection write to it.
   */
  isGated = false;
  /** WAIT is skipped until this time on the monotonic clock. Infinity if the table has only one node. */
  noWaitUntilMs = 0;
  /** Set by a writer that has accepted a write which no follower has confirmed. A failover may lose that write. */
  hasUnconfirmedWrites = false;
  /** The key ranges of a Range table, as last read by `survey`. Undefined for other tables. */
  ranges: KeyRanges | undefined;
  /** True if the server refused PKCLUSTER RANGES with NOPERM. In that case `ranges` is undefined even for a Range table. */
  hidesRanges = false;
  readonly #lanes = new Set<Lane>();
  readonly #unreachableUntilMs = new Map<string, number>();
  /** The reachable leaders, indexed by Redis hash slot. In a Range table, they are indexed by range instead. */
  #leaders: readonly (ClusterNode | undefined)[] = [];
  #survey: Promise<void> | undefined;
  #surveyedMs = 0;
  #needsLeaders = false;
  #clockOffsetMs = 0;

  /**
   * Returns a new client for the same table, with no open connections.
   * `isGated` is not copied, so the new client does not send PKRESTORE BEGIN.
   */
  clone(): RoutedServer {
    const clone = new RoutedServer(this.address, this.clock);
    clone.otherNodes = this.otherNodes;
    clone.entryIndex = this.entryIndex;
    clone.#needsLeaders = this.#needsLeaders;
    clone.noWaitUntilMs = this.noWaitUntilMs;
    for (const [name, untilMs] of this.#unreachableUntilMs) clone.#unreachableUntilMs.set(name, untilMs);
    return clone;
  }

  /** The target's wall clock, by which keys expire. */
  nowMs(): number {
    return this.clock.wallMs() + this.#clockOffsetMs;
  }

  openLane(): Lane {
    const lane = new Lane(this);
    this.#lanes.add(lane);
    return lane;
  }

  /** The node to send the key's commands to. Valid only within `Lane.attempt`, which refreshes the leaders. */
  leaderOf(key: Buffer): ClusterNode {
    return this.#leaders[this.ranges?.slotOf(key, 0, key.length) ?? redisSlotOf(key, 0, key.length)] ?? this.entry;
  }

  /** Reads the table's leaders and clock. The last result is reused until a failure, or until it is older than `SURVEY_MS`. */
  survey(lane: Lane): Promise<void> {
    if (this.clock.monotonicMs() - this.#surveyedMs > SURVEY_MS) this.#survey = undefined;
    this.#survey ??= this.#readSurvey(lane);
    return this.#survey;
  }

  noteFailure(): void {
    this.#survey = undefined;
  }

  noteUnreachable(node: ClusterNode, sinceMs: number): void {
    const nowMs = this.clock.monotonicMs();
    this.#unreachableUntilMs.set(nameOf(node), nowMs + UNREACHABLE_FACTOR * (nowMs - sinceMs));
    if (nameOf(node) === nameOf(this.entry)) this.leave(this.entry);
  }

  /**
   * Call this after a MOVED reply, which shows that the nodes redirect commands instead of forwarding them.
   * The next `survey` then tries to connect to each leader at its announced address, even if the table has only one node.
   */
  demandLeaders(): void {
    this.#needsLeaders = true;
    this.#unreachableUntilMs.clear();
  }

  override close(reason: unknown): void {
    super.close(reason);
    for (const lane of this.#lanes) lane.disconnect(reason);
  }

  async #readSurvey(lane: Lane): Promise<void> {
    this.#surveyedMs = this.clock.monotonicMs();
    // Start with new connections. An old one may have broken while idle, which would make its node look unreachable.
    lane.disconnect();
    const [seconds, microseconds] = itemsOf(await lane.call(this.entry, ["TIME"]));
    this.#clockOffsetMs = Math.round(1000 * Number(seconds) + Number(microseconds) / 1000) - this.clock.wallMs();
    const [answer = null] = await lane.send(this.entry, [ASK_RANGES], 0);
    this.hidesRanges = errorReplyOf(answer).startsWith("NOPERM");
    const distribution = parseRanges(answer instanceof OperatingError ? [] : answer);
    const { leaders, nodes } = distribution ?? (await this.#readHashSlots(lane));
    const direct = new Set(leaders.filter((leader) => leader !== undefined));
    // If the table has only one node, connect through the user's URL.
    // The address that the node announces may be valid only inside its container.
    const isAlone = nodes.length <= 1 && !this.#needsLeaders;
    const isDirect = async (node: ClusterNode) => !isAlone && (await this.#canReach(lane, node));
    await Promise.all([...direct].map(async (node) => (await isDirect(node)) || direct.delete(node)));
    this.ranges = distribution?.ranges;
    this.#leaders = leaders.map((leader) => (leader !== undefined && direct.has(leader) ? leader : undefined));
    if (nodes.length > 1) this.otherNodes = nodes;
    if (nodes.length <= 1) this.noWaitUntilMs = Number.POSITIVE_INFINITY;
    else if (this.noWaitUntilMs === Number.POSITIVE_INFINITY) this.noWaitUntilMs = 0;
  }

  /** Reads CLUSTER SLOTS. The returned leaders are indexed by Redis hash slot. */
  async #readHashSlots(lane: Lane): Promise<Omit<TableRanges, "ranges">> {
    const asked = askCluster((command) => lane.call(this.entry, [command, "SLOTS"]));
    const rows = itemsOf((await unlessRefused(asked)) ?? []).map(itemsOf);
    const { leaders, nodes } = parseReplicas(rows);
    const bySlot = new Array<ClusterNode | undefined>(REDIS_SLOT_COUNT).fill(undefined);
    for (const [row, [first, last]] of rows.entries()) bySlot.fill(leaders[row], Number(first), Number(last) + 1);
    return { leaders: bySlot, nodes };
  }

  async #canReach(lane: Lane, node: ClusterNode): Promise<boolean> {
    if (this.clock.monotonicMs() < (this.#unreachableUntilMs.get(nameOf(node)) ?? 0)) return false;
    return await lane.call(node, ["PING"]).then(
      () => true,
      () => false,
    );
  }
}

/** A set of connections to the target, at most one for each node. A lane serves one caller at a time. */
export class Lane {
  readonly target: RoutedServer;
  readonly #links = new Map<string, LaneLink>();

  constructor(target: RoutedServer) {
    this.target = target;
  }

  /**
   * Refreshes the leaders if necessary, and runs `work` once.
   * After a failure, the next attempt opens new connections and reads the leaders again.
   */
  async attempt<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      await this.target.survey(this);
      return await work();
    } catch (error) {
      this.disconnect();
      this.target.noteFailure();
      throw error;
    }
  }

  async call(node: ClusterNode, command: Command): Promise<Reply> {
    return (await this.pipeline(node, [command]))[0] as Reply;
  }

  /** Sends the commands together. Rejects if one is refused. */
  async pipeline(node: ClusterNode, commands: readonly Command[]): Promise<Reply[]> {
    return repliesOf(await this.send(node, commands, 0));
  }

  /**
   * Sends `writes`, a WAIT and `reads` in one pipeline, and returns a result for each write and read.
   * The WAIT delays the reads until a follower has the writes, so the data that they see would survive a failover.
   * It is left out if the table has only one node, or if a recent WAIT has timed out.
   */
  async replicate(node: ClusterNode, batch: Batch, database = 0): Promise<Result[]> {
    return (await this.confirm(node, batch, database)).results;
  }

  /**
   * Sends a batch with a WAIT after its writes, like `replicate`. The result also has `isConfirmed`, which means that no failover
   * can lose the writes.
   * It is true if a follower has acknowledged them, or if the table has only one node and so cannot fail over.
   */
  async confirm(
    node: ClusterNode,
    { writes, reads, mustSync }: Batch,
    database: number,
  ): Promise<{ readonly results: Result[]; readonly isConfirmed: boolean }> {
    const { clock } = this.target;
    const startMs = clock.monotonicMs();
    const wait = startMs < this.target.noWaitUntilMs ? [] : [["WAIT", 1, WAIT_MS]];
    const isAlone = this.target.noWaitUntilMs === Number.POSITIVE_INFINITY;
    const sync = mustSync ? [["WAITAOF", 1, 0, SYNC_WAIT_MS]] : [];
    const results = await this.send(node, [...writes, ...wait, ...sync, ...reads], database);
    const [followerCount] = repliesOf(results.splice(writes.length, wait.length));
    if (mustSync && itemsOf(repliesOf(results.splice(writes.length, 1))[0])[0] !== 1)
      throw interrupted("the target has failed over, or has not synced its log in time");
    if (followerCount === 0) {
      if (clock.monotonicMs() - startMs >= WAIT_MS / 2) this.target.noWaitUntilMs = clock.monotonicMs() + NO_WAIT_MS;
      // WAIT returned 0 long before its timeout. That means that the target failed over after a write on this connection.
      // Drop the connection, because every later WAIT on it would return 0 too.
      else this.#drop(node, interrupted("the target has failed over"));
    }
    return { results, isConfirmed: isAlone || Number(followerCount) > 0 };
  }

  disconnect(reason: unknown = interrupted("the connection to the target was replaced")): void {
    for (const { connection } of this.#links.values()) connection.close(reason);
    this.#links.clear();
  }

  #drop(node: ClusterNode, reason: unknown): void {
    this.#links.get(nameOf(node))?.connection.close(reason);
    this.#links.delete(nameOf(node));
  }

  /** Pipelines the commands, and returns a result for each. Rejects if SELECT of `database` fails. */
  async send(node: ClusterNode, commands: readonly Command[], database: number): Promise<Result[]> {
    const link = this.#linkTo(node);
    await link.ready;
    const { connection } = link;
    if (link.database !== database) {
      repliesOf(this.#toResults([await connection.send(["SELECT", database], REPLY_BYTES)]));
      link.database = database;
    }
    return this.#toResults(await Promise.all(commands.map((command) => connection.send(command, REPLY_BYTES))));
  }

  /**
   * Returns the lane's connection to a node, and opens it on first use.
   * A broken connection stays in place until `disconnect` is called.
   * Reconnecting silently would lose the per-connection state of WATCH and WAIT.
   */
  #linkTo(node: ClusterNode): LaneLink {
    const { target } = this;
    const known = this.#links.get(nameOf(node));
    if (known !== undefined) return known;
    const startMs = target.clock.monotonicMs();
    const { connection, ready: loggedIn } = target.connect(node);
    // Without a password, the login sends no command. Send PING instead, to find out whether the node is reachable.
    const reached =
      target.address.password === "" ? loggedIn.then(() => connection.send(["PING"], REPLY_BYTES)) : loggedIn;
    const ready = reached.then(
      async () => {
        if (target.isGated) repliesOf(this.#toResults([await connection.send(["PKRESTORE", "BEGIN"], REPLY_BYTES)]));
      },
      (error: unknown) => {
        if (this.#links.get(nameOf(node))?.connection === connection) {
          target.noteUnreachable(node, startMs);
          this.#drop(node, error);
        }
        throw error;
      },
    );
    const link = { connection, ready, database: 0 };
    this.#links.set(nameOf(node), link);
    return link;
  }

  /**
   * Converts a pipeline's replies to results. An error reply becomes an OperatingError `Refused` for its own command.
   * A temporary error or a login error fails the whole pipeline instead,
   * because the other commands' errors may be only its consequences.
   */
  #toResults(replies: readonly (Reply | undefined)[]): Result[] {
    return replies.map((reply) => {
      if (!(reply instanceof ErrorReply)) return reply as Reply;
      if (reply.text.startsWith("MOVED")) this.target.demandLeaders();
      const error = toError(this.target.address, reply);
      if (error.code !== "Refused") throw error;
      return error;
    });
  }
}

/**
 * Returns a node's map key, made of its address and its node id.
 * The address in the user's URL has no node id, and so always gets a key of its own.
 * It may be a load balancer, and must not be treated as any particular node.
 */
function nameOf({ host, port, id = "" }: ClusterNode): string {
  return `${host}:${port} ${id}`;
}
