/** Generates docs/reference/findings.md, which lists the reasons of findings, the most harmful first. */

import { REASONS } from "../../../operator/diagnosis/reasons.ts";
import { GENERATED_NOTE, table } from "./markdown.ts";

export function findingsText(): string {
  const rows = Object.entries(REASONS).map(([reason, { severity, condition, manual, meaning }]) => [
    `[\`${reason}\`](../${manual})`,
    severity,
    condition === undefined ? "" : `\`${condition}\``,
    meaning,
  ]);
  return `# Findings
${GENERATED_NOTE}

A finding is one thing that is wrong with a cluster. The leading manager serves them as \`findings\` in its status and for each table.
\`pika status\`, the console and the [conditions and events](conditions.md) of the resources all show these findings.
Reasons are stable across releases, so scripts can match them. A later release may add reasons, and texts can change.
\`\`\`
pika status -o json | jq -r '.status.findings[] | "\\(.severity) \\(.reason) \\(.title)"'
\`\`\`

## Fields
${table(
  ["field", "meaning"],
  [
    ["`reason`", "One of the [reasons](#reasons) below."],
    [
      "`severity`",
      "`error`: something has failed. `warning`: something needs attention. `info`: a risk or a reminder.",
    ],
    ["`title`", "A short headline."],
    ["`text`, `remedy`", "What is wrong, and what to do. The remedy may be empty. Commands are in backticks."],
    ["`nodes`, `tables`", "The names of those that cause it or suffer from it."],
    ["`slots`", "Optional: the number of affected slots."],
    ["`figures`", "Optional: measurements, one line each."],
    ["`action`", "Optional: the console's action that helps."],
    ["`manual`", "The section of this manual."],
  ],
)}
## Reasons
Findings are listed in this order, the most harmful first, with at most 50 for each reason. Those with the severity \`info\` come after
all others, except \`ManagerSettling\`. The severity below is the usual one. Each reason links to its section of the manual.

${table(["reason", "severity", "condition", "meaning"], rows)}`;
}
