/**
 * Random HyperLogLog commands, with GETs that compare the stored bytes.
 * PFCOUNT of a single key changes those bytes in Redis but not on our nodes, so it runs only on a copy that GET never reads.
 */

import type { CommandFamily, RandomSource } from "./family.ts";

const KEYS = ["a", "b", "c", "d"];
const HEADER = `HYLL\x01${"\x00".repeat(10)}\x80`;
/**
 * Values to store with SET. The first three are valid HyperLogLogs that PFADD would never produce: their runs could be merged or
 * encoded more briefly, and the third is large enough to be a tree. The rest are not HyperLogLogs.
 */
const MADE_UP = [
  HEADER + "\x80\x80\x81\x00\x02".repeat(200) + "\x3f".repeat(231),
  HEADER + "\x83".repeat(4096),
  `${HEADER}${"\x40\x00".repeat(9000)}\x5c\xd7`,
  "HYLL",
  "text that is long enough",
  "12345",
];

function elements(random: RandomSource): string[] {
  const count = random.pick([0, 1, 1, 1, 2, 5, 30, 300, 600]);
  const prefix = "".padEnd(random.integer(0, 20), String.fromCharCode(random.integer(0, 255), 0xfe));
  const variety = random.pick([10, 1000, 1_000_000]);
  return Array.from({ length: count }, () => (random.chance(0.01) ? "" : prefix + random.integer(0, variety)));
}

export const hyperLogLogFamily: CommandFamily = {
  tolerance: {},
  generate(random) {
    const key = random.pick(KEYS);
    const kind = random.integer(0, 29);
    if (kind < 11) return ["pfadd", key, ...elements(random)];
    if (kind < 17) return ["get", key];
    if (kind < 19) return ["pfmerge", key, ...random.picks([...KEYS, "none"], 0, 3)];
    if (kind < 21) return ["pfcount", key, ...random.picks([...KEYS, "none"], 1, 3)];
    if (kind < 23) return ["copy", key, "counted", "replace"];
    if (kind < 25) return ["pfcount", "counted"];
    if (kind < 27) return ["del", key];
    if (kind < 29)
      return random.pick([
        ["expireat", key, "4000000000"],
        ["expiretime", key],
      ]);
    return random.chance(0.2) ? ["sadd", key, "x"] : ["set", key, random.pick(MADE_UP)];
  },
};
