/** Text helpers for sorting names and forming sentences. Pure. */

import { capitalize } from "../../../operator/diagnosis/wording.ts";

export function compareNames(a: string, b: string): number {
  return NAME_ORDER.compare(a, b);
}

const NAME_ORDER = new Intl.Collator("en", { numeric: true });

/**
 * Turns a manager's message into a sentence, with a capital letter and a period.
 * The first word is not capitalized if it looks like a name or a field.
 */
export function toSentence(text: string): string {
  const capital = capitalize(text);
  return /[.?]$/.test(capital) ? capital : `${capital}.`;
}
