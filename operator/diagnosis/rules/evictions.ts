/** Reports quota changes that wait for the user's confirmation, because they would evict most of a table. Pure. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatSize } from "../../../node/base/text/sizes.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { HeldQuota } from "../../../node/meta/reports/quota-report.ts";
import { CONFIRM_EVICTION, evictsMost } from "../../api/v1alpha1/table/eviction-guard.ts";
import type { RuleInput } from "../facts.ts";
import { type Explanation, makeFinding } from "../finding.ts";

export function findHeldQuotas({ tables }: RuleInput): Finding[] {
  return tables.flatMap(({ name, heldQuota, bytes }) => {
    if (heldQuota === undefined) return [];
    const title = `The new quota of table ${name} waits for a confirmation`;
    return makeFinding("EvictionNotConfirmed", { title, tables: [name], ...explainHeldQuota(heldQuota, bytes) });
  });
}

/**
 * Explains why a new quota waits for confirmation. `bytes` is the table's size as reported so far.
 * There are two causes: the quota would evict most of the table, or some slots have not reported their size yet.
 */
export function explainHeldQuota({ maxBytes, evictionPolicy }: HeldQuota, bytes: number): Explanation {
  const size = formatSize(maxBytes);
  const change = `maxBytes ${size}${/\d$/.test(size) ? " (bytes)" : ""} with ${evictionPolicy}`;
  const annotate = `set the annotation ${CONFIRM_EVICTION}: "${size}" on the PikaTable`;
  if (!evictsMost(bytes, maxBytes)) {
    return {
      text: `${change} is not applied yet, because the table's size is not known until the leaders of all slots have reported it`,
      remedy: `wait for them, or ${annotate} to apply it whatever it evicts`,
    };
  }
  const bound = evictionPolicy.startsWith("volatile-") ? "up to" : "about";
  const percent = Math.floor((100 * (bytes - maxBytes)) / bytes);
  return {
    text: `${change} is not applied, because it would evict ${bound} ${percent} % of the table's ${formatBytes(bytes)}`,
    remedy: `correct spec.quota, or ${annotate} to delete these keys`,
  };
}
