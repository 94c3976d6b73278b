import { describe, expect, it } from "vitest";
import { hasRedis, startBesideRedis } from "../../../support/redis/side-by-side.ts";

/** Parses an INFO reply into a map from each section's title to its fields. The sections keep their order. */
function parse(text: string): Map<string, Map<string, string>> {
  const sections = new Map<string, Map<string, string>>();
  for (const part of text.split("# ").slice(1)) {
    const [title = "", ...lines] = part.trimEnd().split("\r\n");
    const fields = lines.map((line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 1)] as const);
    sections.set(title, new Map(fields));
  }
  return sections;
}

/** Classifies an INFO value as an integer, a decimal, a size with a unit, a percentage or a word. */
function kindOf(value: string): string {
  if (/^-?(0|[1-9]\d*)$/.test(value)) return "whole";
  if (/^-?\d+\.\d+$/.test(value)) return "point";
  if (/^\d+(\.\d+)?[BKMGT]$/.test(value)) return "size";
  return value.endsWith("%") ? "part" : "word";
}

describe.runIf(hasRedis)("INFO, compared with redis-server", () => {
  const ask = startBesideRedis();

  it("has all the sections and fields that Redis has, with values of the same kind", async () => {
    for (const command of [
      ["SET", "a", "1"],
      ["GET", "a"],
      ["GET", "none"],
      ["LPUSH", "a", "1"],
    ])
      await ask(...command);
    const { ours, theirs } = await ask("INFO", "everything");
    const [own, its] = [parse(String(ours)), parse(String(theirs))];
    expect([...own.keys()]).toEqual([...its.keys()]);
    const differences: string[] = [];
    for (const [title, fields] of its) {
      for (const [name, value] of fields) {
        const shown = own.get(title)?.get(name);
        if (shown === undefined) differences.push(`${title}: no ${name}`);
        else if (kindOf(shown) !== kindOf(value)) differences.push(`${title}: ${name} is ${shown}, not as ${value}`);
      }
    }
    expect(differences).toEqual([]);
    const memory = own.get("Memory");
    const megabytes = Number(memory?.get("used_memory")) / 1024 / 1024;
    // `used_memory` is that of the vitest worker, which has run other test files, so it may exceed 1 GiB.
    const human = megabytes < 1024 ? `${megabytes.toFixed(2)}M` : `${(megabytes / 1024).toFixed(2)}G`;
    expect(memory?.get("used_memory_human")).toBe(human);
    const stats = own.get("Stats");
    expect([stats?.get("keyspace_hits"), stats?.get("keyspace_misses")]).toEqual(["1", "1"]);
  });

  it.each([[], ["stats", "memory"], ["default", "commandstats"], ["nosuch"], ["all"]])(
    "returns the same sections for INFO %s %s",
    async (...sections) => {
      const { ours, theirs } = await ask("INFO", ...sections);
      expect([...parse(String(ours)).keys()]).toEqual([...parse(String(theirs)).keys()]);
    },
  );

  const reads = "GET a|GET none|MGET a b none|EXISTS a none|TYPE a|TTL a|HGET h f|HGET h g|HGET none f|SINTER s none";
  const others = "GETEX a|GETDEL a|GETSET a 2|INCR a|SCAN 0|KEYS *|ZRANGE none 0 -1|MEMORY USAGE a|BLPOP l 1|LPOP none";
  it.each(`${reads}|${others}`.split("|"))("counts the same keyspace hits and misses: %s", async (line) => {
    const seed = ["FLUSHALL", "SET a 1", "SET b 1", "HSET h f 1", "SADD s x", "RPUSH l 1", "CONFIG RESETSTAT"];
    for (const one of [...seed, line]) await ask(...one.split(" "));
    const { ours, theirs } = await ask("INFO", "stats");
    const of = (text: unknown) => {
      const stats = parse(String(text)).get("Stats");
      return { hits: stats?.get("keyspace_hits"), misses: stats?.get("keyspace_misses") };
    };
    expect(of(ours)).toEqual(of(theirs));
  });
});
