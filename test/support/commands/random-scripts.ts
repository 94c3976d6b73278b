/** Generates random Lua scripts that use Redis's libraries and call commands. Every correct server must give the same result. */

import type { RandomSource } from "../random-commands/family.ts";

const NUMBERS = [
  ...[
    "0",
    "1",
    "-1",
    "-33",
    "127",
    "128",
    "-129",
    "255",
    "65536",
    "-32769",
    "2^31",
    "-2^31-1",
    "2^32",
    "2^53",
    "-2^62",
  ],
  ...["0.5", "2.5", "-1.5", "0.1", "1/3", "1e-5", "1e14", "1e15", "123456.789", "1700000000123", "1e100", "1/0"],
];
const STRINGS = ["''", "'a'", "'12'", "'\\0\\255'", "'q\"/\\\\\\n\\127'", "('x'):rep(32)", "('y'):rep(256)", "'0x1f'"];
const JSON_PIECES = [
  ...[
    "{",
    "}",
    "[",
    "]",
    ",",
    ":",
    '"a"',
    '"k":',
    " ",
    "1",
    "-",
    "0",
    "01",
    "1.5",
    "e2",
    "0x1A",
    "+1",
    "inf",
    "true",
    "null",
    "nul",
  ],
  ...['"\\u00e9"', '"\\ud83d\\ude00"', '"\\ud83d"', '"\\n\\/"', '"\\q"', '"', "[1,2]", '{"a":[{}]}', "."],
];
const STRUCT_PIECES = [
  "<",
  ">",
  "!",
  "!2",
  "b",
  "B",
  "h",
  "H",
  "l",
  "L",
  "i3",
  "I2",
  "i",
  "T",
  "f",
  "d",
  "x",
  "s",
  "c2",
  "c0",
  " ",
  "z",
];
const KEYS = ["KEYS[1]", "KEYS[2]", "'other'", "KEYS[1] .. ':built'"];

function value(random: RandomSource, depth = 2): string {
  const inner = () => value(random, depth - 1);
  const list = () => Array.from({ length: random.integer(0, 3) }, inner).join(", ");
  if (depth === 0 || random.chance(0.5)) return random.pick([...NUMBERS, ...STRINGS, "true", "false", "nil"]);
  const field = random.pick(["a", "ok", "err", "double", "big_number", "[3]", "[20]", "[1.5]"]);
  return random.pick([
    `{${list()}}`,
    `{${list()}}`,
    `{${field} = ${inner()}}`,
    `{map = {a = ${inner()}}}`,
    "{set = {a = 1}}",
  ]);
}

function call(random: RandomSource): string {
  const [key, other] = [random.pick(KEYS), random.pick(KEYS)];
  const text = random.pick([...NUMBERS.slice(0, -2), ...STRINGS, "ARGV[1]"]);
  const command = random.pick([
    ...[
      `'set', ${key}, ${text}`,
      `'get', ${key}`,
      `'incrby', ${key}, ${text}`,
      `'del', ${key}, ${other}`,
      `'type', ${key}`,
    ],
    ...[`'hset', ${key}, 'f', ${text}`, `'hgetall', ${key}`, `'rpush', ${key}, ${text}`, `'lrange', ${key}, 0, -1`],
    ...[
      `'zadd', ${key}, ${text}, 'm'`,
      `'zrange', ${key}, 0, -1, 'withscores'`,
      `'sadd', ${key}, 'm'`,
      `'smembers', ${key}`,
    ],
    ...[
      `'rename', ${key}, ${other}`,
      `'mget', ${key}, ${other}`,
      `'blmpop', 0, 1, ${key}, 'left'`,
      "'dbsize'",
      "'get'",
    ],
    ...[`'select', ${random.pick([0, 1, 16])}`, `'echo', ${text}`, `'set', ${key}, {}`],
  ]);
  return `redis.${random.chance(0.2) ? "call" : "pcall"}(${command})`;
}

function library(random: RandomSource): string {
  const [a, b] = [random.pick(NUMBERS.slice(0, -2)), random.pick(NUMBERS.slice(0, -2))];
  const bytes = () =>
    `'${Array.from({ length: random.integer(0, 6) }, () => `\\${random.pick([0, 1, 2, 97, random.integer(128, 255)])}`).join("")}'`;
  const format = `'${random.picks(STRUCT_PIECES, 1, 4).join("")}'`;
  const flags = random.pick(["", "5", "-25", "025", "+", " ", "#", ".20", "30.18"]);
  return random.pick([
    `cjson.encode(${value(random)})`,
    `cjson.encode(cjson.decode([==[${random.picks(JSON_PIECES, 1, 5).join("")} ]==]))`,
    `cjson.encode_number_precision(${random.integer(0, 15)}), cjson.encode(${a}), cjson.encode_number_precision(14)`,
    `cmsgpack.pack(${value(random)}, ${a})`,
    `cmsgpack.unpack(cmsgpack.pack(${value(random)}, ${value(random)}))`,
    `cmsgpack.unpack_limit(${bytes()}, ${random.integer(0, 2)}, ${random.integer(0, 2)})`,
    `struct.pack(${format}, ${a}, ${random.pick(["'abc'", b])}, ${b})`,
    `struct.unpack(${format}, '\\2a\\0\\1\\2\\3\\4\\65\\6\\7\\8\\9\\200\\1\\2\\3\\64\\0', ${random.integer(0, 3)})`,
    `struct.size(${format})`,
    `bit.${random.pick(["band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror", "bswap", "bnot"])}(${a}, ${b})`,
    `bit.tohex(${a}, ${random.integer(-9, 9)})`,
    `string.format('%%%${flags}${random.pick([..."dixXougfs"])}|%d', ${a}, ${b})`,
    `tostring(tonumber('${random.pick(["ff", "-1", "ffffffffff", " 10 ", "0x10", "zz", ""])}', ${random.pick([2, 10, 16, 36])}))`,
    `tostring(${a} % ${b} == 0), ${a} .. '', ('abcdef'):sub(2, ${a})`,
    `math.randomseed(${random.integer(-5, 1e6)}), math.random(1000), math.random(-5, 5), tostring(math.random())`,
  ]);
}

/** Returns the source of a random script that takes two keys and one argument. */
export function randomScript(random: RandomSource): string {
  const protocol = random.chance(0.3) ? "redis.setresp(3)\n" : "";
  const calls = () => Array.from({ length: random.integer(1, 4) }, () => call(random)).join(",\n");
  const kind = random.integer(0, 9);
  if (kind < 2) return `${protocol}return ${value(random)}`;
  return kind < 5 ? `${protocol}return {${calls()}}` : `return {${library(random)}}`;
}
