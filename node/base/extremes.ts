/** The lesser and the greater of two bigints or two strings, which `Math.min` and `Math.max` do not accept. */

export function lesser<T extends bigint | string>(one: T, other: T): T {
  if (one < other) return one;
  return other;
}

export function greater<T extends bigint | string>(one: T, other: T): T {
  if (one > other) return one;
  return other;
}
