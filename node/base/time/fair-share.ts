/** Divides time among competitors in proportion to their weights. The competitor with the least weighted time goes next. */

/**
 * The cap on `Share.leadMs`.
 * Without it, a competitor that ran one very long step would have to wait for seconds while the others catch up.
 */
const MAX_LEAD_MS = 10;

export class Share {
  /** How much more weighted time (time divided by weight) this competitor has used than the one that was chosen last. */
  leadMs = 0;
  readonly #weight: number;

  constructor(weight = 1) {
    this.#weight = weight;
  }

  charge(elapsedMs: number): void {
    this.leadMs = Math.min(MAX_LEAD_MS, this.leadMs + elapsedMs / this.#weight);
  }
}

/**
 * Chooses who runs next: the ready competitor with the smallest `leadMs`, or the first in a tie.
 * The winner's lead is then subtracted from all leads. No lead goes below 0, so an idle competitor cannot save up time.
 */
export function chooseNext<Competitor extends { readonly share: Share }>(
  all: readonly Competitor[],
  isReady: (competitor: Competitor) => boolean,
): Competitor | undefined {
  let next: Competitor | undefined;
  for (const one of all) if (isReady(one) && (next === undefined || one.share.leadMs < next.share.leadMs)) next = one;
  if (next === undefined) return undefined;
  const { leadMs } = next.share;
  for (const { share } of all) share.leadMs = Math.max(0, share.leadMs - leadMs);
  return next;
}
