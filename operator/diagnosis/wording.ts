/** Text formatting helpers for the messages of findings. Pure. */

import { pluralize } from "../../node/base/text/count-of.ts";

const MAX_LISTED = 3;

/** Joins names for a sentence, like `a and b` or `a, b, c and 2 more`. */
export function joinNames(names: readonly string[]): string {
  const shown =
    names.length > MAX_LISTED ? [...names.slice(0, MAX_LISTED), `${names.length - MAX_LISTED} more`] : names;
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}

/** Formats table names like `table a` or `tables a and b`. */
export function nameTables(names: readonly string[]): string {
  return `${pluralize(names.length, "table")} ${joinNames(names)}`;
}

/** Capitalizes the first word, unless it looks like a name or a field. */
export function capitalize(text: string): string {
  return text.replace(/^[a-z](?=[a-z]*[ :,])/, (letter) => letter.toUpperCase());
}

export function formatSeconds(seconds: number): string {
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
