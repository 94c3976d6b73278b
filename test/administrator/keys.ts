/** The model's names of keys. `3 app7:12` is the key `app7:12` in database 3, and its family is `app7`. */

import type { Contents } from "../migration/checker.ts";

/** Applications use the first two. Only a wrong URL names the third. */
export const DATABASES: readonly number[] = [0, 3, 9];

/** The family of keys that disappear by themselves, such as locks and short sessions. No check relies on them. */
export const BRIEF = "brief";

export const databaseOf = (name: string): number => Number.parseInt(name, 10);
export const keyOf = (name: string): string => name.slice(name.indexOf(" ") + 1);
export const familyOf = (name: string): string => keyOf(name).split(":")[0] ?? "";

/** Whether the key is one of the markers or temporary keys that the manual names. */
export const isWorkKey = (name: string): boolean => /pika-(import|restore):/.test(name);
export const isData = (name: string): boolean => !isWorkKey(name) && familyOf(name) !== BRIEF;

export function selectKeys(contents: Contents, isWanted: (name: string) => boolean): Contents {
  return new Map([...contents].filter(([name]) => isWanted(name)));
}

export function listSome(lines: readonly string[]): string {
  const shown = lines.slice(0, 3).map((line) => line.slice(0, 70));
  return `${lines.length} (${shown.join(", ")}${lines.length > shown.length ? ", …" : ""})`;
}
