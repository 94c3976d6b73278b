/** Reports nodes whose volume reads too far ahead. The node decides that (node/storage/speed/device-read-ahead.ts). Pure. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { USUAL_READ_AHEAD_KIB } from "../../../node/meta/storage-engine.ts";
import { listRunning, namesOf, type RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { joinNames } from "../wording.ts";

export function findLargeReadAhead(input: RuleInput): Finding[] {
  const found = listRunning(input).flatMap(({ name, load }) => {
    const sizeKib = load?.storage?.largeReadAheadKib;
    return sizeKib === undefined ? [] : [{ name, sizeKib }];
  });
  if (found.length === 0) return [];
  const nodes = namesOf(found);
  return [
    makeFinding("ReadAheadTooLarge", {
      title: `The read-ahead is too large on ${joinNames(nodes)}`,
      text: `the volume's read-ahead is too large on ${joinNames(nodes)}, so copies, backups and compactions can read large values several times over`,
      remedy: `on the machine, set read_ahead_kb of the volume's device to ${USUAL_READ_AHEAD_KIB}, and keep it so with a udev rule or a TuneD profile`,
      nodes,
      figures: found.map(({ name, sizeKib }) => `${name}: read_ahead_kb is ${sizeKib}`),
    }),
  ];
}
