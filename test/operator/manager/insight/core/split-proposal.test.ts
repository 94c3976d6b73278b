import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { SlotSample } from "../../../../../node/meta/api/insight-relay.ts";
import { type Measure, proposalReplySchema } from "../../../../../node/meta/api/ranges-api.ts";
import { KeyRanges } from "../../../../../node/meta/tables/key-ranges.ts";
import { findSplitKeyFault } from "../../../../../node/meta/tables/split-keys.ts";
import { proposeSplitKeys } from "../../../../../operator/manager/insight/core/split-proposal.ts";
import { budget } from "../../../../support/random-budget.ts";

type Drawn = SlotSample["drawn"];

const sized = (keys: readonly string[], sizeBytes = 10): Drawn => keys.map((key) => [key, sizeBytes]);
const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => prefix + `${i}`.padStart(4, "0"));
const rangesOf = (firstKeys: readonly string[]) => new KeyRanges(firstKeys.map((key) => Buffer.from(key)));
const bytesOf = (drawn: Drawn): number => drawn.reduce((sum, [, sizeBytes]) => sum + sizeBytes, 0);

/** @param scale how many of the slot's keys each sampled key represents. */
function slotOf(slot: number, drawn: Drawn, scale = 1): SlotSample {
  return { slot, keys: scale * drawn.length, bytes: scale * bytesOf(drawn), drawn, large: [] };
}

function proposeFrom(...args: Parameters<typeof proposeSplitKeys>) {
  const steps = proposeSplitKeys(...args);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

function propose(drawn: Drawn, count: number, by: Measure = "bytes") {
  return proposeFrom({ slots: [slotOf(0, drawn)], unanswered: [], ranges: [] }, count, by);
}

/** Groups the keys by range, as a node would route them. */
function divide(drawn: Drawn, splitKeys: readonly string[]): Drawn[] {
  const ranges = rangesOf(["", ...splitKeys]);
  const bySlot = Map.groupBy(drawn, ([key]) => ranges.slotOf(Buffer.from(key, "latin1"), 0, key.length));
  return ranges.all.map(({ slot }) => bySlot.get(slot) ?? []);
}

test("for random key samples, a split proposal has valid split keys, no empty range, and the correct share for each range", async () => {
  const piece = fc.constantFrom("a", "b", ":", "/", "\0", "\xc3\xa9", "\xc3", "\xff", "\xed\xa0\x80", "p".repeat(127));
  const key = fc.array(piece, { maxLength: 5 }).map((pieces) => pieces.join("").slice(0, 256));
  const size = fc.oneof(fc.integer({ min: 1, max: 100 }), fc.constant(1e9));
  const sample = fc.array(fc.tuple(key, size), { maxLength: 80, size: "max" });
  const measure = fc.constantFrom<Measure>("bytes", "keys");
  const property = fc.property(sample, fc.integer({ min: 2, max: 20 }), measure, (drawn, count, by) => {
    const proposal = propose(drawn, count, by);
    const { splitKeys, shares, notes } = proposalReplySchema.parse({ ...proposal, table: "t", missing: [] });
    expect(splitKeys.length).toBe(Math.min(count - 1, propose(drawn, 1024).splitKeys.length));
    if (splitKeys.length < count - 1) expect(notes).not.toEqual([]);
    if (splitKeys.length === 0) return;
    expect(findSplitKeyFault(splitKeys)).toBeUndefined();
    for (const [index, own] of divide(drawn, splitKeys).entries()) {
      expect(own.length).toBeGreaterThan(0);
      expect(shares[index]?.keys).toBeCloseTo(own.length / drawn.length, 2);
      expect(shares[index]?.bytes).toBeCloseTo(bytesOf(own) / bytesOf(drawn), 2);
    }
  });
  await fc.assert(property, { numRuns: budget(200) });
});

test("proposed ranges have similar sizes, and keys with the same `user:<id>:` prefix stay in one range", async () => {
  const users = fc.uniqueArray(fc.tuple(fc.nat(9999), fc.integer({ min: 1, max: 5 })), {
    minLength: 300,
    maxLength: 400,
    selector: ([id]) => id,
  });
  const property = fc.property(users, fc.integer({ min: 2, max: 8 }), (ids, count) => {
    const drawn = sized(ids.flatMap(([id, keyCount]) => numbered(`user:${id}:order:`, keyCount)));
    const ranges = divide(drawn, propose(drawn, count).splitKeys);
    expect(ranges).toHaveLength(count);
    const fair = drawn.length / count;
    // A split key may shift by 2 % of a range plus one user's keys. The later ranges absorb the difference.
    for (const { length } of ranges) expect(Math.abs(length - fair)).toBeLessThan(3 * (0.02 * fair + 5));
    const usersOf = (keys: Drawn) => new Set(keys.map(([key]) => key.split(":")[1])).size;
    expect(ranges.reduce((sum, keys) => sum + usersOf(keys), 0)).toBe(ids.length);
  });
  await fc.assert(property, { numRuns: budget(10) });
});

test("proposed split keys are short, and keys with a common prefix are split up if they do not fit into one range", () => {
  const drawn = sized([...numbered("order:", 2990), ...numbered("user:", 1010)]);
  expect(propose(drawn, 4).splitKeys).toEqual(["order:1", "order:2", "u"]);
});

test("a split proposal balances keys or bytes, and weights each slot's sample by the slot's size", () => {
  const drawn = [...sized(numbered("a", 1000), 10), ...sized(numbered("b", 1000), 50)];
  expect([propose(drawn, 2, "keys").splitKeys, propose(drawn, 2, "bytes").splitKeys]).toEqual([["b"], ["b04"]]);
  const slots = [slotOf(0, sized(numbered("a", 1000))), slotOf(1, sized(numbered("b", 1000)), 5)];
  expect(proposeFrom({ slots, unanswered: [], ranges: [] }, 2, "keys")).toMatchObject({
    splitKeys: ["b04"],
    sampledKeys: 2000,
    totalKeys: 6000,
    notes: [],
  });
});

test("a huge key gets its own range, and the other keys are divided among the remaining ranges", () => {
  const small = slotOf(0, sized([...numbered("a", 2000), ...numbered("z", 1000)]), 100);
  const slots = [{ ...small, keys: small.keys + 1, bytes: small.bytes + 1e9, large: sized(["huge"], 1e9) }];
  const { splitKeys, notes } = proposeFrom({ slots, unanswered: [], ranges: [] }, 4, "bytes");
  expect(splitKeys).toEqual(["a1", "h", "z"]);
  expect(notes).toEqual([expect.stringContaining("a large key cannot be divided")]);
});

test.each([
  ["no keys", [], "the table is empty"],
  ["one key", ["k"], "1 range instead of 4: there is only 1 key"],
  ["three keys", ["a", "b", "c"], "3 ranges instead of 4: there are only 3 keys"],
  ["a long common prefix", Array(9).fill("p".repeat(256)), "differ only after 256 bytes"],
  ["a binary prefix", numbered("\xfe", 9), "not UTF-8"],
])("a split proposal with fewer ranges than requested explains the reason: %s", (_, keys, note) => {
  expect(propose(sized(keys), 4).notes).toEqual([expect.stringContaining(note)]);
});

test("a split proposal is still made, with a note, if one range or slot returns no key sample", () => {
  const slots = [slotOf(2, sized(numbered("a", 1000))), slotOf(1, sized(numbered("z", 1000)))];
  const unanswered = [{ slot: 0, bytes: 10_000 }];
  const ranges = rangesOf(["ghost", "moon", ""]).all;
  expect(proposeFrom({ slots, unanswered, ranges }, 3, "keys")).toMatchObject({
    splitKeys: ["g", "moon"],
    shares: Array(3).fill({ keys: 0.333, bytes: 0.333 }),
    notes: [expect.stringContaining("1 range gave no sample")],
  });
  expect(proposeFrom({ slots, unanswered, ranges: [] }, 2, "keys")).toMatchObject({
    splitKeys: ["z"],
    notes: [expect.stringContaining("1 slot gave no sample")],
  });
  expect(proposeFrom({ slots: [], unanswered, ranges }, 2, "keys")).toMatchObject({
    splitKeys: [],
    notes: [expect.stringContaining("no node gave a sample")],
  });
});

test("a split proposal reports the sampling error of a small sample", () => {
  const slots = [slotOf(0, sized(numbered("k", 1600)), 1000)];
  const { splitKeys, notes } = proposeFrom({ slots, unanswered: [], ranges: [] }, 100, "keys");
  expect([splitKeys.length, notes]).toEqual([99, [expect.stringContaining("differ by about 25%")]]);
});
