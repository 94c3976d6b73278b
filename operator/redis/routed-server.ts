/**
 * The table that a restore writes to: its nodes, its clock, and the lanes of connections to it. Keys go straight to their
 * leaders, which saves the forwarding. A leader that cannot be reached, as behind a forwarded port, is asked through the URL.
 *
 * Calls reject with an OperatingError. Its code is `Interrupted` where another try may succeed, `Refused` for any other error
 * reply, and `NotLoggedIn` for a wrong user or password.
 */

import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { KeyRanges } from "../../node/meta/key-ranges.ts";
import { REDIS_SLOT_COUNT, redisSlotOf } from "../../node/meta/slot.ts";
import type { Address } from "./address.ts";
import { type Command, Connection } from "./connection.ts";
import { ErrorReply, type Reply } from "./reply-parser.ts";
import { type ClusterNode, errorReplyOf, isClusterDisabled, itemsOf, readNodeId, unlessRefused } from "./server.ts";
import { ASK_RANGES, parseRanges, parseReplicas, type TableRanges } from "./table-ranges.ts";

/** XINFO STREAM has two entries in its reply, and each may be as large as a command. */
const REPLY_BYTES = 2 * 1024 * 1024 * 1024;
const PASSING =
  /^(MOVED|ASK|CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|BUSY|NOREPLICAS|READONLY|MISCONF|OOM|ERR outcome unknown|ERR max number of clients)\b/;
const NOT_LOGGED_IN = /^(NOAUTH|WRONGPASS|DENIED|ERR table '.*' does not exist)/;
const WAIT_MS = 2000;
/** After a WAIT has timed out, the table is taken to have no followers for this long. */
const NO_WAIT_MS = 60_000;
/** Leaders change without an error, too. */
const SURVEY_MS = 15_000;
/** A node that could not be reached is left alone for so many times as long as the try took. */
const UNREACHABLE_FACTOR = 20;

interface Link {
  readonly connection: Connection;
  readonly ready: Promise<void>;
  database: number;
}

export function interrupted(message: string): OperatingError {
  return new OperatingError("Interrupted", message);
}

export class Target {
  readonly address: Address;
  readonly clock: Clock;
  /** Whether new connections send PKRESTORE BEGIN. */
  isGated = false;
  /** In monotonic ms. Infinity if the table has one node. */
  noWaitUntilMs = 0;
  /** Of a Range table, after a survey. */
  ranges: KeyRanges | undefined;
  readonly #lanes = new Set<Lane>();
  readonly #unreachableUntilMs = new Map<string, number>();
  /** Those that can be reached: by range in a Range table, and otherwise by Redis slot. */
  #leaders: readonly (ClusterNode | undefined)[] = [];
  /** Tried in turn when the node of the URL fails. */
  #nodes: readonly ClusterNode[] = [];
  #entryIndex = 0;
  #survey: Promise<void> | undefined;
  #surveyedMs = 0;
  #isRedirecting = false;
  #clockOffsetMs = 0;
  #closedBy: unknown;

  constructor(address: Address, clock: Clock) {
    this.address = address;
    this.clock = clock;
  }

  /** The same table without any connection, and not gated. */
  clone(): Target {
    const clone = new Target(this.address, this.clock);
    clone.#nodes = this.#nodes;
    clone.#entryIndex = this.#entryIndex;
    clone.#isRedirecting = this.#isRedirecting;
    clone.noWaitUntilMs = this.noWaitUntilMs;
    for (const [name, untilMs] of this.#unreachableUntilMs) clone.#unreachableUntilMs.set(name, untilMs);
    return clone;
  }

  get entry(): ClusterNode {
    return this.#nodes[this.#entryIndex - 1] ?? this.address;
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
    if (nameOf(node) === nameOf(this.entry)) this.#entryIndex = (this.#entryIndex + 1) % (this.#nodes.length + 1);
  }

  /** A MOVED says that the table does not forward, so its leaders must be tried again. */
  noteRedirected(): void {
    this.#isRedirecting = true;
    this.#unreachableUntilMs.clear();
  }

  throwIfClosed(): void {
    if (this.#closedBy !== undefined) throw this.#closedBy;
  }

  /** Rejects all calls with `reason`, later ones too. */
  close(reason: unknown): void {
    this.#closedBy ??= reason;
    for (const lane of this.#lanes) lane.disconnect(reason);
  }

  async #readSurvey(lane: Lane): Promise<void> {
    this.#surveyedMs = this.clock.monotonicMs();
    // A connection that broke while it was idle would make its node look unreachable.
    lane.disconnect();
    const [seconds, microseconds] = itemsOf(await lane.call(this.entry, ["TIME"]));
    this.#clockOffsetMs = Math.round(1000 * Number(seconds) + Number(microseconds) / 1000) - this.clock.wallMs();
    const distribution = parseRanges((await unlessRefused(lane.call(this.entry, ASK_RANGES))) ?? []);
    const { leaders, nodes } = distribution ?? (await this.#readHashSlots(lane));
    const direct = new Set(leaders.filter((leader) => leader !== undefined));
    // A single node needs no second address, and the one that it announces may be that inside a container.
    const isAlone = nodes.length <= 1 && !this.#isRedirecting;
    const isDirect = async (node: ClusterNode) => !isAlone && (await this.#canReach(lane, node));
    await Promise.all([...direct].map(async (node) => (await isDirect(node)) || direct.delete(node)));
    this.ranges = distribution?.ranges;
    this.#leaders = leaders.map((leader) => (leader !== undefined && direct.has(leader) ? leader : undefined));
    if (nodes.length > 1) this.#nodes = nodes;
    if (nodes.length <= 1) this.noWaitUntilMs = Number.POSITIVE_INFINITY;
    else if (this.noWaitUntilMs === Number.POSITIVE_INFINITY) this.noWaitUntilMs = 0;
  }

  /** The leaders are by Redis slot. */
  async #readHashSlots(lane: Lane): Promise<Omit<TableRanges, "ranges">> {
    const asked = lane.call(this.entry, ["CLUSTER", "SLOTS"]).catch((error: unknown) => {
      if (!isClusterDisabled(errorReplyOf(error))) throw error;
      return lane.call(this.entry, ["PKCLUSTER", "SLOTS"]);
    });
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
  readonly target: Target;
  readonly #links = new Map<string, Link>();

  constructor(target: Target) {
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

  /** Sends the commands together. A refusal has the position of its command as `data.index`. */
  async pipeline(node: ClusterNode, commands: readonly Command[], database = 0): Promise<Reply[]> {
    const link = this.#linkTo(node);
    await link.ready;
    const { connection } = link;
    if (link.database !== database) {
      this.#check([await connection.send(["SELECT", database], REPLY_BYTES)]);
      link.database = database;
    }
    return this.#check(await Promise.all(commands.map((command) => connection.send(command, REPLY_BYTES))));
  }

  /**
   * As `pipeline`, but the `reads` run once a follower has the `writes`. If they find the writes, a failover keeps those.
   * A table without a follower that keeps up is not waited for. Returns the replies to the `reads`.
   */
  async replicate(
    node: ClusterNode,
    { writes, reads }: { readonly writes: readonly Command[]; readonly reads: readonly Command[] },
    database = 0,
  ): Promise<Reply[]> {
    const { clock } = this.target;
    const startMs = clock.monotonicMs();
    const wait = startMs < this.target.noWaitUntilMs ? [] : [["WAIT", 1, WAIT_MS]];
    const replies = await this.pipeline(node, [...writes, ...wait, ...reads], database);
    if (wait.length > 0 && replies[writes.length] === 0) {
      if (clock.monotonicMs() - startMs >= WAIT_MS / 2) this.target.noWaitUntilMs = clock.monotonicMs() + NO_WAIT_MS;
      // After a failover, WAIT gives 0 at once to the connections that wrote before it.
      else this.#drop(node, interrupted("the target has failed over"));
    }
    return replies.slice(writes.length + wait.length);
  }

  disconnect(reason: unknown = interrupted("the connection to the target was replaced")): void {
    for (const { connection } of this.#links.values()) connection.close(reason);
    this.#links.clear();
  }

  #drop(node: ClusterNode, reason: unknown): void {
    this.#links.get(nameOf(node))?.connection.close(reason);
    this.#links.delete(nameOf(node));
  }

  #linkTo(node: ClusterNode): Link {
    const { target } = this;
    target.throwIfClosed();
    const known = this.#links.get(nameOf(node));
    if (known !== undefined) return known;
    const startMs = target.clock.monotonicMs();
    const connection = new Connection(target.address, node, target.clock);
    const ready = this.#logIn(connection, node).then(
      async () => {
        if (target.isGated) this.#check([await connection.send(["PKRESTORE", "BEGIN"], REPLY_BYTES)]);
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

  async #logIn(connection: Connection, node: ClusterNode): Promise<void> {
    const { user, password } = this.target.address;
    const login = password === "" ? ["PING"] : ["AUTH", ...(user === "" ? [] : [user]), password];
    const reply = await connection.send(login, REPLY_BYTES);
    if (password !== "" && reply instanceof ErrorReply) {
      // A server without AUTH repeats the arguments in its error.
      const text = reply.text.replace(/, with args beginning with.*/, "").replaceAll(password, "…");
      // An announced address may lead to another server.
      const code = PASSING.test(text) || node.id !== undefined ? "Interrupted" : "NotLoggedIn";
      throw new OperatingError(code, `the target refuses the login: ${text}`);
    }
    if (node.id !== undefined && (await readNodeId(connection)) !== node.id) {
      throw interrupted(`${node.host}:${node.port} is not the node that the target announces there`);
    }
  }

  /** A refusal may be the mere consequence of an interruption, so that is reported first. */
  #check(replies: readonly (Reply | undefined)[]): Reply[] {
    if (!replies.some((reply) => reply instanceof ErrorReply)) return replies as Reply[];
    const errors = replies.filter((reply) => reply instanceof ErrorReply);
    const passing = errors.find(({ text }) => PASSING.test(text));
    const error = passing ?? (errors[0] as ErrorReply);
    const { text } = error;
    if (text.startsWith("MOVED")) this.target.noteRedirected();
    const code = passing ? "Interrupted" : NOT_LOGGED_IN.test(text) ? "NotLoggedIn" : "Refused";
    throw new OperatingError(code, `the target answers: ${text}`, {
      data: { reply: text, index: replies.indexOf(error) },
    });
  }
}

/** The URL's address and a node that announces it are told apart, because a load balancer may stand behind the URL. */
function nameOf({ host, port, id = "" }: ClusterNode): string {
  return `${host}:${port} ${id}`;
}
