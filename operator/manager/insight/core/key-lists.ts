/** Merges the nodes' lists of hot and large keys into lists for the whole table. Pure. */

import { type KeysReply, MAX_SHOWN_KEYS } from "../../../../node/meta/api/insight-api.ts";
import type { AnswerOf } from "../../../../node/meta/api/insight-relay.ts";
import { roundFigure } from "./traffic.ts";

/** A node's key lists, with the node's name. */
export type NodeKeys = AnswerOf<"keys"> & { readonly node: string };

export function joinKeyLists(answers: readonly NodeKeys[]): Omit<KeysReply, "table" | "missing"> {
  const sum = (field: "usesPerSecond" | "sampledKeys" | "totalKeys") =>
    answers.reduce((total, answer) => total + answer[field], 0);
  const reported = answers.flatMap(({ node, hot }) => hot.map((key) => ({ ...key, node })));
  // Add up the reports for each hot key. They can come from its leader, a former leader, and followers that serve reads.
  const byKey = Map.groupBy(reported, ({ database, digest, key }) => `${database} ${digest} ${key}`);
  const hot = [...byKey.values()].map((parts) => {
    const { digest: _, ...most } = parts.reduce((one, other) => (other.opsPerSecond > one.opsPerSecond ? other : one));
    const opsPerSecond = parts.reduce((total, part) => total + part.opsPerSecond, 0);
    return {
      ...most,
      opsPerSecond: roundFigure(opsPerSecond),
      errorPerSecond: roundFigure(Math.hypot(...parts.map(({ errorPerSecond }) => errorPerSecond))),
      share: roundFigure(opsPerSecond / Math.max(opsPerSecond, sum("usesPerSecond"), Number.MIN_VALUE)),
    };
  });
  // If a slot's leader changed during the query, two nodes report its large keys. Keep only one node's, to avoid duplicates.
  const leaders = new Map(answers.flatMap(({ node, large }) => large.map(({ slot }) => [slot, node] as const)));
  const large = answers.flatMap(({ node, large: own }) =>
    own.filter(({ slot }) => leaders.get(slot) === node).map((key) => ({ ...key, node })),
  );
  return {
    hot: hot.sort((a, b) => b.opsPerSecond - a.opsPerSecond).slice(0, MAX_SHOWN_KEYS),
    large: large.sort((a, b) => b.sizeBytes - a.sizeBytes).slice(0, MAX_SHOWN_KEYS),
    sampledKeys: Math.min(sum("sampledKeys"), sum("totalKeys")),
    totalKeys: sum("totalKeys"),
  };
}
