/**
 * Sizes as users write them: `1024`, `500M`, `10Gi`, `1.5Gi`. They are a subset of Kubernetes' quantities.
 * Pure, and without imports, because the console's page bundles it.
 */

/** Matches a size such as `1024` or `1.5Gi`. A decimal fraction is allowed only with a unit. */
export const SIZE_PATTERN = /^\d{1,15}((\.\d{1,9})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi))?$/;

const PREFIXES = ["k", "M", "G", "T", "P"];
const UNITS: ReadonlyMap<string, number> = new Map([
  ["", 1],
  ...PREFIXES.map((prefix, index) => [`${prefix.toUpperCase()}i`, 1024 ** (index + 1)] as const),
  ...PREFIXES.map((prefix, index) => [prefix, 1000 ** (index + 1)] as const),
]);

/** Returns the size in bytes, rounded up, or undefined if the text is not a size. The result may exceed the safe integers. */
export function parseSize(text: string): number | undefined {
  if (!SIZE_PATTERN.test(text)) return undefined;
  const [, whole = "", fraction = "", unit = ""] = /^(\d+)\.?(\d*)(.*)$/.exec(text) ?? [];
  const divisor = 10n ** BigInt(fraction.length);
  return Number((BigInt(whole + fraction) * BigInt(UNITS.get(unit) ?? 1) + divisor - 1n) / divisor);
}

/** Formats a size exactly, in the largest unit that needs no fraction: `1536Mi`. */
export function formatSize(bytes: number): string {
  const [unit = "", factor = 1] = [...UNITS]
    .filter(([, each]) => bytes >= each && bytes % each === 0)
    .reduce<readonly [string?, number?]>((best, next) => (next[1] > (best[1] ?? 0) ? next : best), []);
  return `${bytes / factor}${unit}`;
}

/**
 * Rewrites a fractional size as a whole one, and returns any other text unchanged.
 * Stored statuses and the input hashes of running pods have this spelling, so another one would restart those pods.
 */
export function toWholeSize(text: string): string {
  const bytes = text.includes(".") ? parseSize(text) : undefined;
  return bytes !== undefined && Number.isSafeInteger(bytes) ? formatSize(bytes) : text;
}

/** Returns advice for a likely mistake in a size: a bare number, `20GB` or `500m`. Returns undefined for any other text. */
export function suggestSize(text: string): string | undefined {
  const [, number, letter, rest] = /^(\d{1,15}(?:\.\d{1,9})?) ?([kmgtp]?)(i?b?)$/i.exec(text) ?? [];
  if (number === undefined) return undefined;
  if (!letter) return `write a unit, such as ${number}Mi or ${number}Gi; a number alone means bytes`;
  const upper = letter.toUpperCase();
  if (rest?.toLowerCase().startsWith("i")) return `write ${number}${upper}i`;
  const choices = `write ${number}${upper}i (powers of 1024) or ${number}${upper === "K" ? "k" : upper} (powers of 1000)`;
  return letter === "m" && !rest ? `m means thousandths, so ${choices}` : choices;
}
