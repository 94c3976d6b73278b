/** Random JSON and Bloom filter commands, mixed with RENAME, COPY, DEL and DUMP. redis-server has neither of these types. */

import type { CommandFamily, RandomSource } from "./family.ts";

const KEYS = ["{t}a", "{t}b", "x", "y"];
const PATHS = [
  "$",
  "$",
  ".",
  "$.a",
  ".a",
  "$..a",
  "$.*",
  "$..*",
  "$[0]",
  "$.b[-1]",
  "$.b[0:2]",
  "$.b[?(@>1)]",
  "$.new",
];
const NUMBERS = ["1", "-0.0", "2.5", "1e308", "5e-324", "9223372036854775807"];
const STRINGS = ['"x"', '""', '"\\u00e9\\n\\ud83d\\ude00"', `"${"s".repeat(9000)}"`];
const DEEP = `${"[".repeat(127)}${"]".repeat(127)}`;
const VALUES = [...NUMBERS, ...STRINGS, DEEP, "null", "true", '{"a":1,"b":[1,2,"c"]}', '{"a":{"a":"s"},"b":[true]}'];

/** Command templates. Each upper-case word is replaced by a random value from CHOICES. */
const LINES =
  `json.set KEY PATH VALUE, json.set KEY $ VALUE, json.set KEY $ VALUE, json.set KEY PATH VALUE nx, json.get KEY PATH PATH,
json.mset KEY PATH VALUE KEY PATH VALUE, json.mget KEY KEY PATH, json.merge KEY PATH VALUE, json.del KEY PATH, json.clear KEY PATH,
json.toggle KEY PATH, json.numincrby KEY PATH NUMBER, json.nummultby KEY PATH NUMBER, json.strappend KEY PATH STRING,
json.arrappend KEY PATH VALUE, json.arrinsert KEY PATH 0 VALUE, json.arrpop KEY PATH, json.arrtrim KEY PATH 1 1,
json.arrindex KEY PATH VALUE, json.objkeys KEY PATH, json.type KEY PATH, json.resp KEY PATH, json.debug memory KEY PATH,
bf.reserve KEY 0.01 2, bf.reserve KEY 0.001 50000, bf.add KEY NUMBER, bf.madd KEY NUMBER PATH PATH, bf.mexists KEY NUMBER PATH,
bf.insert KEY capacity 1 items PATH PATH, bf.info KEY, bf.card KEY,
rename KEY KEY, rename KEY KEY, copy KEY KEY replace, del KEY, dump KEY`.split(/,\s+/);
const CHOICES: Readonly<Record<string, readonly string[]>> = {
  KEY: KEYS,
  PATH: PATHS,
  VALUE: VALUES,
  NUMBER: NUMBERS,
  STRING: STRINGS,
};

export const moduleTypeFamily: CommandFamily = {
  tolerance: {},
  generate: (random: RandomSource) =>
    random
      .pick(LINES)
      .split(" ")
      .map((word) => random.pick(CHOICES[word] ?? [word])),
};
