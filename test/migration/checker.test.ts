import { expect, test } from "vitest";
import { startRedis } from "../support/backup/import-bench.ts";
import { listDifferences, readContents } from "./checker.ts";

/**
 * Each case has the commands for both servers, a command for the target only, and the difference that the checker must report.
 */
const CASES = [
  ["SET a 1", "DEL a", "missing 0 a"],
  ["PING", "SET b 1", "extra 0 b"],
  ["SET c 1", "INCR c", "value 0 c"],
  ["ZADD d 0.123456789 m", "ZADD d 0.123457 m", "value 0 d"],
  ["SET e 1 EX 5000", "PERSIST e", "expiry 0 e"],
  ["SET f 1", "EXPIRE f 5000", "expiry 0 f"],
  ["SET g 1 EX 5000", "EXPIRE g 4000", "expiry 0 g"],
  ["XADD h 1-1 f v", "XSETID h 2-1", "value 0 h"],
  ["XADD i 1-1 f v; XGROUP CREATE i g 0; XREADGROUP GROUP g c STREAMS i >", "XACK i g 1-1", "groups 0 i"],
  ["RPUSH j a b", "LMOVE j j LEFT RIGHT", "value 0 j"],
  ["HSET k f 1", "HSET k f 2", "value 0 k"],
  ["SADD l a", "SADD l b", "value 0 l"],
] as const;

test("the checker finds each kind of difference, and none between equal servers", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const commandsIn = (column: 0 | 1) => CASES.flatMap((row) => row[column].split("; ").map((line) => line.split(" ")));
  const read = (url: string) => readContents({ urls: [url], databases: [0] });
  const check = async () => listDifferences(await read(source.url), await read(target.url));
  await Promise.all([source, target].map(({ send }) => send(commandsIn(0))));
  expect(await check()).toEqual([]);
  await target.send(commandsIn(1));
  expect((await check()).map((line) => line.split(":")[0]).sort()).toEqual(CASES.map((row) => row[2]).sort());
});
