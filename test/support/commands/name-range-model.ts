/** Generates random arguments for Pika's range scan commands, and computes the expected replies by sorting all names. */

import type { RandomSource } from "../random-commands/family.ts";

export interface RangeCase {
  readonly form: "from" | "forward" | "reverse";
  /** The command's arguments after the key or the type: the bounds, and optionally a limit and a pattern. */
  readonly words: readonly string[];
  /** Returns the expected reply for a collection with these entries. With `showsValues`, each name is followed by its value. */
  readonly replyFor: (entries: ReadonlyMap<string, string>, showsValues: boolean) => [string, string[]];
}

export function randomName(random: RandomSource): string {
  return random.picks(["a", "b", "c", "\x00", "\xff", "\r\n"], 0, 5).join("");
}

export function randomRange(random: RandomSource): RangeCase {
  const form = random.pick(["from", "forward", "reverse"] as const);
  const [low = "", high = ""] = [randomName(random), randomName(random)]
    .sort()
    .map((name) => (random.chance(0.3) ? "" : name));
  const [limit] = random.picks([1, 3, 40, 200, Number.MAX_SAFE_INTEGER], 0, 3);
  const [part] = random.picks(["a", "cb"], 0, 1);
  const words = [
    ...{ from: [low], forward: [low, high], reverse: [high, low] }[form],
    ...(limit === undefined ? [] : [form === "from" ? "count" : "LIMIT", String(limit)]),
    ...(part === undefined ? [] : ["Match", `*${part}*`]),
  ];
  const replyFor: RangeCase["replyFor"] = (entries, showsValues) => {
    const isWanted = (name: string) =>
      name >= low && (form === "from" || high === "" || name <= high) && name.includes(part ?? "");
    const names = [...entries.keys()].filter(isWanted).sort();
    if (form === "reverse") names.reverse();
    const [next = ""] = names.splice(limit ?? 10);
    return [next, names.flatMap((name) => (showsValues ? [name, entries.get(name) as string] : [name]))];
  };
  return { form, words, replyFor };
}
