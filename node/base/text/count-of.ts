/** Counts in messages, with the noun in the right number. Pure. */

/**
 * Returns `singular` for a count of 1, and otherwise the plural.
 * @param plural is needed only if it is irregular, or includes a verb, as in `slot has` and `slots have`.
 */
export function pluralize(count: number, singular: string, plural?: string): string {
  if (count === 1) return singular;
  return plural ?? (/[^aeiou]y$/.test(singular) ? `${singular.slice(0, -1)}ies` : `${singular}s`);
}

/** Formats a count with its noun, such as `1 slot` or `2 log entries`. */
export function countOf(count: number, singular: string, plural?: string): string {
  return `${count} ${pluralize(count, singular, plural)}`;
}
