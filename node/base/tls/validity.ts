/** The time in which a certificate is good, in ms since 1970. Pure. */

export interface ValidityPeriod {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Why it is not good now, as the rest of a sentence about it. */
export function findValidityFault({ fromMs, untilMs }: ValidityPeriod, nowMs: number): string | undefined {
  if (untilMs <= nowMs) return `has expired at ${new Date(untilMs).toISOString()}`;
  return fromMs > nowMs ? `is not valid before ${new Date(fromMs).toISOString()}` : undefined;
}
