/**
 * Random commands for the expiry of hash fields. Each expiry time is either in the past or far in the future.
 * Redis counts an expired field until it removes it, so the moment of an expiry can only be checked against a model.
 */

import type { RandomSource } from "./family.ts";

/** Valid time arguments for each expiry option. The typical absolute times are in the year 2096. */
const TIMES = {
  ex: ["0", "9000000", "9000001", "90000000"],
  px: ["0", "9000000001", "9000000999", "90000000000"],
  exat: ["0", "1", "4000000000", "4000000001"],
  pxat: ["1", "4000000000000", "4000000000001", "70368744177663"],
} as const;
const BAD_TIMES = ["-1", "x", "1.5", "70368744177664", "9223372036854775807", "9223372036854775808"];
const EXPIRE_NAMES = { ex: "hexpire", px: "hpexpire", exat: "hexpireat", pxat: "hpexpireat" } as const;
const UNITS = ["ex", "px", "exat", "pxat"] as const;

export interface HashWords {
  readonly keys: readonly string[];
  readonly fields: readonly string[];
  readonly values: readonly string[];
}

function time(random: RandomSource, unit: keyof typeof TIMES): string {
  return random.pick(random.chance(0.05) ? BAD_TIMES : TIMES[unit]);
}

/** Returns the arguments `FIELDS count field…`. With the probability `wrongChance`, the count is replaced by a bad one. */
function fieldList(random: RandomSource, items: readonly (readonly string[])[], wrongChance: number): string[] {
  const count = random.chance(wrongChance) ? random.pick(["0", "-1", "x", "1", "9"]) : String(items.length);
  return [random.chance(wrongChance / 3) ? "field" : random.anyCase("fields"), count, ...items.flat()];
}

function timeOptions(random: RandomSource, word: string): string[][] {
  return Array.from({ length: random.pick([0, 1, 1, 1, 1, 1, 1, 2]) }, () => {
    const unit = random.pick(UNITS);
    return random.chance(0.25) ? [random.anyCase(word)] : [random.anyCase(unit), time(random, unit)];
  });
}

/** Returns one random command for field expiries. The Redis under comparison must be 7.4 or later. */
export function drawFieldExpiryCommand(random: RandomSource, { keys, fields, values }: HashWords): string[] {
  const key = random.pick(keys);
  const names = random.picks(fields, 1, 6).map((field) => [field]);
  switch (random.integer(0, random.has("8") ? 7 : 3)) {
    case 0:
    case 1: {
      const unit = random.pick(UNITS);
      const condition = random.picks(["nx", "XX", "gt", "LT"], 0, 1);
      // Send no malformed field list to Redis 8, because its error texts for that differ from those of 7.4.
      const list = fieldList(random, names, random.has("8") ? 0 : 0.1);
      return [EXPIRE_NAMES[unit], key, time(random, unit), ...condition, ...list];
    }
    case 2:
      return [random.pick(["httl", "hpttl", "hexpiretime", "hpexpiretime"]), key, ...fieldList(random, names, 0.1)];
    case 3:
      return ["hpersist", key, ...fieldList(random, names, 0.1)];
    case 4:
      return ["hgetdel", key, ...fieldList(random, names, 0.1)];
    case 5:
      return ["hgetex", key, ...inAnyOrder(random, [...timeOptions(random, "persist"), fieldList(random, names, 0.1)])];
    default: {
      const pairs = names.map((name) => [...name, random.pick(values)]);
      const conditions = random.picks([["fnx"], ["FXX"]], 0, random.pick([0, 0, 1, 2]));
      const parts = [...conditions, ...timeOptions(random, "keepttl"), fieldList(random, pairs, 0.1)];
      return ["hsetex", key, ...inAnyOrder(random, parts)];
    }
  }
}

function inAnyOrder(random: RandomSource, parts: readonly (readonly string[])[]): string[] {
  return (random.chance(0.2) ? parts.toReversed() : parts).flat();
}
