/** A certificate's validity period, in ms since 1970. Pure. */

export interface ValidityPeriod {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Returns a phrase such as "has expired at …", or undefined if the certificate is valid at `nowMs`. */
export function findValidityFault({ fromMs, untilMs }: ValidityPeriod, nowMs: number): string | undefined {
  if (untilMs <= nowMs) return `has expired at ${new Date(untilMs).toISOString()}`;
  return fromMs > nowMs ? `is not valid before ${new Date(fromMs).toISOString()}` : undefined;
}
