/**
 * Checks that commands on large cold values read from disk concurrently, on a leader and in a follower's replay.
 * The values are large enough for the commands to run in steps.
 */

import { describe, expect, test } from "vitest";
import type { Command } from "../support/clients/resp-client.ts";
import { ColdNode, type Shape } from "./cold-node.ts";
import { expand, expandEach } from "./data.ts";
import { CALL_MS, type DiskUse, MAX_BLOCKED_MS } from "./remote-disk.ts";

const MIB = 1024 * 1024;
/** The number of elements in a large collection. At 200 bytes each, they fill about 700 leaf pages. */
const COUNT = 12_000;
const SOURCES = 80;
/** The minimum for the average number of concurrent reads. Three are enough to reach the IOPS of a gp3 volume. */
const LEAST_OVERLAP = 4;
const ROOMY: Shape = { slots: 1, cacheBytes: 64 * MIB, poolThreads: 32, fill: fillLargeValues };

/** Like `expand`, but with elements of 200 bytes. */
function wordsOf(line: string, count?: number): string[] {
  return expand(line, count).map((word) => (word.length === 100 ? word.repeat(2) : word));
}

function fillLargeValues(): Command[] {
  const large = [
    "RPUSH list [ @# ]",
    "HSET hash [ @# # ]",
    "SADD set [ @# ]",
    "ZADD zset [ # @# ]",
    "SADD short 40000[ member:# ]",
    "SADD sample 1000[ @#0 ]",
    "HSET fields 4000[ @# # ]",
    "HEXPIRE fields 100000 FIELDS 4000 4000[ @# ]",
    "RPUSH numbers 5000[ # ]",
    "RPUSH few 500[ # ]",
    "MSET 5000[ weight:# # ] 8[ spare:# # ]",
    "BF.RESERVE bloom 0.001 2000000",
    "BF.MADD bloom [ # ]",
  ];
  return [
    ...large.map((line) => wordsOf(line, COUNT)),
    ...expandEach("HSET user:# age #", 500),
    ...expandEach("SADD source:#", SOURCES).map((head) => [...head, ...wordsOf("100[ @# ]")]),
    ...expandEach("XADD stream # field <long>", 600),
    ...expandEach("SET page:#", SOURCES).map((head) => [...head, "v".repeat(20_000)]),
    ...expandEach("JSON.SET document:# $", SOURCES).map((head) => [...head, `["${"v".repeat(20_000)}"]`]),
    "XGROUP CREATE stream group 0",
    "XREADGROUP GROUP group reader STREAMS stream >",
    ["SET", "string", "v".repeat(4 * MIB)],
    ["JSON.SET", "json", "$", JSON.stringify({ number: 1, text: "v".repeat(3 * MIB) })],
  ];
}

function expectOverlap({ readCount, busyMs, blockedMs }: DiskUse, who: string): void {
  expect.soft((readCount * CALL_MS) / busyMs, `the ${who}'s overlap`).toBeGreaterThanOrEqual(LEAST_OVERLAP);
  expect.soft(blockedMs, `the ${who}'s wait`).toBeLessThanOrEqual(MAX_BLOCKED_MS);
}

function testEach(shape: Shape, lines: string): void {
  for (const line of lines.trim().split(/\s*[\n;]\s*/)) {
    test(line, async () => {
      const cold = await ColdNode.open(shape);
      const { entryCount } = cold.node;
      await cold.ask(wordsOf(line));
      expectOverlap(cold.disk.takeUse(), "leader");
      // Skip the follower if there are several slots. The log then has only the command's results, which need almost no reads.
      if (shape.slots === 1 && cold.node.entryCount > entryCount) expectOverlap(await cold.replay(), "follower");
    });
  }
}

describe("with room in the cache:", () =>
  testEach(
    ROOMY,
    `GET string; BITCOUNT string; DIGEST string; BITOP NOT new string; SETRANGE string 1 <large>
    BITFIELD string 300[ INCRBY u8 #00000 1 ]; JSON.SET json $.number 2; BF.MADD bloom 5000[ new# ]
    HGETALL hash; HMGET hash 5000[ @# ]; HSET hash 3000[ @# v ]; HRANDFIELD hash -5000; HPERSIST fields FIELDS 2000 2000[ @# ]
    LRANGE list 0 -1; LREM list 0 @12000; LPOS list @1 RANK -1; SPOP set 3000; SADD short 30000[ new:# ]; SINTER sample set
    SUNIONSTORE new ${SOURCES}[ source:# ]; ZUNIONSTORE new 2 zset set; ZREMRANGEBYRANK zset 1 500; ZREMRANGEBYRANK zset 1 11000
    GEOADD zset 500[ 10 50 @#0 ]; GEOPOS zset 500[ @# ]; COPY zset new; DUMP hash; DUMP fields; DUMP stream
    XDEL stream 500[ # ]; XCLAIM stream group other 0 500[ # ]; XAUTOCLAIM stream group other 0 0 COUNT 500
    XREADGROUP GROUP group reader STREAMS stream 0; XTRIM stream MAXLEN 10 DELREF
    MGET ${SOURCES}[ page:# ]; BITOP OR new ${SOURCES}[ page:# ]; JSON.MGET ${SOURCES}[ document:# ] $[1]
    SORT numbers BY weight:* STORE new; SORT numbers BY nosort DESC GET weight:*; SORT few BY user:*->age GET weight:*`,
  ));

describe("with values larger than the cache:", () =>
  testEach(
    { ...ROOMY, cacheBytes: MIB },
    `HGETALL hash; HMGET hash 3000[ @# ]; HSET hash 3000[ @# v ]; ZADD zset 1200[ #5 @#0 ]; LREM list 0 @12000
    ZUNIONSTORE new 2 zset set; ZREMRANGEBYRANK zset 1 11000; COPY string new; SORT numbers BY weight:* LIMIT 0 1
    JSON.SET json $.number 20; SUNION ${SOURCES}[ source:# ]; SINTERCARD ${SOURCES} ${SOURCES}[ source:# ]`,
  ));

describe("over several slots:", () =>
  testEach({ ...ROOMY, slots: 4 }, "RENAME zset new; SORT numbers BY weight:* GET user:*->age; ZUNION 2 zset set"));
