/**
 * Random geo commands around a few places, including the edges of the map.
 * No two members share a point, because Redis leaves the order of equal distances unspecified.
 * STOREDIST writes to the key `distances`, which is never searched.
 * Some of that key's scores differ from Redis's in the last digit, and compare-with-redis.ts reports these as differences.
 */

import { type CommandFamily, NUMBER_TEXTS, type RandomSource } from "./family.ts";

const KEYS = ["{g}a", "{g}a", "{g}a", "{g}b", "{g}stored"];
const DISTANCES = "{g}distances";
const MEMBERS = Array.from({ length: 400 }, (_, i) => `m${i}`);
/** Each place is a longitude, a latitude, and the number of degrees by which random points are spread around it. */
const PLACES = [
  [13.4, 52.5, 0.5],
  [13.4, 52.5, 0.002],
  [0, 0, 3],
  [180, -20, 8],
  [-60, 82, 9],
  [100, -70, 20],
  [0, 0, 180],
] as const;
const ON_EDGES = [
  ["180", "-21.5", "east"],
  ["-180", "-18.25", "west"],
  ["-61", "85.05112878", "north"],
  ["99", "-85.05112878", "south"],
  ["180", "85.05112878", "corner"],
];
const ODD_SCORES = ["0", "77.5", "-1", "-123456789", "1e17", "9007199254740992", "4503599627370495"];
const UNITS = { m: 1, km: 1000, ft: 0.3048, mi: 1609.34 };
const WORDS =
  "withdist withhash withcoord any asc desc count store frommember fromlonlat byradius bybox nx xx ch km".split(" ");

function point(random: RandomSource): string[] {
  const [longitude, latitude, spread] = random.pick(PLACES);
  const near = (degrees: number) => degrees + (spread * random.integer(-1e8, 1e8)) / 1e8;
  return [String(((near(longitude) + 540) % 360) - 180), String(((near(latitude) + 255.15) % 170.1) - 85.05)];
}

function member(random: RandomSource): string {
  return random.chance(0.15)
    ? random.pick([...ON_EDGES.map((edge) => edge[2] as string), "odd"])
    : random.pick(MEMBERS);
}

/** Returns `count` random distances, followed by their unit. They range from about a meter to more than the size of the earth. */
function sizes(random: RandomSource, count: number): string[] {
  const [unit, meters] = random.pick(Object.entries(UNITS));
  const scale = 10 ** (random.integer(0, 770) / 100) / meters;
  const size = () =>
    random.chance(0.02) ? random.pick(["0", "inf", "1e-300"]) : String((scale * random.integer(20, 200)) / 100);
  return [...Array.from({ length: count }, size), random.anyCase(unit)];
}

function options(random: RandomSource, isStored: boolean): string[] {
  const shown = isStored ? [] : random.picks(["withdist", "withhash", "withcoord"], 0, 3);
  const count = random.chance(0.5) ? ["count", String(random.integer(1, 30)), ...random.picks(["any"], 0, 1)] : [];
  return [...shown, ...random.picks(["asc", "desc"], 0, 1), ...count].map((word) => random.anyCase(word));
}

function shape(random: RandomSource): string[] {
  const from = random.chance(0.3) ? ["frommember", member(random)] : ["fromlonlat", ...point(random)];
  const by = random.chance(0.5) ? ["byradius", ...sizes(random, 1)] : ["bybox", ...sizes(random, 2)];
  return random.chance(0.5) ? [...from, ...by] : [...by, ...from];
}

function radius(random: RandomSource, key: string): string[] {
  const [name, ...centre] = random.chance(0.5)
    ? ["georadius", ...point(random)]
    : ["georadiusbymember", member(random)];
  const store = random.pick([[], [], [], ["store", "{g}stored"], ["storedist", DISTANCES]]);
  const suffix = store.length === 0 && random.chance(0.5) ? "_ro" : "";
  return [`${name}${suffix}`, key, ...centre, ...sizes(random, 1), ...options(random, store.length > 0), ...store];
}

function valid(random: RandomSource): string[] {
  const key = random.pick(KEYS);
  const kind = random.integer(0, 99);
  if (kind < 12) {
    const points = Array.from({ length: random.pick([1, 3, 40, 300]) }, () => [...point(random), random.pick(MEMBERS)]);
    return ["geoadd", key, ...(random.chance(0.4) ? random.picks(["nx", "XX", "ch"], 1, 2) : []), ...points.flat()];
  }
  if (kind < 16) return ["geoadd", key, ...random.pick(ON_EDGES)];
  if (kind < 18) return ["zadd", key, random.pick(ODD_SCORES), "odd"];
  if (kind < 19)
    return random.pick([
      ["set", "{g}b", "text"],
      ["del", key],
      ["expire", "{g}stored", "9999"],
    ]);
  if (kind < 29) return [random.pick(["geopos", "geohash"]), key, ...[1, 2, 3].map(() => member(random))];
  if (kind < 35) return ["geodist", key, member(random), member(random), ...random.picks(Object.keys(UNITS), 0, 1)];
  if (kind < 43) return ["zrange", random.pick([DISTANCES, "{g}stored", key]), "0", "40", "withscores"];
  if (kind < 45) return ["persist", "{g}stored"];
  if (kind < 70) return radius(random, key);
  if (kind < 90) return ["geosearch", key, ...shape(random), ...options(random, false)];
  const [target = "", ...last] = random.pick([["{g}stored"], [DISTANCES, "storedist"]]);
  return ["geosearchstore", target, key, ...shape(random), ...options(random, true), ...last];
}

function generate(random: RandomSource): readonly string[] {
  const words = valid(random);
  // Corrupt the arguments of some commands.
  // A corrupted command must not put two members on one point of a searched key, or store distances in such a key.
  if (!random.chance(0.15) || !words[0]?.startsWith("geo") || words.length < 4) return words;
  const at = random.integer(words[0] === "geosearchstore" ? 3 : 2, words.length);
  const other = random.chance(0.5) ? random.pick(WORDS) : random.pick(NUMBER_TEXTS);
  if (words[0] === "geoadd") words[1] = "{g}spoilt";
  words.splice(at, random.integer(0, 2), ...random.picks([other], 0, 1));
  return words;
}

export const geoFamily: CommandFamily = { tolerance: {}, generate };
