/**
 * Tests the RDB parser on truncated, corrupted and random files.
 * It must terminate, never read past the end of the file, and throw only its own errors.
 */

import { expect, test } from "vitest";
import { DamagedFile, FileCursor } from "../../../migrate/rdb/file-cursor.ts";
import { HEADER_BYTES, RecordReader, readDialect } from "../../../migrate/rdb/file-records.ts";
import { surveyFile } from "../../../migrate/rdb/file-survey.ts";
import type { ByteSource } from "../../../migrate/rdb/input-file.ts";
import { readFileStream } from "../../../migrate/rdb/stream-reader.ts";
import { readStringPieces, STRING_PIECE_BYTES } from "../../../migrate/rdb/string-pieces.ts";
import { readValuePieces } from "../../../migrate/rdb/value-pieces.ts";
import { Prng } from "../../../node/base/prng.ts";
import { finishSteps } from "../../../node/base/steps.ts";
import { measureLzf, unpackLzf } from "../../../node/datatypes/dump/lzf.ts";
import { RefusedPayload } from "../../../node/datatypes/dump/rdb-reader.ts";
import {
  aux,
  DRAGONFLY_LOSSES,
  DRAGONFLY_RECORDS,
  dragonflyFile,
  dragonflyHead,
  KEYDB_LOSSES,
  KEYDB_RECORDS,
} from "../../support/backup/fork-records.ts";
import { type Bytes, bytesOf, inMemory, key, length, rdbFile, text, time } from "../../support/backup/rdb-files.ts";
import { EXAMPLES, STREAMS } from "../../support/commands/rdb-examples.ts";
import { budget, seedOr } from "../../support/random-budget.ts";

const SEED = seedOr(1);
const survey = (bytes: Buffer) =>
  surveyFile(inMemory(bytes), { signal: new AbortController().signal, onProgress: () => {} });

const VALUES = EXAMPLES.filter(([name, version]) => name !== "bytes behind the value" && version < 80).map(
  ([, , body]) => body,
);
const RECORDS: readonly Bytes[] = [
  ...[...VALUES, ...STREAMS.map(([, body]) => body)].map((body) => key("k", body)),
  ["fa", text("ctime"), "c001 fe01 fb0100 f4010203 f801 f901 fc", time(1), key("k", "00 00")],
  ["f5", text("#!lua name=a\n")],
  ["f7 81 45e25238df912c03 02 02 05", text("x"), "00"],
  ["f3 01 6b6d6574 02 05 00", key("k", ["07 81 45e25238df912c03 04", time(0), "00"])],
  key("k", ["1c 02 01 05 00 03", text("a"), "01 01", time(1)]),
  ["f2 07 01", text("a"), key("k", "20 07 c001"), key("k", "1e 0b 0b000000 0200 0701 0101 ff")],
  key("k", ["1f 01 01", text("a"), text("b")]),
];
const WHOLE = rdbFile(15, RECORDS);
/** The records of each product, with what precedes them in a file, and the RDB versions that they are fuzzed in. */
const PRODUCTS = [
  { name: "Redis", head: [], records: RECORDS, versions: [15, 8, 15, 17, 80], runs: 6000 },
  { name: "KeyDB", head: [], records: [...KEYDB_RECORDS, ...KEYDB_LOSSES], versions: [9], runs: 1500 },
  {
    name: "Dragonfly",
    head: dragonflyHead(),
    records: [...DRAGONFLY_RECORDS, ...DRAGONFLY_LOSSES],
    versions: [9],
    runs: 1500,
  },
] as const;
const NO_CONTEXT = { templates: new Map(), nowMs: 1000, onLoss: () => {} };

/** Splits the file and decodes each value, as an import does. Returns the number of values that could be decoded. */
async function decodeAll(file: ByteSource): Promise<number> {
  const templates = new Map();
  const reader = new RecordReader(new FileCursor(file, HEADER_BYTES), {
    dialect: readDialect(file),
    templates,
    database: 0,
  });
  let count = 0;
  for (let record = finishSteps(reader.next()); record.kind !== "end"; record = finishSteps(reader.next())) {
    if (record.kind !== "key") continue;
    try {
      if (record.layout.kind !== "stream") Array.from(readValuePieces(file, record, { ...NO_CONTEXT, templates }));
      else {
        const stream = readFileStream(new FileCursor(file, record.valueStart, 64), record.layout.version);
        const walks = stream.groups.flatMap((group) => [group.pendingIds(), group.consumers(), group.claims()]);
        for (const pages of [stream.entries(), ...walks]) for await (const page of pages) Array.from<unknown>(page);
      }
      count++;
    } catch (error) {
      if (!(error instanceof RefusedPayload)) throw error;
    }
  }
  return count;
}

test("the undamaged sample RDB file is read completely", async () => {
  const { damage, databases, hasChecksum } = await survey(WHOLE);
  const keyCount = databases.values().reduce((sum, span) => sum + span.keyCount, 0);
  expect([damage, hasChecksum, keyCount]).toEqual([undefined, true, VALUES.length + STREAMS.length + 6]);
  expect(await decodeAll(inMemory(WHOLE))).toBe(keyCount);
});

test.each(PRODUCTS)("wherever an RDB file of $name is truncated, the error gives that offset", async (product) => {
  const whole = rdbFile(product.versions[0], [product.head, product.records]);
  for (let size = 0; size < whole.length; size++) {
    const damage = await survey(whole.subarray(0, size)).then(
      (found) => found.damage,
      (error: Error) => error.message,
    );
    expect(damage).toMatch(new RegExp(`^(\\(saved by Dragonfly\\) )?is truncated.*: it ends at offset ${size}\\b`));
  }
});

test(`a changed byte in an RDB file is always detected (seed ${SEED})`, async () => {
  const random = new Prng(SEED);
  for (let run = 0; run < budget(300); run++) {
    const changed = Buffer.from(WHOLE);
    const at = HEADER_BYTES + random.nextBelow(WHOLE.length - HEADER_BYTES);
    changed[at] = (changed[at] as number) ^ (1 + random.nextBelow(255));
    const { damage, losses } = await survey(changed);
    // Losses count as detection too. The changed byte may become an EOF marker followed by eight zeros, which mean "no checksum".
    expect(damage ?? [...losses].join(), `offset ${at}`).toMatch(/offset \d+/);
  }
});

test("only padding may follow the checksum: zeros, or the rest of Dragonfly's last block", async () => {
  const countLosses = async (...parts: Bytes[]) => {
    const { damage, losses } = await survey(bytesOf(parts));
    return damage ?? losses.size;
  };
  const zeros = Buffer.alloc(1024 * 1024 + 1);
  for (const rest of ["00", zeros.subarray(0, 40), zeros]) expect(await countLosses(WHOLE, rest)).toBe(0);
  for (const rest of ["01", ["01", zeros], [zeros, "01"]]) expect(await countLosses(WHOLE, rest)).toBe(1);
  const padded = dragonflyFile(dragonflyHead());
  expect(await countLosses(padded)).toBe(0);
  for (const rest of ["01", Buffer.alloc(4096, 1)]) expect(await countLosses(padded, rest)).toBe(1);
  expect(await countLosses(dragonflyFile([aux("redis-ver", "6.2.11"), aux("aof-preamble", "1")]))).toBe(1);
});

test.each(PRODUCTS)(
  `corrupt RDB records of $name cause only the parser's own errors (seed ${SEED})`,
  async (product) => {
    const records: readonly Bytes[] = product.records;
    const random = new Prng(SEED);
    const pick = <Item>(items: readonly Item[]) => items[random.nextBelow(items.length)] as Item;
    const revealing = [
      "00",
      "3f",
      "7f",
      "80ffffffff",
      "81ffffffffffffffff",
      "810000000100000000",
      "c3",
      "c30180ffffffff",
      "fe",
      "ff",
    ];
    const outcomes = new Set<string>();
    for (let run = 0; run < budget(product.runs); run++) {
      let body = bytesOf([pick(records), pick(records)]);
      for (let left = 1 + random.nextBelow(3); left > 0; left--) {
        const at = random.nextBelow(body.length);
        const inserted = pick([pick(revealing), Buffer.of(random.nextBelow(256)), Buffer.of(random.nextBelow(40)), ""]);
        body = bytesOf([body.subarray(0, at), inserted, body.subarray(at + random.nextBelow(2))]);
      }
      const file = rdbFile(pick<number>(product.versions), [product.head, body]);
      await decodeAll(inMemory(file)).then(
        () => outcomes.add("read"),
        (error: unknown) => {
          if (!(error instanceof DamagedFile)) throw new Error(`in ${file.toString("hex")}`, { cause: error });
          outcomes.add("damaged");
        },
      );
    }
    expect([...outcomes].sort()).toEqual(["damaged", "read"]);
  },
);

test("a huge collection in an RDB file is read in small pieces", () => {
  const count = 300_000;
  const file = inMemory(rdbFile(9, key("k", ["01", length(count), Buffer.alloc(8 * count, "\x07element")])));
  let largestRead = 0;
  const watched: ByteSource = {
    sizeBytes: file.sizeBytes,
    read(out, offset) {
      largestRead = Math.max(largestRead, out.length);
      file.read(out, offset);
    },
  };
  const context = { dialect: readDialect(file), templates: new Map(), database: 0 };
  const record = finishSteps(new RecordReader(new FileCursor(watched, HEADER_BYTES), context).next());
  const sizes =
    record.kind === "key" ? Array.from(readValuePieces(watched, record, NO_CONTEXT), (piece) => piece.length) : [];
  expect([sizes.reduce((sum, size) => sum + size, 0), Math.max(...sizes)]).toEqual([count, 2000]);
  expect(largestRead).toBeLessThan(256 * 1024);
});

test(`a long LZF string decompresses to the same bytes in pieces as in one step (seed ${SEED})`, () => {
  const random = new Prng(SEED);
  const tokens: number[] = [];
  for (let size = 0; size < 2.5 * STRING_PIECE_BYTES;) {
    const [run, back] = [random.nextBelow(256), random.nextBelow(Math.min(size, 8192))];
    const isLiteral = size === 0 || random.nextBelow(2) === 0;
    if (isLiteral) tokens.push(run % 32, ...Array.from({ length: (run % 32) + 1 }, () => random.nextBelow(256)));
    else tokens.push(0xe0 | (back >> 8), run, back & 255);
    size += isLiteral ? (run % 32) + 1 : run + 9;
  }
  const packed = Buffer.from(tokens);
  const expected = Buffer.alloc(measureLzf(packed, 0, packed.length));
  unpackLzf(packed, 0, packed.length, expected);
  const piecesOf = (bytes: Buffer, sizeBytes: number) => [
    ...readStringPieces(new FileCursor(inMemory(bytesOf(["c3", length(bytes.length), length(sizeBytes), bytes])), 0)),
  ];
  const pieces = piecesOf(packed, expected.length);
  expect([pieces.length, Buffer.concat(pieces).equals(expected)]).toEqual([3, true]);
  for (const wrong of [-1, 1]) expect(() => piecesOf(packed, expected.length + wrong)).toThrow(RefusedPayload);
  expect(() => piecesOf(packed.subarray(0, -1), expected.length)).toThrow(RefusedPayload);
  expect(() => piecesOf(bytesOf(["e00000", packed]), expected.length + 9)).toThrow(RefusedPayload);
});
