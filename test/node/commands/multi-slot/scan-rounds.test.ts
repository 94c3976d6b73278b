import assert from "node:assert";
import * as fc from "fast-check";
import { test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { ROUND_RECORDS, ScanJoin } from "../../../../node/commands/multi-slot/scan-join.ts";
import { ScanRounds } from "../../../../node/commands/multi-slot/scan-rounds.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { budget } from "../../../support/random-budget.ts";

/** A table whose slots have `sizes` records with evenly spread hashes. Every `matchEvery`-th record of a slot matches. */
interface Table {
  readonly sizes: readonly number[];
  readonly matchEvery: number;
}

function scanSlot({ sizes, matchEvery }: Table, slot: number, question: Argv): { reply: Buffer; readCount: number } {
  const size = sizes[slot] as number;
  const gap = Math.floor(2 ** 32 / (size + 1));
  const from = Number(question.text(1)) / gap;
  const to = Math.min(size, from + Number(question.text(question.count - 1)));
  const keys: string[] = [];
  for (let i = from; i < to; i++) if ((slot + i) % matchEvery === 0) keys.push(`+${slot}/${i}\r\n`);
  const cursor = String(to === size ? 0 : to * gap);
  const reply = Buffer.from(`*2\r\n$${cursor.length}\r\n${cursor}\r\n*${keys.length}\r\n${keys.join("")}`);
  return { reply, readCount: to - from };
}

/** Runs a scan to its end. `hints` has the estimated size of each slot. Without it, the slots are read one at a time. */
function scanAll(table: Table, count: number, hints?: readonly number[]) {
  const pages: [string, string[]][] = [];
  let readCount = 0;
  let largestRound = 0;
  const keptSizes = new Map<number, number>();
  do {
    const join = new ScanJoin(Argv.of("SCAN", pages.at(-1)?.[0] ?? "0", "COUNT", count), table.sizes.length);
    const rounds = new ScanRounds(join, keptSizes);
    while (!join.isDone) {
      const unsized = hints ? rounds.findUnsized() : [];
      if (unsized.length > 0) {
        rounds.noteSizes(
          unsized,
          unsized.map((slot) => hints?.[slot] as number),
        );
        continue;
      }
      const questions = rounds.next();
      const answers = questions.map((one) => scanSlot(table, one.slot, join.question(one)));
      const roundCount = answers.reduce((sum, one) => sum + one.readCount, 0);
      readCount += roundCount;
      if (questions.length > 1) largestRound = Math.max(largestRound, roundCount);
      rounds.add(
        questions,
        answers.map(({ reply }) => reply),
      );
    }
    const writer = new ReplyWriter(testMemory);
    join.write(writer);
    pages.push(decodeReplies(Buffer.from(writer.buf.subarray(0, writer.length)))[0] as [string, string[]]);
  } while (pages.at(-1)?.[0] !== "0");
  return { pages, readCount, largestRound, keys: pages.flatMap(([, keys]) => keys) };
}

const size = fc.oneof({ weight: 8, arbitrary: fc.nat(6) }, { weight: 2, arbitrary: fc.nat(60) }, fc.nat(900));
const sizes = fc.array(size, { minLength: 1, maxLength: 100, size: "max" });
const count = fc.constantFrom(3, 10, 100, 1000, 100_000);

test("with right sizes and no filter, the pages and the records read are those of asking one slot at a time", async () => {
  const property = fc.property(sizes, count, (all, wanted) => {
    const table = { sizes: all, matchEvery: 1 };
    const [planned, plain] = [scanAll(table, wanted, all), scanAll(table, wanted)];
    assert.deepStrictEqual(planned.pages, plain.pages);
    assert.strictEqual(planned.readCount, plain.readCount);
    assert.ok(planned.largestRound <= ROUND_RECORDS);
  });
  await fc.assert(property, { numRuns: budget(20) });
});

test("with a filter, a scan returns each key once and reads at most twice the table", async () => {
  const property = fc.property(sizes, count, fc.constantFrom(2, 10, 10_000), (all, wanted, matchEvery) => {
    const table = { sizes: all, matchEvery };
    const [planned, plain] = [scanAll(table, wanted, all), scanAll(table, wanted)];
    assert.deepStrictEqual(planned.keys, plain.keys);
    assert.ok(planned.readCount <= 2 * plain.readCount, `${planned.readCount} of ${plain.readCount} records`);
    assert.ok(planned.largestRound <= ROUND_RECORDS);
  });
  await fc.assert(property, { numRuns: budget(20) });
});

test("with wrong or unknown sizes, a scan returns each key once, in pages of at most COUNT keys", async () => {
  const hints = fc.array(fc.oneof(size, fc.constant(Number.POSITIVE_INFINITY)), { minLength: 100, maxLength: 100 });
  const property = fc.property(sizes, hints, count, fc.constantFrom(1, 3), (all, wrong, wanted, matchEvery) => {
    const table = { sizes: all, matchEvery };
    const planned = scanAll(table, wanted, wrong);
    assert.deepStrictEqual(planned.keys, scanAll(table, wanted).keys);
    assert.ok(planned.pages.every(([, keys]) => keys.length <= wanted));
  });
  await fc.assert(property, { numRuns: budget(20) });
});
