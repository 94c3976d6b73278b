/** Lists in messages, which name only the first few items. Pure. */

interface ListOptions {
  readonly max?: number;
  /** The total number of items, if `names` holds only some of them. */
  readonly count?: number;
  readonly separator?: string;
  /** The text after the count of omitted items. The default is "more". */
  readonly more?: string;
}

/** `a, b, c, d, e and 2 more`. */
export function listSome(names: readonly (string | number)[], options: ListOptions = {}): string {
  const { max = 5, count = names.length, separator = ", ", more = "more" } = options;
  const shown = names.slice(0, max);
  return shown.join(separator) + (count > shown.length ? ` and ${count - shown.length} ${more}` : "");
}

/** The line that ends a list of lines, if `leftCount` items were left out of it. */
export function andMore(leftCount: number): string[] {
  return leftCount > 0 ? [`and ${leftCount.toLocaleString("en-US")} more`] : [];
}
