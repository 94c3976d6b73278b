/** Checks the Pub/Sub messages that subscribers receive in a step against the guarantees in docs/reference/pubsub.md. Pure. */

import type { Episode } from "./episode.ts";

/** One connection of a subscriber. */
export interface Subscription {
  readonly table: string;
  /** The sequence's key, which is also the channel. */
  readonly key: string;
  readonly node: number;
  /** When SUBSCRIBE was answered. */
  readonly sinceMs: number;
  readonly isOpen: boolean;
  /** The numbers in all messages received so far, including those of earlier steps. */
  readonly values: readonly number[];
}

type Facts = Pick<Episode, "operations" | "writtenMs" | "promises" | "hit" | "outages" | "starvedMs">;

/**
 * Checks that no message arrives twice or without its write, and that none is lost while all nodes run. The caller retries,
 * because a message may still be in flight.
 */
export function findMessageProblems(subscriptions: readonly Subscription[], facts: Facts): string[] {
  const areNodesUp =
    !facts.hit.some((name) => name.startsWith("node-")) &&
    facts.outages.length === 0 &&
    facts.starvedMs === Number.POSITIVE_INFINITY;
  return subscriptions.flatMap(({ table, key, node, sinceMs, isOpen, values }) => {
    const received = new Set(values);
    const writes = facts.operations.filter((one) => one.key === key && one.kind === "write");
    const mustArrive = areNodesUp && isOpen && facts.promises.get(table)?.mayFail === false;
    const valuesOf = (isWanted: (write: (typeof writes)[number]) => boolean) =>
      writes.filter(isWanted).map(({ value }) => value);
    const wrong = {
      twice: values.filter((value, at) => values.indexOf(value) !== at),
      "although nobody sent them": values.filter((value) => !facts.writtenMs.has(value)),
      "although they were refused": valuesOf(({ outcome, value }) => outcome === "refused" && received.has(value)),
      never: valuesOf(
        ({ outcome, sentMs, value }) => mustArrive && outcome === "done" && sentMs > sinceMs && !received.has(value),
      ),
    };
    return Object.entries(wrong).flatMap(([how, some]) =>
      some.length === 0 ? [] : `messages of ${key} reached node ${node} ${how}: ${some.slice(0, 5).join(", ")}`,
    );
  });
}
