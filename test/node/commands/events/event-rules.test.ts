import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../../../support/conda.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { canRun } from "../../../support/not-run.ts";
import { budget, hangLimitMs, seedOr } from "../../../support/random-budget.ts";
import { bitmapFamily } from "../../../support/random-commands/bitmaps.ts";
import { type CommandFamily, RandomSource } from "../../../support/random-commands/family.ts";
import { geoFamily } from "../../../support/random-commands/geo.ts";
import { hashFamily } from "../../../support/random-commands/hashes.ts";
import { hyperLogLogFamily } from "../../../support/random-commands/hyperloglogs.ts";
import { keyFamily } from "../../../support/random-commands/keys.ts";
import { listFamily } from "../../../support/random-commands/lists.ts";
import { setFamily } from "../../../support/random-commands/sets.ts";
import { sortFamily } from "../../../support/random-commands/sort.ts";
import { sortedSetFamily } from "../../../support/random-commands/sorted-sets.ts";
import { streamFamily } from "../../../support/random-commands/streams.ts";
import { stringFamily } from "../../../support/random-commands/strings.ts";
import { findRedisServer } from "../../../support/redis/redis-releases.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

type Line = readonly string[];

const FAMILIES: Readonly<Record<string, CommandFamily>> = {
  strings: stringFamily,
  keys: keyFamily,
  hashes: hashFamily,
  lists: listFamily,
  sets: setFamily,
  "sorted sets": sortedSetFamily,
  bitmaps: bitmapFamily,
  hyperloglogs: hyperLogLogFamily,
  geo: geoFamily,
  sort: sortFamily,
};
/**
 * The command families that are compared with Redis 8.
 * Redis 7.0 lacks their newer commands, and creates no consumer in a read that returns nothing.
 */
const REDIS_8_FAMILIES: typeof FAMILIES = { strings: stringFamily, streams: streamFamily };
const ROUND_COMMANDS = 150;
const MARK = "__keyevent@mark";
const END = command("pmessage", "*", MARK, "end");

/** A client of one server, and a subscriber to all keyspace events of that server. */
class Observed {
  readonly client: Pick<RespClient, "exchange">;
  readonly subscriber: RespClient;

  constructor(client: Pick<RespClient, "exchange">, subscriber: RespClient) {
    this.client = client;
    this.subscriber = subscriber;
  }

  async start(): Promise<this> {
    await this.client.exchange([["config", "set", "notify-keyspace-events", "EAnm"]]);
    await this.subscriber.send(command("psubscribe", "*")).expect(`*3\r\n$10\r\npsubscribe\r\n$1\r\n*\r\n:1\r\n`);
    return this;
  }

  /** Runs groups of commands, and returns the events of each group as `database:event key`. */
  async run(groups: readonly (readonly Line[])[]): Promise<string[][]> {
    const commands = groups.flatMap((group) => [...group, ["publish", MARK, "next"]]);
    const replies = await this.client.exchange([["select", "0"], ["flushall"], ...commands, ["publish", MARK, "end"]]);
    const received = await this.subscriber.takeThrough(END);
    const events: string[][] = [[]];
    for (const [, , channel, key] of decodeReplies(Buffer.from(received, "latin1")) as string[][]) {
      if (channel === MARK) events.push([]);
      else events.at(-1)?.push(`${channel?.replace(/__keyevent@|__/g, "")} ${key}`);
    }
    let at = 2;
    return groups.map(({ length }, i) => {
      const hasFailed = replies.slice(at, at + length).some((reply) => /(^|\n)-[A-Z]/.test(reply.toString("latin1")));
      at += length + 1;
      return withMissesOnce(events[i] ?? [], hasFailed);
    });
  }
}

/**
 * Sorts and deduplicates the `keymiss` events, and drops them if the command has failed.
 * Redis looks up some keys several times in one command, and the keys of SORT's patterns in the order of its own sets.
 * Redis may also look up more keys before a command fails.
 */
function withMissesOnce(events: readonly string[], hasFailed: boolean): string[] {
  const isMiss = (event: string) => /^\d+:keymiss /.test(event);
  return [...new Set(hasFailed ? [] : events.filter(isMiss).sort()), ...events.filter((event) => !isMiss(event))];
}

/**
 * Whether the command may leave different data on the two servers.
 * That is so if it chooses at random, sets an expiry that passes during the test, or differs from Redis on purpose.
 */
function isUnsteady([name = "", ...rest]: Line): boolean {
  if (/^(spop|pk.*|delvx|scanx|hscanx)$/i.test(name) || rest.some((word) => /^(vx|~|fail)$/i.test(word))) return true;
  if (/^(p?setex|p?expire|restore)$/i.test(name)) return isSoon(rest[1], /^(p|r)/i.test(name) ? 1 : 1000);
  if (!/^(set|getex|msetex)$/i.test(name)) return false;
  return (
    rest.some((word, i) => /^(ex|px)(at)?$/i.test(word) && isSoon(rest[i + 1], /^exat$|^p/i.test(word) ? 1 : 1000)) ||
    (/^(set|msetex)$/i.test(name) && rest.some((word) => /^(ex|px)at$/i.test(word)))
  );
}

function isSoon(amount: string | undefined, unitMs: number): boolean {
  return Number(amount) > 0 && Number(amount) * unitMs < 100_000;
}

const hasRedis8 = canRun("keyspace events beside Redis 8", hasMicromamba() ? "" : MICROMAMBA_ADVICE);
const INSTALL_LIMIT_MS = 300_000;

describe.each([
  ...(hasRedis ? [{ version: "7.0", families: FAMILIES } as const] : []),
  ...(hasRedis8 ? [{ version: "8", families: REDIS_8_FAMILIES } as const] : []),
])("keyspace events match those of Redis $version", ({ version, families }) => {
  let redis: RedisServer;
  let node: LiveNode;
  let client: RespClient;
  let ours: Observed;
  let theirs: Observed;
  beforeAll(async () => {
    [redis, node] = await Promise.all([RedisServer.start({}, findRedisServer(version)), LiveNode.start({ slots: 4 })]);
    client = await RespClient.connect(node.port);
    ours = await new Observed(client, new RespClient(node.port)).start();
    theirs = await new Observed(redis, new RespClient(redis.socketPath)).start();
  }, INSTALL_LIMIT_MS);
  afterAll(async () => {
    client.close();
    for (const { subscriber } of [ours, theirs]) subscriber.socket.destroy();
    await Promise.all([redis.stop(), node.stop()]);
  });

  async function findDifferences(groups: readonly (readonly Line[])[]): Promise<string[]> {
    const [own, its] = await Promise.all([ours.run(groups), theirs.run(groups)]);
    expect(its.flat().length).toBeGreaterThan(0);
    return groups.flatMap((group, i) => {
      const shown = group.map((line) => line.map((word) => word.slice(0, 30)).join(" ")).join("; ");
      return `${own[i]}` === `${its[i]}` ? [] : [`${shown.slice(0, 200)}: ours [${own[i]}], theirs [${its[i]}]`];
    });
  }

  const firstSeed = seedOr(1);
  it.each(Object.entries(families))(
    `for random commands of the family %s, seed ${firstSeed}`,
    { timeout: hangLimitMs() },
    async (_name, family) => {
      const differences: string[] = [];
      for (let seed = firstSeed; seed < firstSeed + budget(1); seed++) {
        const random = new RandomSource(seed, version);
        const lines = Array.from({ length: ROUND_COMMANDS }, () => family.generate(random)).filter(
          (line) => !isUnsteady(line),
        );
        const mayBlock = (line: Line) => /^(b[lrz]|xread)/i.test(line[0] as string);
        const groups = lines.map((line) =>
          mayBlock(line) || random.chance(0.2) ? [["multi"], line, ["exec"]] : [line],
        );
        differences.push(...(await findDifferences([[["select", String(seed % 3)]], ...groups])));
      }
      expect(differences.slice(0, 8)).toEqual([]);
    },
  );

  if (version === "8") {
    it("for commands newer than Redis 7.0 on a key that does not exist", async () => {
      const lines = [
        "xackdel none g ids 1 1-1",
        "xdelex none ids 1 1-1",
        "xadd none nomkstream acked maxlen 1 * f v",
        "xtrim none maxlen 1 delref",
        "delex none",
        "delex none ifeq v",
        "digest none",
        "set none v ifeq v",
        "hgetdel none fields 1 f",
        "hgetex none persist fields 1 f",
        "hsetex none fxx fields 1 f v",
        "hexpire none 10 fields 1 f",
        "hpersist none fields 1 f",
        "httl none fields 1 f",
        "hexpiretime none fields 1 f",
      ];
      expect(await findDifferences(lines.map((line) => [line.split(" ")]))).toEqual([]);
    });

    it("for MSETEX, which publishes `expire` before `set`", async () => {
      const lines = ["msetex 2 {t}a 1 {t}b 2 ex 1000", "msetex 1 {t}a 3 keepttl", "msetex 1 {t}a 4 exat 99999999999"];
      expect(await findDifferences(lines.map((line) => [line.split(" ")]))).toEqual([]);
    });
    return;
  }

  it("for cases that the random commands do not cover, such as MOVE, SPOP and scripts", async () => {
    const many = Array.from({ length: 3000 }, (_, i) => `m${i}`).join(" ");
    const lines = [
      "set a 1|move a 3|select 3|copy a b db 5|copy a b db 5 replace|swapdb 3 5|del b|select 0",
      "sadd s 1 2 3|spop s 0|spop s|spop s 5|spop s",
      `sadd large ${many}|sadd large ${many}|srem large ${many}|set long ${"x".repeat(600_000)}`,
      "set a 1|expire a 0|set a 1 exat 99999999999|getex a pxat 1|psetex a 999999 v|persist a",
      "set e 1|getex e exat 99999999999|getex e exat 99999999999|getex e|getex e persist|getex e persist",
      "multi|set x 1|rpush y 1|rename y z|lpop z|del x|exec",
    ];
    const script = "redis.call('set', 'p', 1) redis.call('rpush', 'q', 1) redis.call('del', 'q', 'p')";
    const groups = lines.map((text) => text.split("|").map((line) => line.split(" ")));
    expect(await findDifferences([...groups, [["eval", script, "0"]]])).toEqual([]);
  });
});
