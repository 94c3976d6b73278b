/** Generates docs/reference/conditions.md, which lists the conditions, their reasons, and the events. */

import { type Route, routeFinding } from "../../../operator/controllers/core/health/routing.ts";
import { CONDITIONS, type ConditionRow } from "../../../operator/controllers/core/reasons/condition-types.ts";
import { EVENT_REASONS } from "../../../operator/controllers/core/reasons/event-reasons.ts";
import { READY_REASONS } from "../../../operator/controllers/core/reasons/ready-reasons.ts";
import { isReason, REASONS } from "../../../operator/diagnosis/reasons.ts";
import { GENERATED_NOTE, table } from "./markdown.ts";

const SEE_FINDINGS = "See the [findings](findings.md#reasons) of these names.";

/**
 * Returns the reasons that findings can set on one condition, each with its meaning.
 * @param pick returns the reason that a finding's route sets on that condition, or a falsy value if it sets none.
 */
function reasonsOfFindings(
  pick: (route: Route, reason: string) => string | false | undefined,
  prefix = "",
): Record<string, string> {
  const names = Object.entries(REASONS).flatMap(([reason, { severity, about }]) =>
    (["PikaCluster", "PikaTable"] as const).flatMap((kind) => {
      const severities = reason === "DiskWriteFailed" ? ([severity, "warning"] as const) : [severity];
      const tables = about === "table" ? ["t"] : [];
      return severities.map((one) => pick(routeFinding({ reason, severity: one, tables }, kind), reason));
    }),
  );
  return Object.fromEntries(
    names.flatMap((name) => (name && isReason(name) ? [[name, `${prefix}${REASONS[name].meaning}`]] : [])),
  );
}

/** Returns each condition with all its reasons, both those that the operator sets and those that come from findings. */
function listConditions(): [string, ConditionRow][] {
  const ofRows = Object.values(REASONS).flatMap(({ condition, about }): [string, ConditionRow][] => {
    if (condition === undefined || condition === "Ready" || condition in CONDITIONS) return [];
    const on = about === "table" ? "PikaTable" : "PikaCluster";
    return [[condition, { on, meaning: "Present while one of its reasons holds.", isOfFindings: true, reasons: {} }]];
  });
  return [...new Map([...Object.entries(CONDITIONS), ...ofRows])].map(([type, row]) => {
    const prefix = row.isOfFindings || type === "FieldsRefused" ? "" : "False. ";
    // BackupHealthy gets no reasons from findings, because it uses the archiver's error codes instead.
    const found = reasonsOfFindings(
      (route, reason) =>
        type === "Available" ? route.available : route.condition === type && type !== "BackupHealthy" && reason,
      prefix,
    );
    return [type, { ...row, reasons: { ...found, ...row.reasons } }];
  });
}

function listReadyReasons(): Record<string, string> {
  const all = { ...reasonsOfFindings(({ ready }) => ready), ...READY_REASONS };
  const { Ready, Suspended, ...others } = all;
  return { Ready, Suspended, ...Object.fromEntries(Object.entries(others).toSorted(([a], [b]) => a.localeCompare(b))) };
}

export function conditionsText(): string {
  const sections = listConditions().map(([type, { on, meaning, reasons }]) => {
    const kinds = on === "both" ? "PikaCluster and PikaTable" : on;
    const rows = reasonRows(reasons);
    const [[names, text] = ["", ""]] = rows;
    const label = Object.keys(reasons).length > 1 ? "Reasons" : "Reason";
    const list = rows.length === 1 ? `${label} ${names}: ${text}\n` : reasonTable(reasons);
    return `### ${type}\n*${kinds}.* ${meaning}\n\n${list}`;
  });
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
All three have the same reason. While clients' commands fail, the message names that first, unless the spec is impossible.
The reason is then that of the failure, or of the pods or the refusal that cause it. A PikaTable can also show the error code of a manager that refused it, such as
\`GenerationTooOld\` or \`OtherOwner\`.

${reasonTable(listReadyReasons())}
## Other conditions
${sections.join("\n")}
## Events
The operator records an event when the reason of \`Ready\` changes, when a blocker stops moves, and when most warning
conditions begin. Such an event has the condition's reason. The other events are:

${reasonTable(EVENT_REASONS)}`;
}

/**
 * Returns a table of reasons and their meanings.
 * Reasons that only repeat the meanings of their findings share one row, which links to findings.md.
 */
function reasonRows(reasons: Readonly<Record<string, string>>): string[][] {
  const byMeaning = Map.groupBy(Object.entries(reasons), ([reason, meaning]) =>
    isReason(reason) ? meaning.replace(REASONS[reason].meaning, SEE_FINDINGS) : meaning,
  );
  return [...byMeaning].map(([shared, group]) => [
    group.map(([reason]) => `\`${reason}\``).join(", "),
    group.length > 1 ? shared : (group[0]?.[1] ?? ""),
  ]);
}

function reasonTable(reasons: Readonly<Record<string, string>>): string {
  return table(["reason", "meaning"], reasonRows(reasons));
}
