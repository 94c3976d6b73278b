/** Text helpers for sorting names and forming sentences. Pure. */

import { capitalize } from "../../../operator/diagnosis/wording.ts";

export function compareNames(a: string, b: string): number {
  return NAME_ORDER.compare(a, b);
}

const NAME_ORDER = new Intl.Collator("en", { numeric: true });

/** Capitalizes a manager's text and ends it with a period. A first word that may be a name or a field keeps its case. */
export function toSentence(text: string): string {
  const capital = capitalize(text);
  return /[.?]$/.test(capital) ? capital : `${capital}.`;
}
