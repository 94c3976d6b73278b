/**
 * Deduplicates and rate-limits Kubernetes Events. Pure: the time is passed in.
 * - The first occurrence of an event is written at once.
 *   Repetitions form a *series*, which updates that Event at growing intervals.
 * - New events are rate-limited per *topic*, which is a pair of an object and a reason.
 * - Memory is bounded: the least recent series and topics are dropped.
 */

export type EventVerdict =
  | { readonly kind: "create" }
  /** Set the count of an existing Event object to `count`. `name` is the object's name, as recorded by `EventSeries.created`. */
  | { readonly kind: "update"; readonly name: string; readonly count: number }
  | { readonly kind: "drop" };

/**
 * If an event recurs after a gap this long, it gets a new Event object instead of updating the old one.
 * The old one may soon be gone, because Kubernetes deletes Events after about an hour.
 */
const SERIES_MS = 30 * 60_000;
/** When an event repeats, its Event object is first updated after this time. The interval doubles after each update. */
const FIRST_UPDATE_MS = 60_000;
/** The rate limit for new Events with the same object and reason: a burst of this many, and then one per `REFILL_MS`. */
export const BURST = 20;
const REFILL_MS = 5 * 60_000;
export const MAX_SERIES = 4096;

interface Series {
  name: string;
  count: number;
  lastSeenMs: number;
  nextUpdateMs: number;
  intervalMs: number;
}

interface Bucket {
  tokens: number;
  atMs: number;
}

export class EventSeries {
  readonly #series = new Map<string, Series>();
  readonly #buckets = new Map<string, Bucket>();

  /**
   * Decides what to do when an event occurs: create an Event object, update an existing one, or write nothing.
   * @param topic identifies the event's object and reason. New Events are rate-limited per topic.
   * @param key identifies the event itself. Occurrences with the same key are counted in one Event object.
   */
  judge(topic: string, key: string, nowMs: number): EventVerdict {
    const series = this.#series.get(key);
    if (series && nowMs - series.lastSeenMs < SERIES_MS) {
      series.count++;
      series.lastSeenMs = nowMs;
      if (series.name === "" || nowMs < series.nextUpdateMs) return { kind: "drop" };
      series.intervalMs *= 2;
      series.nextUpdateMs = nowMs + series.intervalMs;
      return { kind: "update", name: series.name, count: series.count };
    }
    if (!this.#takeToken(topic, nowMs)) return { kind: "drop" };
    remember(this.#series, key, {
      name: "",
      count: 1,
      lastSeenMs: nowMs,
      nextUpdateMs: nowMs + FIRST_UPDATE_MS,
      intervalMs: FIRST_UPDATE_MS,
    });
    return { kind: "create" };
  }

  /** Records the name of the Event object that was created for `key`, so that later occurrences can update that object. */
  created(key: string, name: string): void {
    const series = this.#series.get(key);
    if (series) series.name = name;
  }

  /** Drops a series whose Event could not be created or was deleted, so that the next occurrence creates a new Event. */
  forget(key: string): void {
    this.#series.delete(key);
  }

  #takeToken(topic: string, nowMs: number): boolean {
    const bucket = this.#buckets.get(topic) ?? { tokens: BURST, atMs: nowMs };
    const tokens = Math.min(BURST, bucket.tokens + (nowMs - bucket.atMs) / REFILL_MS);
    remember(this.#buckets, topic, { tokens: tokens < 1 ? tokens : tokens - 1, atMs: nowMs });
    return tokens >= 1;
  }
}

function remember<V>(map: Map<string, V>, key: string, value: V): void {
  map.delete(key);
  map.set(key, value);
  const oldest = map.keys().next();
  if (map.size > MAX_SERIES && !oldest.done) map.delete(oldest.value);
}
