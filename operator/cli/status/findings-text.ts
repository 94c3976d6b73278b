/** Prints findings for `pika status`. The findings are computed and sorted in operator/diagnosis. */

import { escapeControls } from "../../../node/base/text/escape-controls.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { type CommandTarget, renderCommands } from "../../diagnosis/commands.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { isRemark } from "../../diagnosis/remarks.ts";
import type { Output } from "../output.ts";

const LABELS: Readonly<Record<Finding["severity"], string>> = { error: "error", warning: "warning", info: "note" };

/**
 * Formats one finding as lines of text, with control characters escaped.
 * For an error or a warning, the remedy gets a separate line.
 */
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

/** Prints the findings that go at the top of `pika status`. `printRemarks` prints the less urgent ones at the end. */
export function printProblems(findings: readonly Finding[], target: CommandTarget, output: Output): void {
  const lines = findings.filter((finding) => !isRemark(finding)).flatMap((finding) => formatFinding(finding, target));
  for (const line of lines) output.line(line);
  if (lines.length > 0) output.line();
}

/**
 * Prints the purely informational findings, which go at the end of `pika status`.
 * @param others more lines to print after them. They may contain untrusted text, and are escaped.
 */
export function printRemarks(
  { findings, others }: { readonly findings: readonly Finding[]; readonly others: readonly string[] },
  target: CommandTarget,
  output: Output,
): void {
  const lines = [
    ...findings.filter(isRemark).flatMap((finding) => formatFinding(finding, target)),
    ...others.map((line) => renderCommands(line, target)),
  ];
  if (lines.length > 0) output.line();
  for (const line of lines) output.plainLine(line);
}
