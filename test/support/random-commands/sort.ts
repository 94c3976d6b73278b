/**
 * Random SORT commands on lists, a set and a sorted set, and the writes that fill these and the keys for BY and GET patterns.
 * Orders that Redis leaves unspecified are avoided: that of a set under `BY nosort` without STORE, and that of elements with
 * equal weights under BY … ALPHA. Numbers that overflow a double are avoided too, because Redis fails every SORT after one.
 */

import type { CommandFamily, RandomSource } from "./family.ts";

const NUMBERS = [
  ...Array.from({ length: 40 }, (_, i) => String(i - 5)),
  ..."1.0 01 +1 -0 .5 1e1 0x10 inf -inf".split(" "),
  "",
  " 2",
];
const TEXTS = ["a", "b", "ab", "B", "1 ", " ", "nan", "\xff", "x".repeat(300)];
const LONG_NUMBER = `${"0".repeat(17_000)}7`;
const SOURCES = ["{s}list", "{s}set", "{s}zset", "{s}words", "{s}out", "{s}none", "{s}w_1"];
const PATTERNS = ["{s}w_*", "{s}w_*", "{s}h_*->f", "{s}h_*->g", "{s}h_*", "{s}w_*->", "{s}w_*->f", "{s}t_*_*"];
const BOUNDS = ["0", "0", "1", "2", "5", "30", "-1", "-7", "9223372036854775807", "-9223372036854775808"];
const WORDS = ["asc", "desc", "limit", "get", "store", "x", "1.5"];

function write(random: RandomSource): string[] {
  const many = () => random.picks(NUMBERS, 1, random.pick([3, 20, 700]));
  const name = random.pick(NUMBERS);
  const value = random.chance(0.97) ? random.pick(NUMBERS) : random.pick([...TEXTS, LONG_NUMBER]);
  const long = () => Array.from({ length: 12 }, () => `${"0".repeat(200)}${random.integer(0, 99)}`);
  return random.pick([
    () => ["rpush", "{s}list", ...many()],
    () => ["rpush", "{s}words", ...random.picks([...TEXTS, ...NUMBERS], 1, 9)],
    () => ["sadd", "{s}set", ...(random.chance(0.2) ? long() : many())],
    () => [
      "zadd",
      "{s}zset",
      ...(random.chance(0.2) ? long() : many()).flatMap((one) => [String(random.integer(0, 9)), one]),
    ],
    () => ["mset", ...many().flatMap((one) => [`{s}w_${one}`, random.pick(NUMBERS)])],
    () => ["set", random.pick([`{s}w_${name}`, `{s}w_${name}->`, `{s}t_${name}_*`]), value],
    () => ["hset", `{s}h_${name}`, "f", value, "g", random.pick(TEXTS)],
    () => ["ltrim", "{s}list", "0", "20"],
    () => ["del", random.pick(SOURCES)],
  ])();
}

function sort(random: RandomSource): string[] {
  const key = random.pick(SOURCES);
  const isStored = random.chance(0.3);
  const isAlpha = random.chance(0.4);
  const [by] = random.pick([[], [random.pick(PATTERNS)], key !== "{s}set" || isStored ? ["nosort"] : []]);
  const gets =
    isAlpha && by?.includes("*") ? [by] : random.picks([...PATTERNS, "#", "#", "fixed"], 0, random.pick([0, 2]));
  const options = [
    ...gets.map((pattern) => ["get", pattern]),
    ...random.picks(["asc", "desc", "DESC"], 0, 2).map((word) => [word]),
    isAlpha ? ["alpha"] : [],
    by === undefined ? [] : [random.anyCase("by"), by],
    random.chance(0.5) ? ["limit", random.pick(BOUNDS), random.pick(BOUNDS)] : [],
    isStored ? ["store", random.chance(0.9) ? "{s}out" : "{s}words"] : [],
  ];
  const turn = random.integer(0, options.length);
  const words = [...options.slice(turn), ...options.slice(0, turn)].flat();
  if (random.chance(0.08))
    words.push(...random.pick([[random.pick(WORDS)], ["by"], ["limit", "1"], ["limit", "0", "x"]]));
  return [random.chance(isStored ? 0.05 : 0.5) ? "sort_ro" : "sort", key, ...words];
}

function generate(random: RandomSource): readonly string[] {
  if (random.chance(0.35)) return write(random);
  return random.chance(0.12) ? ["lrange", "{s}out", "0", "-1"] : sort(random);
}

export const sortFamily: CommandFamily = { tolerance: {}, generate };
