/** Runs work for many pods without starting all of it at once. */

const AT_ONCE = 6;

/** Calls `run` for each item, a few at a time. Rejects with the first failure, and then starts no more. */
export async function forFewAtOnce<T>(items: readonly T[], run: (item: T) => Promise<void>): Promise<void> {
  const left = items.toReversed();
  const work = async (): Promise<void> => {
    try {
      while (left.length > 0) await run(left.pop() as T);
    } finally {
      left.length = 0;
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
}
