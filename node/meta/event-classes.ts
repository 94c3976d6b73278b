/** The value of `notify-keyspace-events`: its letters as bits. Source: redis.io/docs/latest/develop/use/keyspace-notifications. */

/** The event classes: the letter at index i is bit i. Do not reorder them, because the bits are stored and sent to other nodes. */
const LETTERS = "g$lshzxetdnKEm";
/** The classes that `A` stands for: all letters before `n` in LETTERS. */
const ALL = 2 ** LETTERS.indexOf("n") - 1;

export const EVENTS_PARAMETER = "notify-keyspace-events";
export const MAX_EVENT_CLASSES = 2 ** LETTERS.length - 1;

export type EventClass = "g" | "$" | "l" | "s" | "h" | "z" | "x" | "e" | "t" | "d" | "n" | "m";

export function hasClass(classes: number, letter: EventClass | "K" | "E"): boolean {
  return (classes & (1 << LETTERS.indexOf(letter))) !== 0;
}

/** Returns the classes as bits, or undefined if a letter is unknown. */
export function parseEventClasses(text: string): number | undefined {
  let classes = 0;
  for (const letter of text) {
    if (letter !== "A" && !LETTERS.includes(letter)) return undefined;
    classes |= letter === "A" ? ALL : 1 << LETTERS.indexOf(letter);
  }
  return classes;
}

/**
 * Formats the classes as Redis 7.0 does, but also shows `n` beside `A`.
 * Redis omits it there, so a client that reads, extends and sets the value would lose `n`.
 */
export function showEventClasses(classes: number): string {
  const hasAll = (classes & ALL) === ALL;
  const shown = hasAll ? classes & ~ALL : classes;
  return (hasAll ? "A" : "") + [...LETTERS].filter((_, bit) => (shown & (1 << bit)) !== 0).join("");
}
