/** A table's ranges, its ordered index, and proposed split keys as the page shows them. Pure. */

import { escapeBytes } from "../../../node/base/text/escape-bytes.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { ProposalReply, RangesReply, UnevenKind } from "../../../node/meta/api/ranges-api.ts";
import { formatSplitKeys } from "../../../operator/cli/ranges/split-keys-text.ts";
import type { IndexView, RangesView, SplitProposal } from "../../api/views.ts";
import { explainMissing } from "./limitations.ts";
import { toSentence } from "./wording.ts";

export function viewRanges(table: TableReply, reply: RangesReply | undefined): RangesView {
  const has = (kind: UnevenKind, slot: number): boolean =>
    table.unevenRanges?.some((range) => range.kind === kind && range.slot === slot) ?? false;
  const ranges = reply?.ranges.map(({ slot, firstKey, endKey, leader, keys, bytes, opsPerSecond }) => ({
    slot,
    firstKey,
    endKey,
    leader,
    keys,
    bytes,
    opsPerSecond,
    isTooLarge: has("RangeTooLarge", slot),
    isTooHot: has("RangeTooHot", slot),
  }));
  const distribution = table.spec.splitKeys === undefined ? "Hash" : "Range";
  return { distribution, ranges: distribution === "Hash" ? [] : (ranges ?? null), index: viewIndex(table) };
}

function viewIndex({ orderedKeys, isSettling }: TableReply): IndexView | null {
  if (orderedKeys === undefined) return null;
  const { isReady, percent, readyReplicas, replicas, silentNodes = [] } = orderedKeys;
  return {
    state: isSettling ? "unknown" : isReady ? "ready" : "building",
    percent,
    readyReplicas,
    replicas,
    silentNodes,
  };
}

export function viewProposal(reply: ProposalReply): SplitProposal {
  const { splitKeys, shares, sampledKeys, totalKeys, notes, missing } = reply;
  const firstKeys = ["", ...splitKeys.map((key) => escapeBytes(Buffer.from(key)))];
  return {
    ranges: shares.map(({ keys, bytes }, index) => ({
      firstKey: firstKeys[index] as string,
      keyShare: keys,
      byteShare: bytes,
    })),
    yaml: splitKeys.length === 0 ? null : formatSplitKeys(splitKeys),
    sampledKeys,
    totalKeys,
    notes: [...notes.map(toSentence), ...explainMissing("The sample leaves out", missing)],
  };
}
