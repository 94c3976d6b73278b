/** `pika ranges`: prints a table's ranges, and proposes split keys that would divide the table evenly. It changes nothing. */

import { delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { escapeBytes } from "../../../node/base/text/escape-bytes.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { ProposalQuery, ProposalReply, ShownRange } from "../../../node/meta/api/ranges-api.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import type { Output } from "../output.ts";
import { describeMissing, quoteKey } from "../status/insight-text.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { formatSplitKeys, formatVisibleJson } from "./split-keys-text.ts";

/**
 * How to retry the request that asks the manager to propose split keys.
 * The manager needs a sample of keys from the nodes, and the request fails if a node is slow to send one.
 * The manager keeps the late sample, so a retry can succeed.
 */
const RETRIES = { count: 2, pauseMs: 1000 };
const NO_PROPOSAL = "the read-only token shows no proposed split keys, because they are names of keys";

export type RangesSource = Pick<ManagerClient, "table" | "tableRanges" | "proposeSplitKeys">;

export interface RangesOptions extends ProposalQuery {
  readonly table: string;
  readonly format: "text" | "json" | "yaml";
}

/**
 * Runs `pika ranges`. Errors of the manager client are passed on.
 * @throws OperatingError `NoProposal` if the output format is YAML and there are no split keys to propose.
 */
export async function runRanges(source: RangesSource, options: RangesOptions, deps: StepDeps): Promise<void> {
  const { output } = deps;
  const table = await source.table(options.table);
  const proposal = await askProposal(source, options, deps).catch((error: unknown) => {
    if (codeOf(error) !== "ReadOnly" || options.format === "yaml") throw error;
    return undefined;
  });
  const { ranges, missing } = await source.tableRanges(table.name);
  const notes = [
    ...(proposal?.notes ?? [NO_PROPOSAL]).map((note) => `note: ${note}`),
    ...describeMissing([...missing, ...(proposal?.missing ?? [])]),
  ];
  if (proposal && options.format === "yaml") {
    if (proposal.splitKeys.length === 0)
      throw new OperatingError("NoProposal", [`there are no split keys for table ${table.name}`, ...notes].join("\n"));
    for (const note of notes) output.line(`# ${note}`);
    return output.line(formatSplitKeys(proposal.splitKeys).trimEnd());
  }
  const { name, keys, bytes, unevenRanges = [] } = table;
  const distribution = ranges.length > 0 ? "Range" : "Hash";
  if (options.format === "json")
    return output.line(formatVisibleJson({ table: name, distribution, ranges, unevenRanges, proposal, missing }));
  const layout = ranges.length > 0 ? countOf(ranges.length, "range") : "hash distribution, so no ranges";
  const mark = countMarkOf(table);
  output.line(`table ${name}: ${layout}, ${mark}${countOf(keys, "key")}, ${mark}${formatBytes(bytes)}`);
  printRanges(ranges, output);
  const findings = [...unevenRanges.map(({ message }) => `warning: ${message}`), ...notes];
  if (proposal) printProposal(proposal, output);
  if (findings.length > 0) output.line();
  for (const line of findings) output.line(line);
  if (!proposal?.splitKeys.length) return;
  output.line();
  output.line("# A table keeps its ranges. Restore it into a new PikaTable with this (docs/operations/ranges.md):");
  output.line(formatSplitKeys(proposal.splitKeys).trimEnd());
}

async function askProposal(source: RangesSource, options: RangesOptions, deps: StepDeps): Promise<ProposalReply> {
  for (let retryCount = 0; ; retryCount++) {
    const proposal = await source.proposeSplitKeys(options.table, { count: options.count, by: options.by });
    if (retryCount === RETRIES.count || !proposal.missing.some(({ reason }) => reason === "silent")) return proposal;
    await delay(deps.clock, RETRIES.pauseMs, deps.signal);
  }
}

function printRanges(ranges: readonly ShownRange[], output: Output): void {
  if (ranges.length === 0) return;
  output.line();
  output.table(
    ["SLOT", "LEADER", "KEYS", "SIZE", "OPS/S", "FROM", "BELOW"],
    ranges.map(({ slot, leader, keys, bytes, opsPerSecond, firstKey, endKey }) => [
      `${slot}`,
      leader ?? "-",
      `${keys ?? "-"}`,
      formatBytes(bytes),
      `${opsPerSecond}`,
      ...formatBounds(firstKey, endKey),
    ]),
  );
}

function printProposal({ splitKeys, shares, by, sampledKeys, totalKeys }: ProposalReply, output: Output): void {
  output.line();
  if (splitKeys.length === 0) {
    output.line("proposal: none");
    return;
  }
  const basis =
    sampledKeys < totalKeys
      ? `a sample of ${sampledKeys} of ${countOf(totalKeys, "key")}`
      : `all ${countOf(totalKeys, "key")}`;
  output.line(`proposal: ${countOf(shares.length, "range")} with even ${by}, from ${basis}`);
  const bounds = ["", ...splitKeys.map((key) => escapeBytes(Buffer.from(key)))];
  const percent = (share: number): string => `${(100 * share).toFixed(shares.length > 100 ? 2 : 1)}%`;
  output.table(
    ["KEYS", "SIZE", "FROM", "BELOW"],
    shares.map(({ keys, bytes }, index) => [
      percent(keys),
      percent(bytes),
      ...formatBounds(bounds[index] as string, bounds[index + 1] ?? null),
    ]),
  );
}

function formatBounds(firstKey: string, endKey: string | null): string[] {
  return [firstKey === "" ? "(start)" : quoteKey(firstKey), endKey === null ? "(end)" : quoteKey(endKey)];
}
