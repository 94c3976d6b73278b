/** Compares semantic versions such as `0.4.0`. Pure. */

/** Whether version `a` is newer than `b`, by the precedence rules of Semantic Versioning 2.0, section 11. */
export function isNewer(a: string, b: string): boolean {
  const [[coreA, restA], [coreB, restB]] = [splitVersion(a), splitVersion(b)];
  const order = compareParts(coreA, coreB);
  if (order !== 0) return order > 0;
  // A pre-release comes before its release.
  if (restA.length === 0 || restB.length === 0) return restA.length === 0 && restB.length > 0;
  return compareParts(restA, restB) > 0;
}

function splitVersion(version: string): [core: string[], preRelease: string[]] {
  const dash = version.indexOf("-");
  if (dash === -1) return [version.split("."), []];
  return [version.slice(0, dash).split("."), version.slice(dash + 1).split(".")];
}

function compareParts(a: readonly string[], b: readonly string[]): number {
  for (let i = 0; i < Math.min(a.length, b.length); i++) {
    const order = comparePart(a[i] ?? "", b[i] ?? "");
    if (order !== 0) return order;
  }
  return a.length - b.length;
}

/** Compares two version identifiers. Numbers compare by value, and sort before other identifiers, which compare as strings. */
function comparePart(a: string, b: string): number {
  const [isNumberA, isNumberB] = [/^\d+$/.test(a), /^\d+$/.test(b)];
  if (isNumberA && isNumberB) return Number(a) - Number(b);
  if (isNumberA !== isNumberB) return isNumberA ? -1 : 1;
  return a < b ? -1 : a > b ? 1 : 0;
}
