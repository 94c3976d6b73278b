import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { Stream } from "../../../../node/datatypes/stream/stream.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { StreamRunner } from "../../../support/commands/stream-runner.ts";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../../../support/conda.ts";
import { openNode } from "../../../support/nodes/open-nodes.ts";
import { canRun } from "../../../support/not-run.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

const REDIS_8 = { name: "redis-server", version: "8.8.0" };
const INSTALL_LIMIT_MS = 600_000;
const hasRedis8 = canRun(
  "the comparison of consumer group lag with Redis 8",
  existsSync(condaProgramPath(REDIS_8, "redis-server")) || hasMicromamba() ? "" : MICROMAMBA_ADVICE,
);

const CREATE = ["XGROUP CREATE s g 0 MKSTREAM", "XGROUP CREATECONSUMER s g c"];
const INFO = "XINFO GROUPS s";
const READ_ALL = "XREADGROUP GROUP g c STREAMS s >";
const add = (id: number) => `XADD s MAXLEN 3 ${id}-0 f v`;
/** Commands after which seven entries were trimmed before the group could read them. */
const TRIMMED_PAST = [...CREATE, add(1), READ_ALL, ...Array.from({ length: 10 }, (_, i) => add(i + 2)), READ_ALL];

/** `entries-read` and `lag` of the first group in a reply of XINFO GROUPS. */
function progressIn(reply: string | Buffer | undefined): (number | null)[] {
  const values = [...String(reply).matchAll(/\n(?:entries-read|lag)\r\n(\S+)/g)];
  return values.map(([, value = ""]) => (value.startsWith(":") ? Number(value.slice(1)) : null));
}

function progressAfter(runner: StreamRunner, lines: readonly string[]): (number | null)[] {
  for (const line of lines) runner.run(line);
  return progressIn(runner.runRaw(INFO.split(" ")));
}

function storedCounter({ tx }: StreamRunner): number | null {
  const stream = new Stream();
  const counter = tx.runToEnd(() => {
    stream.open(tx, Argv.of("s"), 0);
    return Number(stream.findGroup(Buffer.from("g"))?.entriesRead);
  });
  return counter === -1 ? null : counter;
}

function randomHistory(seed: number): string[] {
  const random = new RandomSource(seed);
  let last = 0;
  const id = () => `${random.integer(Math.max(0, last - 8), last)}-0`;
  const read = () => `XREADGROUP GROUP g c COUNT ${random.integer(1, 3)} STREAMS s >`;
  const append = () => `XADD s ${++last}-0 f v`;
  const steps = [
    ...[read, read, read, read, append, append, append, append],
    () => `XADD s MAXLEN ${random.integer(0, 5)} ${++last}-0 f v`,
    () => `XTRIM s MINID ${id()}`,
    () => `XDEL s ${id()}`,
    () => `XSETID s ${++last}-0`,
    () => `XGROUP SETID s g ${random.pick(["0", "$", id()])}`,
  ];
  return [...CREATE, ...Array.from({ length: 60 }, () => random.pick(steps)())];
}

/** Calls `check` after each command of random histories, with the server's reply to XINFO GROUPS at that point. */
async function compareHistories(
  redis: RedisServer,
  level: number,
  check: (runner: StreamRunner, theirs: string, what: string) => void,
): Promise<void> {
  onTestFinished(() => redis.stop());
  for (const seed of seeds({ first: 1, count: 100 })) {
    const lines = randomHistory(seed);
    const commands = ["DEL s", ...lines.flatMap((line) => [line, INFO])];
    const replies = await redis.exchange(commands);
    const runner = new StreamRunner({ compareMisses: false });
    runner.level = level;
    for (const [i, line] of lines.entries()) {
      runner.run(line);
      check(runner, String(replies[2 * i + 2]), `seed ${seed}: ${lines.slice(0, i + 1).join("; ")}`);
    }
  }
}

it("a group whose unread entries were trimmed reaches lag 0 after it reads the rest", () => {
  const runner = new StreamRunner();
  expect(progressAfter(runner, TRIMMED_PAST.slice(0, -1))).toEqual([1, 3]);
  expect(progressAfter(runner, [READ_ALL])).toEqual([11, 0]);
  expect(storedCounter(runner)).toBe(11);
});

it("an entries-read counter that 0.2.0 stored too low is reported correctly, and fixed by the next read at feature level 3", () => {
  const runner = new StreamRunner();
  runner.level = 2;
  expect(progressAfter(runner, TRIMMED_PAST)).toEqual([11, 0]);
  expect(progressAfter(runner, [add(12), add(13)])).toEqual([11, 2]);
  expect(storedCounter(runner)).toBe(4);
  runner.level = 3;
  expect(progressAfter(runner, ["XREADGROUP GROUP g c COUNT 1 STREAMS s >"])).toEqual([12, 1]);
  expect(storedCounter(runner)).toBe(12);
});

it("ENTRIESREAD is taken as given in a stream that never lost an entry", () => {
  const lines = [add(1), add(2), add(3), "XGROUP CREATE s g 2-0 ENTRIESREAD 1", READ_ALL];
  expect(progressAfter(new StreamRunner(), lines)).toEqual([2, 1]);
});

it("a binlog replay executes each XREADGROUP at the feature level of its log entry", async () => {
  let level = 2;
  const node = await openNode({ slots: 1, level: () => level });
  const client = await RespClient.connect(node.port);
  onTestFinished(() => client.close());
  const dumpAfter = async (lines: readonly string[]) => (await client.exchange([...lines, "DUMP s"])).at(-1);
  const withoutTimes = TRIMMED_PAST.map((line) => line.replace(" STREAMS", " NOACK STREAMS"));
  withoutTimes.push("XGROUP DELCONSUMER s g c");
  const atLevel2 = await dumpAfter(withoutTimes);
  level = 3;
  expect(await dumpAfter(["RENAME s old", ...withoutTimes])).not.toEqual(atLevel2);
  const { live, replayed } = await node.digests();
  expect(replayed).toEqual(live);
});

it.runIf(hasRedis)("at feature level 2, a group stores the same entries-read counter as Redis 7.0", async () => {
  await compareHistories(await RedisServer.start(), 2, (runner, theirs, what) => {
    assert.equal(storedCounter(runner), progressIn(theirs)[0], what);
  });
});

describe.runIf(hasRedis8)("compared with Redis 8", () => {
  beforeAll(() => void installCondaProgram(REDIS_8, "redis-server"), INSTALL_LIMIT_MS);

  it("XINFO GROUPS gives the same reply after each command of a random sequence", async () => {
    const redis = await RedisServer.start({ PATH: dirname(condaProgramPath(REDIS_8, "redis-server")) });
    await compareHistories(redis, 3, (runner, theirs, what) => {
      assert.equal(runner.runRaw(INFO.split(" ")), theirs, what);
    });
  });
});
