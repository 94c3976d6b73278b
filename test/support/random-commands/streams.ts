/**
 * Random stream commands. Only replies that contain times depend on the clock: entry ids are explicit, and a pending entry is
 * either new or has been idle for more than an hour.
 * Only the key `capped` is trimmed with `~`. Its entries are small and are never deleted individually, so they are grouped into
 * blocks as in Redis, and approximate trimming gives the same result.
 */

import { type CommandFamily, NUMBER_TEXTS, type RandomSource } from "./family.ts";

const MAX = "18446744073709551615";
const ODD_IDS = [
  ...`0 0-0 0-1 5 4-9 6 - + $ > ( (5 (5-3 (0-0 (- (+ 5- -5 5-x 5-3-1 05-03 +5-+2 5-* x 1e1 5.0`.split(" "),
  ...[`5-${MAX}`, `(5-${MAX}`, `${MAX}-${MAX}`, `(${MAX}-${MAX}`, `${MAX}0`, `5-${MAX}0`, "9007199254740993-1"],
  ...["", " 5- 2", "5 ", `${"0".repeat(126)}5`, `${"0".repeat(127)}5`],
];
const GROUPS = ["g", "g", "g", "g", "h", "", "streams"];
const CONSUMERS = ["ann", "bob", "ann", "bob", "", "an", "\xff\x01", "long".repeat(300)];
const TEXTS = ["f", "v", "1", "", "\r\n", "\xff\x00", "x".repeat(127), "y".repeat(128), "z".repeat(900)];
const WORDS = "x count streams group noack maxlen minid limit = nomkstream mkstream idle full justid".split(" ");
const IDLE_TIMES = ["0", "0", "0", "-1", "3000000"];

type Generator = (random: RandomSource) => string[];

const key = (random: RandomSource) =>
  random.chance(0.04) ? random.pick(["str", "none"]) : random.pick(["a", "a", "b"]);
const keyAndGroup: Generator = (random) => [key(random), random.pick(GROUPS)];
const id = (random: RandomSource) =>
  random.chance(0.06) ? random.pick(ODD_IDS) : `5-${random.integer(0, random.pick([8, 30, 300]))}`;
/**
 * Returns an id that may become the stream's last id, but never the highest id of millisecond 5.
 * After that id, Redis would answer XADD with `5-*` with an error text left over from an earlier failure.
 */
const lastId = (random: RandomSource) => id(random).replace(`5-${MAX}`, `6-${MAX}`);
/**
 * Returns an id for XREAD, but never `+`.
 * Our nodes always accept `+`, but Redis 7.0 does not, so only the generators for later Redis versions send it.
 */
const readId = (random: RandomSource) => id(random).replace(/^\+$/, "-");
const ids: Generator = (random) => Array.from({ length: random.integer(1, 5) }, () => id(random));
const count = (random: RandomSource) => (random.chance(0.08) ? random.pick(NUMBER_TEXTS) : `${random.integer(0, 12)}`);
const maybe = (random: RandomSource, ...words: string[]) => (random.chance(0.35) ? words : []);
const rarely = (random: RandomSource, ...words: string[]) => (random.chance(0.08) ? words : []);

function interval(random: RandomSource): string[] {
  return ["-", "+"].map((end) => random.pick([end, end, id(random), `(${id(random)}`]));
}

function exactTrim(random: RandomSource): string[] {
  const bound = random.chance(0.5) ? ["maxlen", random.pick([count(random), "40", "200"])] : ["minid", id(random)];
  return [...bound.slice(0, 1), ...maybe(random, "="), ...bound.slice(1), ...rarely(random, "limit", count(random))];
}

function approximateTrim(random: RandomSource): string[] {
  const bound = random.chance(0.7) ? ["maxlen", "~", `${random.integer(0, 500)}`] : ["minid", "~", id(random)];
  return [...bound, ...maybe(random, "limit", random.pick(["0", "1", "99", "100", "250", "-1"]))];
}

function add(random: RandomSource): string[] {
  const fields = Array.from({ length: 2 * random.integer(1, 3) }, () => random.pick(TEXTS));
  const options = [...rarely(random, "nomkstream"), ...rarely(random, ...exactTrim(random))];
  return ["xadd", key(random), ...options, random.chance(0.98) ? "5-*" : lastId(random), ...fields];
}

function read(random: RandomSource, start: () => string): string[] {
  const keys = Array.from({ length: random.pick([1, 1, 1, 2, 3]) }, () => key(random));
  return [...maybe(random, "count", count(random)), random.anyCase("streams"), ...keys, ...keys.map(start)];
}

function readGroup(random: RandomSource): string[] {
  const group = ["group", random.pick(GROUPS), random.pick(CONSUMERS), ...rarely(random, "noack")];
  return ["xreadgroup", ...group, ...read(random, () => random.pick([">", ">", ">", "0", id(random)]))];
}

function claim(random: RandomSource): string[] {
  return [
    ...["xclaim", ...keyAndGroup(random), random.pick(CONSUMERS), random.pick(IDLE_TIMES), ...ids(random)],
    ...maybe(random, "force"),
    ...maybe(random, "justid"),
    ...maybe(random, "idle", random.pick(["5000000", "5000000", "-5", "x"])),
    ...rarely(random, "time", random.pick(["1000", "-1", "9223372036854775807", "x"])),
    ...rarely(random, "retrycount", count(random)),
    ...rarely(random, "lastid", id(random)),
  ];
}

function autoclaim(random: RandomSource): string[] {
  const start = [random.pick(CONSUMERS), random.pick(IDLE_TIMES), random.pick(["-", "0", id(random)])];
  // Keep COUNT small. Redis allocates memory in proportion to it, so whether a huge count fails depends on the machine.
  const options = [...maybe(random, "count", random.pick(["1", "2", "5", "0", "x"])), ...maybe(random, "justid")];
  return ["xautoclaim", ...keyAndGroup(random), ...start, ...options];
}

function place(random: RandomSource): string[] {
  return [
    ...keyAndGroup(random),
    random.pick(["0", "0", "$", id(random)]),
    ...rarely(random, "entriesread", count(random)),
  ];
}

function pending(random: RandomSource): string[] {
  const selection = [...maybe(random, "idle", random.pick(IDLE_TIMES)), ...interval(random), count(random)];
  return ["xpending", ...keyAndGroup(random), ...selection, ...maybe(random, random.pick(CONSUMERS))];
}

function setId(random: RandomSource): string[] {
  const counters = [...maybe(random, "entriesadded", count(random)), ...maybe(random, "maxdeletedid", id(random))];
  return ["xsetid", key(random), lastId(random), ...counters];
}

/** The command generators, each with its relative frequency. */
const GENERATORS: readonly (readonly [number, Generator])[] = [
  [20, add],
  [12, (random) => ["xadd", "capped", ...rarely(random, ...approximateTrim(random)), "5-*", "f", "v"]],
  [1, (random) => ["xtrim", "capped", ...(random.chance(0.9) ? approximateTrim(random) : ["maxlen", "150"])]],
  [1, (random) => ["xtrim", key(random), ...exactTrim(random)]],
  [1, (random) => ["xlen", random.pick([key(random), "capped"])]],
  [3, (random) => ["xrange", key(random), ...interval(random), ...maybe(random, "count", count(random))]],
  [3, (random) => ["xrevrange", key(random), ...interval(random).reverse(), ...maybe(random, "count", count(random))]],
  [2, (random) => ["xdel", key(random), ...ids(random)]],
  [1, setId],
  [3, (random) => ["xread", ...read(random, () => random.pick(["$", "0", readId(random)]))]],
  [10, readGroup],
  [4, (random) => ["xack", ...keyAndGroup(random), ...ids(random)]],
  [5, claim],
  [3, autoclaim],
  [2, (random) => ["xpending", ...keyAndGroup(random)]],
  [3, pending],
  [4, (random) => ["xgroup", "create", ...place(random), ...maybe(random, "mkstream")]],
  [1, (random) => ["xgroup", "setid", ...place(random)]],
  [
    1,
    (random) => [
      "xgroup",
      random.pick(["createconsumer", "delconsumer"]),
      ...keyAndGroup(random),
      random.pick(CONSUMERS),
    ],
  ],
  [3, (random) => ["xinfo", "stream", key(random), ...maybe(random, "full", ...maybe(random, "count", count(random)))]],
  [3, (random) => ["xinfo", "groups", key(random)]],
  [1, (random) => ["xinfo", "consumers", ...keyAndGroup(random)]],
  [
    1,
    (random) =>
      random.pick([
        ["set", "str", "v"],
        ["xgroup", "destroy", ...keyAndGroup(random)],
        ["xgroup", "destroy", ...keyAndGroup(random)],
        ["del", key(random)],
        ["copy", "a", "b", "replace"],
        ["rename", "b", "a"],
        ["type", key(random)],
        ["object", "encoding", "a"],
      ]),
  ],
];
const WEIGHTED = GENERATORS.flatMap(([weight, generate]) => Array.from({ length: weight }, () => generate));

const policy = (random: RandomSource) => random.picks(["keepref", "delref", "DELREF", "acked", "ACKED"], 0, 1);

function countedIds(random: RandomSource): string[] {
  const named = ids(random);
  const counted = ["ids", random.chance(0.08) ? count(random) : `${named.length}`, ...named];
  return random.chance(0.9) ? [...policy(random), ...counted] : [...counted, ...policy(random)];
}

/**
 * Reads a stream's last entry with `XREAD … +`.
 * Redis 7.4 returns nothing if that entry was deleted, so this uses the key `capped`, which never gets an XDEL.
 */
const readLast: Generator = (random) => [
  "xread",
  ...maybe(random, "count", "5"),
  "streams",
  "capped",
  "none",
  "+",
  "+",
];

const REDIS_74_GENERATORS: readonly Generator[] = [
  readLast,
  (random) => ["xinfo", "consumers", ...keyAndGroup(random)],
  (random) => ["xreadgroup", "group", "g", random.pick(CONSUMERS), "streams", key(random), random.pick([">", "+"])],
];

const REDIS_8_GENERATORS: readonly Generator[] = [
  (random) => ["xread", ...read(random, () => "+")],
  (random) => ["xdelex", key(random), ...countedIds(random)],
  (random) => ["xackdel", ...keyAndGroup(random), ...countedIds(random)],
  (random) => ["xackdel", ...keyAndGroup(random), ...countedIds(random)],
  (random) => ["xtrim", key(random), ...exactTrim(random), ...policy(random), ...rarely(random, "acked")],
  (random) => ["xadd", key(random), ...policy(random), ...exactTrim(random), "5-*", "f", "v"],
];

function chooseGenerator(random: RandomSource): Generator {
  if (random.has("8") && random.chance(0.2)) return random.pick(REDIS_8_GENERATORS);
  return random.pick(random.has("7.4") && random.chance(0.08) ? REDIS_74_GENERATORS : WEIGHTED);
}

/**
 * Removes, inserts or replaces one argument after the key. The resulting error shows in which order a server validates arguments.
 */
function spoil(random: RandomSource, parts: string[]): string[] {
  const kept = ["xgroup", "xinfo"].includes(parts[0] as string) ? 3 : 2;
  const added = random.picks(WORDS, 0, 1);
  parts.splice(random.integer(kept, parts.length), random.integer(0, 1), ...added);
  return parts;
}

export const streamFamily: CommandFamily = {
  tolerance: { kindOnly: ["xinfo|stream", "xinfo|consumers", "xpending"] },
  generate: (random) => {
    const parts = chooseGenerator(random)(random);
    return parts[0]?.startsWith("x") && parts[1] !== "capped" && random.chance(0.06) ? spoil(random, parts) : parts;
  },
};
