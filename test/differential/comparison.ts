/**
 * Runs random commands on three linked nodes and on a redis-server, and compares the replies and the data. All share one clock.
 * The table has 64 slots with one leader. A round has three connections: to the leader, to the follower, and to a node without
 * replicas. The cache is tiny and the store appears slow, so commands often miss the cache and are retried.
 * For comparisons with Redis 7.4 or later, the table has `redisVersion: "7.4"`.
 * A table with approximate key counts has fewer slots, and each round waits at its end until the counts are exact.
 */

import { nextTurn } from "../../node/base/clock.ts";
import { sessionCommands } from "../../node/clients/commands/session-commands.ts";
import { CommandRegistry, dataCommands } from "../../node/commands/registry.ts";
import type { KeyCount } from "../../node/meta/tables/key-count.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { LinkedNodes } from "../support/nodes/linked-nodes.ts";
import type { LiveNode } from "../support/nodes/live-node.ts";
import type { RedisVersion } from "../support/random-commands/family.ts";
import { findRedisServer } from "../support/redis/redis-releases.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import type { FormChanges } from "../support/storage/stored-forms.ts";
import { countBuffers, readPages } from "../support/storage/stored-pages.ts";
import { waitFor } from "../support/wait-for.ts";
import { countBlindWrites, findInexactCount, listSpaces, measureExcess } from "./approximate-counts.ts";
import { BEGINNING, CONNECTION_COUNT, DATABASES, Round, type Step, type Words } from "./round.ts";
import { elementsOf, findDifference, movesKeys } from "./same-reply.ts";
import { SharedClock } from "./shared-clock.ts";

/** A cache of this size holds only a few dozen small records. */
const CACHE_BYTES = 24 * 1024;
/**
 * The leader's keys are compared with Redis's each time this many batches have run. The follower's are compared once per round.
 */
const CHECKED_EVERY = 10;
const SHOWN_CHARACTERS = 300;
/**
 * How far the clock advances per poll while a round waits for sweeps.
 * It is a multiple of TICK_MS in round.ts, so the clock never stops in a key's last millisecond, where the two servers disagree.
 */
const SWEEP_STEP_MS = 37 * 30;

/** For each data type, the command that reads a key's whole value. */
const READS: Readonly<Record<string, (key: string) => Words>> = {
  string: (key) => ["get", key],
  list: (key) => ["lrange", key, "0", "-1"],
  hash: (key) => ["hgetall", key],
  set: (key) => ["smembers", key],
  zset: (key) => ["zrange", key, "0", "-1", "withscores"],
  stream: (key) => ["xinfo", "stream", key, "full", "count", "0"],
};

interface Pair {
  readonly ours: RespClient;
  readonly theirs: RespClient;
  readonly version: RedisVersion;
  /** The state of the current round. All connection pairs of a comparison share this object. */
  readonly round: { hasMovedKeys: boolean };
}

export class Difference extends Error {}

export class Comparison {
  /**
   * The number of commands whose replies were compared.
   * This excludes commands inside scripts, and the reads that compare the keys.
   */
  commandCount = 0;
  /** The number of compared commands that Redis answered with an error. */
  errorCount = 0;
  keyCount = 0;
  /**
   * The number of batches that caused blind writes, as [on the leader, on the follower].
   * `eventCount` is the number of keyspace events that were compared.
   */
  readonly blindBatchCounts = [0, 0];
  eventCount = 0;
  /** Called with each command of a round and Redis's reply to it. */
  onCommand: ((connection: number, command: Words, reply: string) => void) | undefined;
  readonly #clock: SharedClock;
  readonly #nodes: LinkedNodes;
  readonly #redis: RedisServer;
  readonly #version: RedisVersion;
  readonly #isApproximate: boolean;
  readonly #round = { hasMovedKeys: false };
  #isSliced = false;

  private constructor(
    clock: SharedClock,
    nodes: LinkedNodes,
    { redis, version, isApproximate }: { redis: RedisServer; version: RedisVersion; isApproximate: boolean },
  ) {
    this.#isApproximate = isApproximate;
    this.#version = version;
    this.#clock = clock;
    this.#nodes = nodes;
    this.#redis = redis;
    this.#sliceOnDemand();
  }

  /** How many scripts the leader has run in slices, and whether it reads on the thread pool. */
  get coverage(): { readonly slicedCount: number; readonly isReadAsynchronous: boolean } {
    const { calls, plane } = this.#nodes.node(0);
    return { slicedCount: calls.scripting.runner.longCount, isReadAsynchronous: plane.engine.stats.isReadAsynchronous };
  }

  /** Flushes the follower, and returns the number of write buffer pages in its store. */
  async countWriteBuffers(): Promise<number> {
    const { plane, store } = this.#nodes.node(1);
    await plane.save();
    const spaces = listSpaces(this.#nodes.node(1));
    return countBuffers((await Promise.all(spaces.map(({ generation }) => readPages(store, generation)))).flat());
  }

  /**
   * Makes the leader run every EXEC in slices while `#isSliced` is set, as it does with a long transaction.
   * No EXEC would otherwise count as long, because the test's clock stands still.
   */
  #sliceOnDemand(): void {
    const { calls, plane } = this.#nodes.node(0);
    for (const shard of plane.executors.all()) {
      const executeAll = shard.executeAll.bind(shard);
      shard.executeAll = (...parts) => (this.#isSliced && !calls.scripting.holds.isAny ? "long" : executeAll(...parts));
    }
  }

  static async start(version: RedisVersion, keyCount: KeyCount = "Exact"): Promise<Comparison> {
    const isApproximate = keyCount === "Approximate";
    const clock = new SharedClock();
    // Set LC_ALL=C, because Redis sorts strings by the locale.
    const redis = await RedisServer.start({ ...clock.environment, LC_ALL: "C" }, findRedisServer(version));
    const nodes = new LinkedNodes({
      ...(isApproximate ? { slots: 8, table: { keyCount } } : { slots: 64 }),
      cacheBytes: CACHE_BYTES,
      clock,
      onReadSync: () => clock.slowRead(),
    });
    await nodes.start();
    if (version !== "7.0") nodes.publish({ redisVersion: "7.4" });
    return new Comparison(clock, nodes, { redis, version, isApproximate });
  }

  /** Returns the commands that both servers have, but that only one of them allows in a script. */
  async findOtherwiseAllowed(): Promise<string[]> {
    const { ours, theirs } = await this.#connect(0, 2);
    const { all } = new CommandRegistry([...dataCommands, ...sessionCommands]);
    const calls = all.map(({ name, arity }) => {
      const words = name.split("|");
      const rest = Array.from({ length: Math.abs(arity) - words.length }, () => "1");
      return ["eval", "return redis.pcall(unpack(ARGV))", "0", ...words, ...rest];
    });
    const [own, other] = await Promise.all([ours, theirs].map((socket) => socket.exchange(calls)));
    for (const socket of [ours, theirs]) socket.close();
    const isRefused = (reply: Buffer | undefined) => reply?.includes("not allowed from script");
    const isShared = (i: number) =>
      !other?.[i]?.includes("Unknown Redis command") && !all[i]?.name.startsWith("debug|");
    return all.filter((_, i) => isShared(i) && isRefused(own?.[i]) !== isRefused(other?.[i])).map(({ name }) => name);
  }

  connectToRedis(): Promise<RespClient> {
    return this.#redis.connect();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#nodes.stop(), this.#redis.stop()]);
    this.#clock.close();
  }

  /**
   * Runs the round of a seed, starting with empty databases.
   * @param changes if given, records the storage forms of the leader's values before each batch.
   * @throws Difference at the first difference between the servers.
   */
  async run(seed: number, changes?: FormChanges): Promise<void> {
    const round = new Round(seed, this.#version, this.#isApproximate);
    this.#round.hasMovedKeys = false;
    const nodes = [...Array.from({ length: CONNECTION_COUNT }, (_, node) => node), 0, 1];
    const pairs = await Promise.all(nodes.map((node) => this.#connect(node, round.protocol)));
    const [atLeader, atFollower] = pairs.slice(CONNECTION_COUNT) as [Pair, Pair];
    const listener = round.hasEvents ? await this.#connect(2, 3) : undefined;
    if (listener) pairs.push(listener);
    try {
      await send(
        atLeader,
        BEGINNING.map((command) => ({ command })),
      );
      await atFollower.ours.exchange([["readonly"]]);
      if (this.#isApproximate) await listen(atLeader, listener);
      let batchCount = 0;
      for (const { connection, steps, laterMs, isFlushed, isSliced } of round.batches()) {
        if (isFlushed || changes) await this.#nodes.node(0).plane.engine.flusher.flushAll();
        await changes?.read(this.#nodes.node(0).store);
        this.#isSliced = isSliced;
        this.#clock.advance(laterMs);
        // A node reads the clock only once per event-loop iteration, so wait until it has seen the new time.
        await nextTurn();
        const blindBefore = this.#holders.map(countBlindWrites);
        const replies = await send(pairs[connection] as Pair, steps, this.onCommand?.bind(undefined, connection));
        this.commandCount += steps.length;
        this.errorCount += replies.filter((reply) => reply[0] === "-").length;
        if (this.#isApproximate) await this.#inspectCounts(atLeader.ours, blindBefore);
        if (++batchCount % CHECKED_EVERY === 0) await this.#compareKeys(atLeader);
      }
      await this.#nodes.caughtUp();
      await this.#compareKeys(atFollower);
      if (this.#isApproximate) {
        await this.#awaitSweeps(atLeader.ours, listener);
        await this.#compareKeys(atLeader);
      }
      const [complaint] = this.#nodes.complaints.splice(0);
      if (complaint !== undefined)
        throw new Error(`a node complained in the round of seed ${seed}`, { cause: complaint });
    } finally {
      for (const { ours, theirs } of pairs) for (const socket of [ours, theirs]) socket.close();
    }
  }

  get #holders(): LiveNode[] {
    return [0, 1].map((index) => this.#nodes.node(index));
  }

  async #inspectCounts(client: RespClient, blindBefore: readonly number[]): Promise<void> {
    const excess = await measureExcess(client);
    if (excess.some((count) => count < 0)) throw new Difference(`DBSIZE is too low: it exceeds KEYS by ${excess}`);
    for (const [i, node] of this.#holders.entries())
      if (countBlindWrites(node) > (blindBefore[i] ?? 0))
        this.blindBatchCounts[i] = (this.blindBatchCounts[i] ?? 0) + 1;
  }

  /** Advances the clock until the key counts are exact, and both servers have sent the same keyspace events. */
  async #awaitSweeps(client: RespClient, listener: Pair | undefined): Promise<void> {
    let problem: string | undefined;
    const isSettled = async () => {
      problem = (await findInexactCount(client, this.#holders)) ?? (listener && findUnmatchedEvent(listener));
      if (problem === undefined) return true;
      await this.#nodes.flush();
      this.#clock.advance(SWEEP_STEP_MS);
      return false;
    };
    await waitFor(isSettled).catch((cause: unknown) => {
      throw new Difference(`after the sweeps, ${problem}`, { cause });
    });
    this.eventCount += listener?.theirs.pushes.length ?? 0;
  }

  async #connect(node: number, protocol: number): Promise<Pair> {
    const ours = await RespClient.connect(this.#nodes.node(node).server.port);
    const theirs = await this.#redis.connect();
    await Promise.all([ours, theirs].map((socket) => socket.exchange([["hello", `${protocol}`]])));
    return { ours, theirs, version: this.#version, round: this.#round };
  }

  async #compareKeys(pair: Pair): Promise<void> {
    const ask = (commands: readonly Words[]) =>
      send(
        pair,
        commands.map((command) => ({ command })),
      );
    for (const database of DATABASES) {
      const [, listed = ""] = await ask([
        ["select", database],
        ["keys", "*"],
      ]);
      const keys = (elementsOf(listed) ?? []).map((bulk) => bulk.slice(bulk.indexOf("\n") + 1, -2));
      const types = await ask(keys.map((key) => ["type", key]));
      const readOf = (key: string, i: number) => READS[types[i]?.slice(1, -2) ?? ""]?.(key) ?? [];
      await ask(keys.flatMap((key, i) => [readOf(key, i), ["pexpiretime", key]]));
      this.keyCount += keys.length;
    }
  }
}

/**
 * Subscribes the listener to the keyspace events `new` and `expired`.
 * Without a listener, the events are turned off, because they make the leader read old values instead of writing blindly.
 */
async function listen(pair: Pair, listener: Pair | undefined): Promise<void> {
  await send(pair, [{ command: ["config", "set", "notify-keyspace-events", listener ? "Enx" : ""] }]);
  if (listener) await send(listener, [{ command: ["psubscribe", "__keyevent@*"] }]);
}

/**
 * Describes a keyspace event that the two servers have not sent equally often, or returns undefined.
 * The order of events is ignored, because each server removes expired keys at its own time.
 */
function findUnmatchedEvent({ ours, theirs }: Pair): string | undefined {
  const [own = [], other = []] = [ours, theirs].map(({ pushes }) => pushes.map(String));
  const countIn = (events: readonly string[], event: string) => events.filter((one) => one === event).length;
  const event = [...new Set([...own, ...other])].find((one) => countIn(own, one) !== countIn(other, one));
  return event && `${event} came ${countIn(own, event)} times here, and ${countIn(other, event)} times from Redis`;
}

/** Sends the steps to both servers, and returns Redis's replies. @throws Difference if the replies differ. */
async function send(
  pair: Pair,
  steps: readonly Step[],
  notify?: (command: Words, reply: string) => void,
): Promise<string[]> {
  const commands = steps.map(({ command }) => command);
  const replies = await Promise.all([pair.ours.exchange(commands), pair.theirs.exchange(commands)]);
  return steps.map((step, i) => {
    const [ours, theirs] = replies.map((all) => (all[i] as Buffer).toString("latin1")) as [string, string];
    notify?.(step.command, theirs);
    if (ours.includes("internal error")) throw new Difference(explain(step, [step, ours, theirs]));
    pair.round.hasMovedKeys ||= movesKeys(step);
    const difference = findDifference(step, { ours, theirs, version: pair.version, ...pair.round });
    if (difference === undefined) return theirs;
    throw new Difference(explain(step, difference));
  });
}

function explain(outer: Step, [step, ours, theirs]: [Step, string, string]): string {
  let same = 0;
  while (ours[same] === theirs[same]) same++;
  const from = Math.max(0, same - SHOWN_CHARACTERS / 2);
  const shown = (reply: string) => JSON.stringify(reply.slice(from, from + SHOWN_CHARACTERS));
  const within = step === outer ? "" : ` within ${outer.command[0]}`;
  const after = step.after === undefined ? "" : ` after ${showCommand(step.after)}`;
  return `${showCommand(step.command)}${within}${after}, from byte ${from}\n  ours   ${shown(ours)}\n  theirs ${shown(theirs)}`;
}

export function showCommand(command: Words): string {
  const words = command.map((word) => (/^[!-~]{1,30}$/.test(word) ? word : JSON.stringify(word.slice(0, 30))));
  return words.join(" ").slice(0, SHOWN_CHARACTERS);
}
