/** A list of names for a condition's message, which has a maximum length. Pure. */

const MAX_NAMES = 5;

export function listNames(names: readonly string[]): string {
  const shown = names.slice(0, MAX_NAMES).join(", ");
  return names.length > MAX_NAMES ? `${shown} and ${names.length - MAX_NAMES} more` : shown;
}
