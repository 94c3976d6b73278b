/** Runs a limited number of store calls at once, and gives their results in order. */

/**
 * Runs `work` on up to `width` items at once, and yields the results in the items' order. A failure is thrown in that order too.
 * If the caller stops early, the calls in flight are awaited, and their results are dropped.
 * @param width a number, or a function of how many items have been started. Results that are not consumed yet count towards it.
 */
export async function* readAhead<T, R>(
  items: Iterable<T> | AsyncIterable<T>,
  width: number | ((count: number) => number),
  work: (item: T) => Promise<R>,
): AsyncGenerator<R> {
  const pending: Promise<R>[] = [];
  let count = 0;
  try {
    for await (const item of items) {
      const result = work(item);
      result.catch(() => undefined);
      pending.push(result);
      if (pending.length >= (typeof width === "number" ? width : width(++count)))
        yield await (pending.shift() as Promise<R>);
    }
    while (pending.length > 0) yield await (pending.shift() as Promise<R>);
  } finally {
    await Promise.allSettled(pending);
  }
}
