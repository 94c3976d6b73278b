/** Tests the output of `pika ranges` when nodes fail. test/e2e/inspection.test.ts runs the command against a real cluster. */

import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import type { ProposalReply } from "../../../../node/meta/api/ranges-api.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { type RangesOptions, runRanges } from "../../../../operator/cli/ranges/run-ranges.ts";
import { tableReply } from "../../../console/server/core/snapshots.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const SILENT: ProposalReply = {
  table: "t1",
  count: 2,
  by: "bytes",
  splitKeys: [],
  shares: [],
  sampledKeys: 0,
  totalKeys: 0,
  notes: ["no node gave a sample"],
  missing: [{ node: "n1", reason: "silent" }],
};

/** @param proposals the managers' replies, in order. The last reply is repeated. */
async function print(proposals: ProposalReply[], format: RangesOptions["format"]): Promise<string> {
  const unled = { slot: 0, firstKey: "", endKey: 'a"b', leader: null, keys: null, bytes: 2000, opsPerSecond: 0 };
  const source = {
    table: async () => tableReply(1, { unevenRanges: [{ kind: "RangeTooHot", slot: 0, message: "slot 0 is hot" }] }),
    tableRanges: async () => ({ table: "t1", ranges: [unled], missing: [{ node: "n0", reason: "down" as const }] }),
    proposeSplitKeys: async () => (proposals.length > 1 ? proposals.shift() : proposals[0]) as ProposalReply,
  };
  let text = "";
  const output = new Output({ isTty: false, columns: 80, write: (part) => (text += part) });
  const deps = { output, clock: new VirtualClock(), signal: new AbortController().signal };
  const printed = runRanges(source, { table: "t1", by: "bytes", format }, deps).then(() => text);
  while ((await Promise.race([printed, nextTurn()])) === undefined) deps.clock.advance(1000);
  return await printed;
}

test("`pika ranges` shows partial figures for a slot without a leader, and names the missing nodes", async () => {
  const text = await print([SILENT], "text");
  expect(text).toMatch(/^0 +- +- +2 KiB +0 +\(start\) +"a\\"b"$/m);
  expect(text).toContain("proposal: none\n\nwarning: slot 0 is hot\nnote: no node gave a sample\nnote: n0 is down");
  expect(text).not.toContain("splitKeys");
  await expect(print([SILENT], "yaml")).rejects.toThrow(/no split keys for table t1.*n1 did not answer/s);
});

test("`pika ranges` repeats its request if a node did not return its sample of keys in time", async () => {
  const late = { ...SILENT, splitKeys: ["m"], notes: [], missing: [] };
  expect(await print([SILENT, late], "yaml")).toBe(
    '# note: n0 is down, so its figures are missing\nspec:\n  distribution: Range\n  splitKeys:\n    - "m"\n',
  );
});
