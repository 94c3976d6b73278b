/** docs/reference/conditions.md: conditions, their reasons, and events. */

import { CONDITIONS, EVENTS, READY_REASONS } from "./condition-meanings.ts";
import { GENERATED_NOTE, table } from "./markdown.ts";

export function conditionsText(): string {
  const conditions = Object.entries(CONDITIONS);
  const overview = conditions.map(([type, { on, meaning }]) => [`[\`${type}\`](#${type.toLowerCase()})`, on, meaning]);
  const sections = conditions.map(([type, { reasons }]) => `### ${type}\n${reasonTable(reasons)}`);
  return `# Conditions and events
${GENERATED_NOTE} This page says what each name means.
[Troubleshooting](../operations/troubleshoot.md) says what to do about it.
\`\`\`
kubectl get pikaclusters,pikatables -A -o wide    # Ready, its reason and its message
kubectl describe pikacluster demo                 # all conditions and recent events
\`\`\`
Types and reasons are stable across releases, so scripts can match them. Messages can change.

## Ready, Reconciling and Stalled
PikaClusters, PikaTables and PikaBackups have these three conditions, which follow the kstatus conventions.

${table(
  ["condition", "meaning"],
  [
    ["`Ready`", "True when the object matches its spec. It is Unknown during the first start and after a suspension."],
    ["`Reconciling`", "Present while the operator is working or waiting."],
    [
      "`Stalled`",
      "Replaces `Reconciling` after `progressDeadlineSeconds` without progress, or at once if the spec is impossible. An edit of the spec restarts the deadline. The condition ends when its cause does.",
    ],
  ],
)}
All three have the same reason. A PikaTable can also show the error code of a manager that refused it, such as
\`GenerationTooOld\` or \`OtherOwner\`.

${reasonTable(READY_REASONS)}
## Other conditions
${table(["condition", "on", "meaning"], overview)}
${sections.join("\n")}
## Events
The operator records an event when the reason of \`Ready\` changes, when a blocker stops moves, and when most warning
conditions begin. Such an event has the condition's reason. The other events are:

${reasonTable(EVENTS)}`;
}

function reasonTable(reasons: Readonly<Record<string, string>>): string {
  return table(
    ["reason", "meaning"],
    Object.entries(reasons).map(([reason, meaning]) => [`\`${reason}\``, meaning]),
  );
}
