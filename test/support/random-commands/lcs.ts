/** Random LCS commands. The strings use small alphabets, so that many common subsequences have the same length. */

import type { CommandFamily, RandomSource } from "./family.ts";

const KEYS = ["a", "b", "c", "d"];
const ALPHABETS = ["a", "ab", "abc", "acgt", "0123456789", "ab\x00\xff\r\n"];

function text(random: RandomSource): string {
  const size = random.chance(0.5) ? random.pick([0, 1, 31, 32, 33, 64, 65]) : random.integer(0, 200);
  return random.picks([...random.pick(ALPHABETS)], size, size).join("");
}

function option(random: RandomSource): string[] {
  if (random.chance(0.03)) return random.pick([["minmatchlen"], ["minmatchlen", "x"], ["other"]]);
  if (random.chance(0.2)) return ["minmatchlen", random.pick(["0", "1", "2", "4", "-3", "9223372036854775807"])];
  return [random.anyCase(random.pick(["len", "idx", "idx", "withmatchlen"]))];
}

export const lcsFamily: CommandFamily = {
  tolerance: {},
  generate(random) {
    const key = random.pick(KEYS);
    if (random.chance(0.3)) return ["set", key, text(random)];
    if (random.chance(0.02))
      return random.pick([
        ["del", key],
        ["lpush", key, "x"],
        ["setrange", "a", "17000", "ab"],
      ]);
    const options = Array.from({ length: random.integer(0, 3) }, () => option(random));
    return ["lcs", key, random.pick(KEYS), ...options.flat()];
  },
};
