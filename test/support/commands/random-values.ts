/** Generates commands that create random values of every type, and reads values back for comparison. Strings are latin1. */

import type { Prng } from "../../../node/base/prng.ts";
import type { Decoded } from "../clients/reply-decoder.ts";

export type Ask = (...command: string[]) => Promise<Decoded>;

const VALUE_TYPES = ["string", "list", "set", "hash", "zset", "stream"] as const;

const EDGES = [7, 12, 15, 23, 31, 63].flatMap((bits) =>
  [-1n, 0n].flatMap((step) => [String(2n ** BigInt(bits) + step), String(-(2n ** BigInt(bits)) + step)]),
);
const NEAR_NUMBERS = ["", "0", "-0", "007", "+1", "-", "1.0", " 1"];
const SCORES = ["inf", "-inf", "0", "0.1", "-1.5e300", "4.9406564584124654e-324", "9007199254740993", "-70000"];
/** String sizes around the boundaries at which an encoded length needs more bytes. */
const SIZES = [62, 63, 64, 125, 126, 253, 254, 4095, 4096, 16_377, 16_378, 16_379, 16_384, 16_385];

function pick<Item>(random: Prng, items: readonly Item[]): Item {
  return items[random.nextUint32() % items.length] as Item;
}

function drawText(random: Prng, kinds: number): string {
  const kind = random.nextUint32() % kinds;
  const bytes = (size: number) =>
    Buffer.from(Array.from({ length: size }, () => random.nextUint32())).toString("latin1");
  if (kind === 0) return String((random.nextUint32() | 0) >> (random.nextUint32() % 32));
  if (kind === 1) return pick(random, EDGES);
  if (kind === 2) return pick(random, NEAR_NUMBERS);
  if (kind < 7) return bytes(random.nextUint32() % 20);
  return "".padEnd(pick(random, SIZES), bytes(pick(random, [1, 3, 100, 300])));
}

/** Returns the commands that create a random value at `key`. @param counts the possible numbers of elements. */
export function drawValue(random: Prng, key: string, counts: readonly number[] = [1, 2, 5, 20, 140, 600]): string[][] {
  const type = pick(random, VALUE_TYPES);
  const count = pick(random, counts);
  const kinds = pick(random, count > 20 ? [1, 7] : [1, 2, 7, 8]);
  const text = () => drawText(random, kinds);
  const many = (draw: () => string[]) => Array.from({ length: count }, draw).flat();
  if (type === "string") return [["SET", key, drawText(random, 10)]];
  if (type === "stream") return drawStream(random, key, { count, text });
  if (type === "hash") return [["HSET", key, ...many(() => [text(), text()])]];
  if (type === "zset") return [["ZADD", key, ...many(() => [pick(random, [...SCORES, drawText(random, 1)]), text()])]];
  return [[type === "list" ? "RPUSH" : "SADD", key, ...many(() => [text()])]];
}

/** Returns the commands that create a random stream, which may have deleted entries, groups and pending entries, or be empty. */
function drawStream(random: Prng, key: string, { count, text }: { count: number; text: () => string }): string[][] {
  const names = [text(), text()];
  let id = pick(random, [0n, 1_700_000_000_000n << 64n, 1n << 127n]);
  const ids = Array.from({ length: count }, () => {
    id += pick(random, [1n, 5000n, 1n << 63n, (1n << 64n) - 1n, 1n << 64n, 1n << 90n]);
    return `${id >> 64n}-${BigInt.asUintN(64, id)}`;
  });
  const fields = () => pick(random, [names, names, [text()]]).flatMap((name) => [name, text()]);
  const commands = ids.map((each) => ["XADD", key, each, ...fields()]);
  commands.push(
    pick(random, [
      ["XLEN", key],
      ["XDEL", key, pick(random, ids)],
      ["XTRIM", key, "MAXLEN", String(count >> 1)],
    ]),
  );
  for (const group of ["g", "\xff"].slice(random.nextUint32() % 3)) {
    commands.push(["XGROUP", "CREATE", key, group, pick(random, ["0", "$", pick(random, ids)])]);
    for (const consumer of ["b", "a"])
      commands.push(["XREADGROUP", "GROUP", group, consumer, "COUNT", "2", "STREAMS", key, ">"]);
    commands.push(["XGROUP", "CREATECONSUMER", key, group, "idle"]);
  }
  return commands;
}

/**
 * Returns XINFO STREAM FULL without the radix-tree fields, which depend on the server's storage layout.
 * Unless `isExact` is set, it also omits times and derived fields such as `lag`.
 */
export async function readStream(ask: Ask, key: string, isExact: boolean): Promise<Decoded> {
  const left = isExact ? /^radix-tree/ : /^(radix-tree.*|seen-time|recorded-first-entry-id|lag)$/;
  const strip = (map: Decoded): Decoded[] =>
    (map as Decoded[]).flatMap((name, i, all) => {
      const value = all[i + 1] as Decoded[][];
      if (i % 2 === 1 || left.test(String(name))) return [];
      if (name === "pending" && !isExact) return [name, value.map((row) => row.toSpliced(-2, 1))];
      return [name, name === "groups" || name === "consumers" ? value.map(strip) : value];
    });
  return strip(await ask("XINFO", "STREAM", key, "FULL", "COUNT", "0"));
}

/** Returns a key's type and contents. Sets and hashes are sorted, so that results from different servers can be compared. */
export async function readValue(ask: Ask, key: string): Promise<readonly [type: Decoded, contents: Decoded]> {
  const type = await ask("TYPE", key);
  if (type === "string") return [type, [await ask("GET", key)]];
  if (type === "list") return [type, await ask("LRANGE", key, "0", "-1")];
  if (type === "set") return [type, ((await ask("SMEMBERS", key)) as string[]).toSorted()];
  if (type === "zset") return [type, await ask("ZRANGE", key, "0", "-1", "WITHSCORES")];
  if (type === "stream") return [type, await readStream(ask, key, false)];
  if (type !== "hash") return [type, []];
  const flat = (await ask("HGETALL", key)) as string[];
  const pairs = flat.flatMap((field, i) => (i % 2 === 0 ? [[field, flat[i + 1] as string] as const] : []));
  return [type, pairs.toSorted(([one], [other]) => (one < other ? -1 : 1)).flat()];
}
