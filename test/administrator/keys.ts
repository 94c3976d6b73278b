/**
 * How the test's model names keys. `3 app7:12` is the key `app7:12` in database 3. The prefix `app7` is called the key's family.
 */

import type { Contents } from "../migration/checker.ts";

/** The database numbers in the test. Applications write to 0 and 3. Database 9 appears only in a mistaken URL. */
export const DATABASES: readonly number[] = [0, 3, 9];

/** The prefix of keys that disappear by themselves, such as locks and short sessions. No check relies on these keys. */
export const BRIEF = "brief";

export const databaseOf = (name: string): number => Number.parseInt(name, 10);
export const keyOf = (name: string): string => name.slice(name.indexOf(" ") + 1);
export const familyOf = (name: string): string => keyOf(name).split(":")[0] ?? "";

/** Whether the key is one of the marker or temporary keys that an import or a restore creates. */
export const isWorkKey = (name: string): boolean => /pika-(import|restore):/.test(name);
export const isData = (name: string): boolean => !isWorkKey(name) && familyOf(name) !== BRIEF;

export function selectKeys(contents: Contents, isWanted: (name: string) => boolean): Contents {
  return new Map([...contents].filter(([name]) => isWanted(name)));
}

export function listSome(lines: readonly string[]): string {
  const shown = lines.slice(0, 3).map((line) => line.slice(0, 70));
  return `${lines.length} (${shown.join(", ")}${lines.length > shown.length ? ", …" : ""})`;
}
