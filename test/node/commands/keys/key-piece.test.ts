import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { finishSteps } from "../../../../node/base/steps.ts";
import { KeyList } from "../../../../node/commands/keys/key-list.ts";
import {
  encodePieceHead,
  keyPieceCommand,
  NO_INDEX,
  parsePiece,
  pieceQuestion,
  readPiece,
  readPieceQuestion,
  SLOT_PIECE,
} from "../../../../node/commands/keys/key-piece.ts";
import { bytesOf, END, type KeySearch } from "../../../../node/commands/keys/key-search.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import type { DataCommand } from "../../../../node/commands/table/command.ts";
import { lookups } from "../../../../node/datatypes/record.ts";
import { RECORD_STRING } from "../../../../node/engine/format/record-format.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { budget } from "../../../support/random-budget.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

const ALL: KeySearch = { low: "", high: END, isReverse: false, pattern: undefined, type: undefined };
const name = fc.string({ unit: fc.constantFrom("a", "$", "\r", "\n", "\0", "\xff"), minLength: 1 });

function run(tx: MapTransaction, command: DataCommand, argv: Argv): string {
  const reply = new ReplyWriter(testMemory);
  tx.runToEnd(() => command.execute({ argv, reply, tx }));
  return reply.buf.toString("latin1", 0, reply.length);
}

function filled(...lines: string[]): MapTransaction {
  const tx = new MapTransaction({ isIndexed: true });
  for (const words of lines.map((line) => line.split(" ")))
    run(tx, commandNamed(words[0] as string), Argv.of(...words));
  return tx;
}

test("an ordered scan's request and response survive encoding and decoding", async () => {
  const search = fc.record({
    low: fc.oneof(fc.constant(""), name),
    high: fc.oneof(fc.constant(END), name),
    isReverse: fc.boolean(),
    pattern: fc.option(name.map(bytesOf), { nil: undefined }),
    type: fc.option(fc.nat(6), { nil: undefined }),
  });
  const count = fc.integer({ min: 1, max: 9999 });
  const question = fc.record({ search, count, maxSkipped: count, slots: fc.array(fc.nat(16_383)) });
  const keys = fc.array(fc.oneof(name, fc.constantFrom("", "\n".repeat(9000))));
  const piece = fc.record({ keys, next: fc.option(name, { nil: undefined }), skippedCount: fc.nat() });
  await fc.assert(
    fc.property(question, piece, (asked, answered) => {
      expect(readPieceQuestion(pieceQuestion(new Argv(), asked, asked.slots))).toEqual(asked);
      const list = new KeyList(testMemory);
      for (const key of answered.keys) list.push(key);
      const bytes = finishSteps(list.render(encodePieceHead(answered)));
      assert.deepEqual(parsePiece(bytes, asked.search), { ...answered });
    }),
    { numRuns: budget(60) },
  );
});

test("the internal command KEYPIECE answers arbitrary arguments with a batch of keys or a syntax error", async () => {
  const tx = filled("set a 1", "set b 2");
  const word = fc.oneof(name, fc.constantFrom("", "1", "1", "2", "-1", "0", "9".repeat(18), "REVERSE"));
  await fc.assert(
    fc.property(fc.array(word, { minLength: 7, maxLength: 9 }), (words) => {
      assert.match(run(tx, keyPieceCommand, Argv.join(["keypiece", ...words].map(bytesOf))), /^(\*3\r\n|-ERR syntax)/);
    }),
    { numRuns: budget(200) },
  );
});

test("readPiece counts the keys that it skips, and records the expiry time of an expired key that it omits", () => {
  const tx = filled("set a1 v", "set a2 v px 5", "sadd a3 m", "set ab v", "set a4 v", "set b1 v");
  tx.nowMs += 5;
  lookups.expiredMs = 0;
  const search = { ...ALL, pattern: bytesOf("a[0-9]"), type: RECORD_STRING };
  const piece = tx.runToEnd(() => readPiece(tx, { search, count: 5, maxSkipped: 1 }));
  expect(piece).toEqual({ keys: ["a1", "a4"], next: "ab\0", skippedCount: 3 });
  expect(lookups.expiredMs).toBe(tx.nowMs);
  lookups.expiredMs = 0;
});

test("readPiece stops early when long keys reach its byte limit", () => {
  const tx = filled(...["a", "b", "c"].map((letter) => `set ${letter.repeat(SLOT_PIECE.bytes / 2)} v`));
  expect(tx.runToEnd(() => readPiece(tx, { search: ALL, count: 9, maxSkipped: 1 })).keys).toHaveLength(2);
});

test("KEYPIECE returns an error in a slot whose ordered index is incomplete", () => {
  const argv = pieceQuestion(new Argv(), { search: ALL, count: 1, maxSkipped: 1 });
  expect(run(new MapTransaction(), keyPieceCommand, argv)).toBe(`-${NO_INDEX}\r\n`);
});
