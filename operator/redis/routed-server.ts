/**
 * A server whose leaders and clock are known in advance, and lanes of dedicated connections to it, which WAIT and WATCH need.
 * Keys go straight to their leaders, which saves the forwarding. A leader that cannot be reached, as behind a forwarded
 * port, is reached through the URL. A lane follows no redirection: MOVED is an interruption, after which the leaders are read again.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../node/meta/slot.ts";
import type { KeyRanges } from "../../node/meta/tables/key-ranges.ts";
import type { Command } from "./command-socket.ts";
import { type ClusterNode, interrupted, type Link, toError } from "./link.ts";
import { ErrorReply, type Reply } from "./reply-parser.ts";
import { askCluster, errorReplyOf, itemsOf, Server, unlessRefused } from "./server.ts";
import { ASK_RANGES, parseRanges, parseReplicas, type TableRanges } from "./table-ranges.ts";

/** A reply, or the error with the code `Refused` for an error reply. */
export type Result = Reply | OperatingError;

/** XINFO STREAM has two entries in its reply, and each may be as large as a command. */
export const REPLY_BYTES = 2 * 1024 * 1024 * 1024;
const WAIT_MS = 2000;
/** After a WAIT has timed out, the table is taken to have no followers for this long. */
const NO_WAIT_MS = 60_000;
/** Leaders change without an error, too. */
const SURVEY_MS = 15_000;
/** A node that could not be reached is avoided for this many times the duration of the failed try. */
const UNREACHABLE_FACTOR = 20;

interface Batch {
  readonly writes: readonly Command[];
  readonly reads: readonly Command[];
}

interface LaneLink extends Link {
  database: number;
}

/** @throws the first refusal. */
export function repliesOf(results: Result[]): Reply[] {
  for (const result of results) if (result instanceof OperatingError) throw result;
  return results as Reply[];
}

export class RoutedServer extends Server {
  /** Whether new connections send PKRESTORE BEGIN. */
  isGated = false;
  /** In monotonic ms. Infinity if the table has one node. */
  noWaitUntilMs = 0;
  /** A Range table's ranges, after a survey. */
  ranges: KeyRanges | undefined;
  /** Whether the user may not ask for the ranges, so that the table may have some although `ranges` is undefined. */
  hidesRanges = false;
  readonly #lanes = new Set<Lane>();
  readonly #unreachableUntilMs = new Map<string, number>();
  /** The leaders that can be reached: by range in a Range table, and otherwise by Redis slot. */
  #leaders: readonly (ClusterNode | undefined)[] = [];
  #survey: Promise<void> | undefined;
  #surveyedMs = 0;
  #needsLeaders = false;
  #clockOffsetMs = 0;

  /** The same table without any connection, and not gated. */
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

  /** Valid within `Lane.attempt`. */
  leaderOf(key: Buffer): ClusterNode {
    return this.#leaders[this.ranges?.slotOf(key, 0, key.length) ?? redisSlotOf(key, 0, key.length)] ?? this.entry;
  }

  /** As `leaderOf`, in a table that hashes its keys. */
  leaderOfRedisSlot(redisSlot: number): ClusterNode {
    return this.#leaders[redisSlot] ?? this.entry;
  }

  /** Reads the leaders and the clock, if something has failed since the last time, or that was long ago. */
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

  /** For commands that nodes do not forward, as after a MOVED. The next survey tries all leaders, even a table's only node. */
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
    // A connection that broke while it was idle would make its node look unreachable.
    lane.disconnect();
    const [seconds, microseconds] = itemsOf(await lane.call(this.entry, ["TIME"]));
    this.#clockOffsetMs = Math.round(1000 * Number(seconds) + Number(microseconds) / 1000) - this.clock.wallMs();
    const [answer = null] = await lane.send(this.entry, [ASK_RANGES], 0);
    this.hidesRanges = errorReplyOf(answer).startsWith("NOPERM");
    const distribution = parseRanges(answer instanceof OperatingError ? [] : answer);
    const { leaders, nodes } = distribution ?? (await this.#readHashSlots(lane));
    const direct = new Set(leaders.filter((leader) => leader !== undefined));
    // A single node needs no second address, and the one that it announces may be that inside a container.
    const isAlone = nodes.length <= 1 && !this.#needsLeaders;
    const isDirect = async (node: ClusterNode) => !isAlone && (await this.#canReach(lane, node));
    await Promise.all([...direct].map(async (node) => (await isDirect(node)) || direct.delete(node)));
    this.ranges = distribution?.ranges;
    this.#leaders = leaders.map((leader) => (leader !== undefined && direct.has(leader) ? leader : undefined));
    if (nodes.length > 1) this.otherNodes = nodes;
    if (nodes.length <= 1) this.noWaitUntilMs = Number.POSITIVE_INFINITY;
    else if (this.noWaitUntilMs === Number.POSITIVE_INFINITY) this.noWaitUntilMs = 0;
  }

  /** The leaders are by Redis slot. */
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

/** Connections to the target's nodes, for one sequence of calls at a time. */
export class Lane {
  readonly target: RoutedServer;
  readonly #links = new Map<string, LaneLink>();

  constructor(target: RoutedServer) {
    this.target = target;
  }

  /** Runs one try of some work. After a failure the next try has new connections and fresh leaders. */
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
   * Sends the commands together, and returns a result for each. The `reads` run once a follower has the `writes`, so a failover
   * keeps the writes that they find. A table without a follower that keeps up is not waited for.
   */
  async replicate(node: ClusterNode, batch: Batch, database = 0): Promise<Result[]> {
    return (await this.confirm(node, batch, database)).results;
  }

  /** As `replicate`. `isConfirmed` says that no failover can lose the writes: a follower has them, or the table has one node. */
  async confirm(
    node: ClusterNode,
    { writes, reads }: Batch,
    database: number,
  ): Promise<{ readonly results: Result[]; readonly isConfirmed: boolean }> {
    const { clock } = this.target;
    const startMs = clock.monotonicMs();
    const wait = startMs < this.target.noWaitUntilMs ? [] : [["WAIT", 1, WAIT_MS]];
    const isAlone = this.target.noWaitUntilMs === Number.POSITIVE_INFINITY;
    const results = await this.send(node, [...writes, ...wait, ...reads], database);
    const [followerCount] = repliesOf(results.splice(writes.length, wait.length));
    if (followerCount === 0) {
      if (clock.monotonicMs() - startMs >= WAIT_MS / 2) this.target.noWaitUntilMs = clock.monotonicMs() + NO_WAIT_MS;
      // After a failover, WAIT gives 0 at once to the connections that wrote before it.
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

  /** Sends the commands together, and returns a result for each. Rejects if the database is refused. */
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

  /** A broken link is not replaced before `disconnect`, because a WATCH or a WAIT would silently lose its meaning. */
  #linkTo(node: ClusterNode): LaneLink {
    const { target } = this;
    const known = this.#links.get(nameOf(node));
    if (known !== undefined) return known;
    const startMs = target.clock.monotonicMs();
    const { connection, ready: loggedIn } = target.connect(node);
    // A login without a password sends nothing, and so does not show whether the node can be reached.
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

  /** Throws for an error reply that is not a refusal. The refusals around an interruption may be mere consequences of it. */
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

/** The URL's address and a node that announces it are told apart, because a load balancer may stand behind the URL. */
function nameOf({ host, port, id = "" }: ClusterNode): string {
  return `${host}:${port} ${id}`;
}
