/** Random bitmap commands, on strings that are stored inline and on sparse strings that are stored as trees. */

import type { CommandFamily, RandomSource } from "./family.ts";

const KEYS = ["a", "b", "c", "d", "\x00\xff"];
const EXTREMES = ["9223372036854775807", "-9223372036854775808", "-9223372036854775807", "9007199254740993"];
const NO_INTEGERS = ["", "x", "1.0", "+1", "-0", "9223372036854775808"];
const BAD_OFFSETS = [...NO_INTEGERS, ...EXTREMES, "-1", "4294967296", "#", "#-1", "#4294967296"];
const BAD_TYPES = ["u64", "i65", "i0", "u", "", "I8", "x8", "i-1", "u08"];
/** Byte offsets near which the commands work: the boundaries of a tree's chunks, and the size limit of an inline string. */
const BORDERS = [0, 0, 0, 4084, 8168, 16_384, 20_420, 40_840, 70_000];

function bitOffset(random: RandomSource): number {
  if (random.chance(0.1)) return random.integer(0, 600_000);
  return Math.max(0, 8 * random.pick(BORDERS) + random.integer(-70, 70));
}

function offsetText(random: RandomSource): string {
  return random.chance(0.03) ? random.pick(BAD_OFFSETS) : String(bitOffset(random));
}

function bitText(random: RandomSource): string {
  return random.pick(random.chance(0.03) ? [...NO_INTEGERS, ...EXTREMES, "2", "-1"] : ["0", "1"]);
}

function valueText(random: RandomSource): string {
  const size = random.pick([0, 1, 3, 9, 40, 5000, 16_384, 16_385, 30_000]);
  if (random.chance(0.5)) return random.pick(["\x00", "\xff"]).repeat(size);
  const pattern = Array.from({ length: 37 }, () => String.fromCharCode(random.integer(0, 255))).join("");
  return "".padEnd(size, pattern);
}

function rangeArguments(random: RandomSource): string[] {
  const unit = random.pick(["bit", "bit", "bit", "byte", "byte", "bits"]);
  const index = () => {
    if (random.chance(0.08)) return random.pick([...EXTREMES, ...EXTREMES, ...NO_INTEGERS]);
    const size = unit === "bit" ? bitOffset(random) : Math.floor(bitOffset(random) / 8);
    return String(random.chance(0.4) ? -size - 1 : size);
  };
  return [index(), index(), random.anyCase(unit), "more"].slice(0, random.pick([0, 1, 2, 2, 3, 3, 3, 3, 3, 4]));
}

/** An integer near a power of two, often one at which a field of this width overflows. */
function fieldValue(random: RandomSource, width: number): string {
  if (random.chance(0.1)) return random.pick(random.chance(0.1) ? NO_INTEGERS : EXTREMES);
  const power = 2n ** BigInt(random.pick([0, width - 1, width, random.integer(0, 63)]));
  return String(BigInt.asIntN(64, (random.chance(0.5) ? power : -power) + BigInt(random.integer(-2, 2))));
}

function fieldOperation(random: RandomSource, verbs: readonly string[]): string[] {
  if (random.chance(0.25)) {
    return [
      random.anyCase("overflow"),
      random.chance(0.03) ? "x" : random.anyCase(random.pick(["wrap", "sat", "fail"])),
    ];
  }
  const width = random.chance(0.3) ? random.pick([1, 8, 32, 63, 64]) : random.integer(1, 63);
  const type = random.chance(0.01) ? random.pick(BAD_TYPES) : `${width === 64 ? "i" : random.pick(["i", "u"])}${width}`;
  const offset = random.chance(0.2) ? `#${Math.floor(bitOffset(random) / width)}` : offsetText(random);
  const verb = random.pick(verbs);
  const words = [random.anyCase(verb), type, offset, ...(verb === "get" ? [] : [fieldValue(random, width)])];
  return random.chance(0.01) ? words.slice(0, -1) : words;
}

function fieldOperations(random: RandomSource, verbs: readonly string[]): string[] {
  return Array.from({ length: random.integer(0, 5) }, () => fieldOperation(random, verbs)).flat();
}

function bitop(random: RandomSource, key: string): string[] {
  const operator = random.chance(0.02) ? "nand" : random.pick(["and", "or", "xor", "not"]);
  const most = operator === "not" && random.chance(0.9) ? 1 : 4;
  return ["bitop", random.anyCase(operator), key, ...random.picks([...KEYS, ...KEYS, "none"], 1, most)];
}

function otherCommand(random: RandomSource, key: string): string[] {
  return random.pick([
    ["set", key, valueText(random)],
    ["set", key, valueText(random)],
    ["append", key, valueText(random)],
    ["del", key, random.pick(KEYS)],
    ["del", key],
    ["expireat", key, "4000000000"],
    ["expiretime", key],
    random.chance(0.3) ? ["rpush", key, "x"] : ["strlen", key],
  ]);
}

export const bitmapFamily: CommandFamily = {
  tolerance: {},
  generate(random) {
    const key = random.pick(KEYS);
    const kind = random.integer(0, 19);
    if (kind < 3) return ["setbit", key, offsetText(random), bitText(random)];
    if (kind < 4) return ["getbit", key, offsetText(random)];
    if (kind < 6) return ["bitcount", key, ...rangeArguments(random)];
    if (kind < 9) return ["bitpos", key, bitText(random), ...rangeArguments(random)];
    if (kind < 11) return bitop(random, key);
    if (kind < 14) return ["bitfield", key, ...fieldOperations(random, ["get", "set", "incrby"])];
    if (kind < 15) return ["bitfield_ro", key, ...fieldOperations(random, random.chance(0.9) ? ["get"] : ["set"])];
    return kind < 16 ? ["get", key] : otherCommand(random, key);
  },
};
