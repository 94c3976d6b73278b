/**
 * Selects between the original and the corrected behaviour of JSON commands.
 * A write uses the feature level in its log entry, so that followers get the same result when they replay it.
 */

/**
 * The feature level from which JSON commands use corrected rules for filters, path syntax, arithmetic and partial writes.
 * docs/formats/json.md lists each change.
 */
export const JSON_CORRECTIONS_LEVEL = 5;

export function hasCorrections(level: number): boolean {
  return level >= JSON_CORRECTIONS_LEVEL;
}
