/** Prints findings for `pika status`. It neither finds nor ranks them: operator/diagnosis does. */

import { escapeControls } from "../../../node/base/text/escape-controls.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { type CommandTarget, renderCommands } from "../../diagnosis/commands.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { isRemark } from "../../diagnosis/remarks.ts";
import type { Output } from "../output.ts";

const LABELS: Readonly<Record<Finding["severity"], string>> = { error: "error", warning: "warning", info: "note" };

/** The lines of one finding, safe for a terminal. A problem has its remedy on a line of its own. */
export function formatFinding(finding: Finding, target: CommandTarget): string[] {
  const { severity, text, figures = [], remedy, manual } = finding;
  const isBrief = severity === "info";
  const details = [
    ...figures,
    ...(isBrief || remedy === "" ? [] : [`remedy: ${remedy}`]),
    ...(isBrief || manual === undefined ? [] : [`see: ${manual}`]),
  ];
  const lines = [
    `${LABELS[severity]}: ${isBrief ? describeFinding(finding) : text}`,
    ...details.map((line) => `  ${line}`),
  ];
  return lines.map((line) => escapeControls(renderCommands(line, target)));
}

/** These come before everything else. */
export function printProblems(findings: readonly Finding[], target: CommandTarget, output: Output): void {
  const lines = findings.filter((finding) => !isRemark(finding)).flatMap((finding) => formatFinding(finding, target));
  for (const line of lines) output.line(line);
  if (lines.length > 0) output.line();
}

/** These come last. @param others further lines for that place, which may hold users' text. */
export function printRemarks(
  { findings, others }: { readonly findings: readonly Finding[]; readonly others: readonly string[] },
  target: CommandTarget,
  output: Output,
): void {
  const lines = [...findings.filter(isRemark).flatMap((finding) => formatFinding(finding, target)), ...others];
  if (lines.length > 0) output.line();
  for (const line of lines) output.plainLine(line);
}
