/** Checks the keys that a partial restore leaves in a table that is in use. Pure. */

/**
 * The acceptable final values of a key. `archived` is the restored value, `live` existed before the restore, `client` was written
 * after the key was restored, and null means deleted.
 */
export type KeyFate = readonly ("archived" | "live" | "client" | null)[];

export interface RestoredKeys {
  readonly fates: ReadonlyMap<string, KeyFate>;
  readonly values: ReadonlyMap<string, string | null>;
  /** Whether the large list, which is restored in addition to the keys in `fates`, has all its elements. */
  readonly isLargeWhole: boolean;
  readonly workKeyTtls: readonly number[];
  /** The output of `pika restore`. */
  readonly output: string;
}

export function checkRestoredKeys({ fates, values, isLargeWhole, workKeyTtls, output }: RestoredKeys): string[] {
  const wrong = [...fates].filter(([key, fate]) => !fate.some((value) => value === values.get(key)));
  const keptCount = [...fates.values()].filter((fate) => fate.includes("live")).length;
  const countOf = (verb: string) =>
    Number(new RegExp(`^${verb} ([\\d,]+) key`, "m").exec(output)?.[1]?.replaceAll(",", ""));
  const [counts, wanted] = [
    [countOf("restored"), countOf("kept")].join(),
    [fates.size + 1 - keptCount, keptCount].join(),
  ];
  return [
    ...wrong.slice(0, 5).map(([key, fate]) => `${key} is ${values.get(key)} instead of ${JSON.stringify(fate)}`),
    ...(isLargeWhole ? [] : ["the large key is not whole"]),
    ...(workKeyTtls.includes(-1) ? ["a work key never expires"] : []),
    ...(counts === wanted ? [] : [`it counts ${counts} keys as restored and kept, instead of ${wanted}`]),
  ];
}
