/**
 * Compares our command decoder, reply writer and reply parser with `redis-parser`, an independent RESP2 decoder.
 * Our decoders get the bytes in random pieces. `redis-parser` gets them whole, so the expected result cannot depend on the split.
 * The generated sizes lie on both sides of each threshold at which our code takes a different path.
 */

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { test } from "vitest";
import { Decoder } from "../../node/resp/decoder.ts";
import { ReplyWriter } from "../../node/resp/reply.ts";
import { replyEnd } from "../../node/resp/reply-scan.ts";
import { PLAIN_REPLIES, type ReplyFormat, ReplyParser } from "../../operator/redis/reply-parser.ts";
import { testMemory } from "../support/limits/test-memory.ts";
import { budget } from "../support/random-budget.ts";

/** A decoded value. `redis-parser` does not distinguish simple from bulk strings, or the two kinds of null. */
type Value = Buffer | bigint | null | { readonly error: string } | readonly Value[];

/** A value, its RESP2 bytes as latin1 text, and one way to write it with a ReplyWriter. */
interface Sample {
  readonly value: Value;
  readonly resp: string;
  readonly write: (writer: ReplyWriter) => void;
}

const RedisParser: new (options: object) => { execute(bytes: Buffer): void } = createRequire(import.meta.url)(
  "redis-parser",
);

function decodeWithReference(bytes: Buffer): Value[] {
  const values: Value[] = [];
  const take = (reply: unknown) => values.push(toValue(reply));
  const callbacks = { returnReply: take, returnError: take, returnFatalError: assert.ifError };
  new RedisParser({ ...callbacks, returnBuffers: true, stringNumbers: true }).execute(bytes);
  return values;
}

function toValue(reply: unknown): Value {
  if (Array.isArray(reply)) return reply.map(toValue);
  if (reply instanceof Error) return { error: reply.message };
  return typeof reply === "string" ? BigInt(reply) : (reply as Buffer | null);
}

const toBytes = (text: string): Buffer => Buffer.from(text, "latin1");
const joinResp = (samples: readonly Sample[]): string => samples.map(({ resp }) => resp).join("");

function bulkOf(value: Buffer, write: Sample["write"] = (writer) => writer.bulk(value)): Sample {
  return { value, resp: `$${value.length}\r\n${value.toString("latin1")}\r\n`, write };
}

function integerOf(value: bigint, write: Sample["write"]): Sample {
  return { value, resp: `:${value}\r\n`, write };
}

const ARRAY_METHODS = ["array", "set", "push", "map", "putBefore"] as const;

function arrayOf(items: readonly Sample[], method: (typeof ARRAY_METHODS)[number] = "array"): Sample {
  const write = (writer: ReplyWriter) => {
    const start = writer.mark();
    const isHeaderLast = method === "putBefore" || (method === "map" && items.length % 2 === 1);
    if (!isHeaderLast) writer[method](method === "map" ? items.length / 2 : items.length);
    for (const item of items) item.write(writer);
    if (!isHeaderLast) return;
    const header = writer.mark();
    writer.array(items.length);
    writer.putBefore(start, header);
  };
  return { value: items.map(({ value }) => value), resp: `*${items.length}\r\n${joinResp(items)}`, write };
}

function mostly<T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> {
  return fc.oneof({ arbitrary: usual, weight: 15 }, { arbitrary: rare, weight: 1 });
}

const shortBytes = fc.oneof(
  fc.uint8Array({ maxLength: 40, size: "max" }).map((bytes) => Buffer.from(bytes)),
  fc.string({ unit: fc.constantFrom("\r", "\n", "\r\n", "\0", "$-1", "*1", "$0", ":7") }).map(toBytes),
);
/** The pattern's length is prime, so a copy from a wrong offset changes the value. */
const PATTERN = Buffer.from(Array.from({ length: 251 }, (_, index) => index));
const longBytes = fc
  .tuple(fc.constantFrom(100, 1000, 10_000, 64 * 1024, 256 * 1024, 600_000), fc.integer({ min: -16, max: 16 }))
  .map(([size, offset]) => Buffer.alloc(size + offset, PATTERN));
const anyBytes = mostly<Buffer>(shortBytes, longBytes);

const latin1Character = fc.nat(255).map((code) => String.fromCharCode(code));
const texts = fc.oneof(
  ...(["binary-ascii", latin1Character, "binary"] as const).map((unit) =>
    fc.string({ unit, maxLength: 40, size: "max" }),
  ),
);

const INTEGER_EDGES = [
  2n ** 31n,
  2n ** 32n,
  2n ** 53n,
  2n ** 63n,
  ...Array.from({ length: 19 }, (_, i) => 10n ** BigInt(i)),
]
  .flatMap((edge) => [edge - 1n, edge, edge + 1n])
  .flatMap((value) => [value, -value].map((signed) => BigInt.asIntN(64, signed)));
const integers = fc.oneof(
  fc.constantFrom(...INTEGER_EDGES),
  fc.tuple(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), fc.bigInt(0n, 63n)).map(([value, shift]) => value >> shift),
);

const scalars: fc.Arbitrary<Sample> = fc.oneof(
  fc.constantFrom<Sample>(
    { value: null, resp: "$-1\r\n", write: (writer) => writer.nil() },
    { value: null, resp: "*-1\r\n", write: (writer) => writer.nilArray() },
    { value: toBytes("OK"), resp: "+OK\r\n", write: (writer) => writer.ok() },
    integerOf(0n, (writer) => writer.boolean(false)),
    integerOf(1n, (writer) => writer.boolean(true)),
    bulkOf(toBytes("-1.5"), (writer) => writer.double(-1.5)),
    bulkOf(toBytes("0.10000000000000001"), (writer) => writer.double(0.1)),
    bulkOf(Buffer.from("é\n"), (writer) => writer.verbatim("txt", "é\n")),
  ),
  integers.map((value) => integerOf(value, (writer) => writer.integer(value))),
  integers
    .filter((value) => Number.isSafeInteger(Number(value)))
    .map((value) => integerOf(value, (writer) => writer.integer(Number(value)))),
  texts.map((text) => bulkOf(Buffer.from(text), (writer) => writer.bulkText(text))),
  texts.map((text): Sample => {
    const value = Buffer.from(text.replaceAll(/[\r\n]/g, ""));
    return { value, resp: `+${value.toString("latin1")}\r\n`, write: (writer) => writer.simple(value.toString()) };
  }),
  texts.map((text): Sample => {
    const line = Buffer.from(text.replaceAll(/[\r\n]/g, " "), /[\u0100-\uffff]/.test(text) ? "utf8" : "latin1");
    return {
      value: { error: line.toString() },
      resp: `-${line.toString("latin1")}\r\n`,
      write: (writer) => writer.error(text),
    };
  }),
  anyBytes.map((bytes) =>
    bulkOf(bytes, (writer) =>
      writer.bulk(Buffer.concat([PATTERN, bytes, PATTERN]), PATTERN.length, PATTERN.length + bytes.length),
    ),
  ),
  anyBytes.map((bytes) =>
    bulkOf(bytes, (writer) => {
      writer.bulkBegin(bytes.length);
      writer.raw(bytes, 0, bytes.length >> 1);
      writer.raw(bytes, bytes.length >> 1);
      writer.bulkEnd();
    }),
  ),
);

function nested(depth: number): fc.Arbitrary<Sample> {
  if (depth === 0) return scalars;
  const arrays = fc.tuple(fc.array(nested(depth - 1), { maxLength: 4 }), fc.constantFrom(...ARRAY_METHODS));
  return fc.oneof(
    scalars,
    arrays.map(([items, method]) => arrayOf(items, method)),
  );
}

const longArrays = fc
  .tuple(fc.constantFrom(100, 1024, 1025, 3000), fc.nat(120))
  .map(([length, size]) => arrayOf(Array.from({ length }, (_, index) => bulkOf(toBytes(`${index}`.padEnd(size))))));
const replies = fc.array(mostly(nested(4), longArrays), { minLength: 1, maxLength: 6 });
const commands = fc.array(
  mostly(
    fc.array(anyBytes, { maxLength: 6 }).map((parts) => arrayOf(parts.map((part) => bulkOf(part))).resp),
    fc.oneof(
      longArrays.map(({ resp }) => resp),
      fc.constant("*-1\r\n"),
    ),
  ),
  { minLength: 1, maxLength: 6 },
);

const pieceSizes = fc.array(fc.oneof(...[3, 50, 100_000].map((max) => fc.integer({ min: 1, max }))), {
  minLength: 1,
  maxLength: 4,
});

/** Cuts `bytes` into copies whose sizes cycle through `sizes`. Every 500th piece is long, which bounds the number of pieces. */
function cut(bytes: Buffer, sizes: readonly number[]): Buffer[] {
  const pieces: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const size = pieces.length % 500 === 499 ? 60_000 : (sizes[pieces.length % sizes.length] as number);
    pieces.push(Buffer.from(bytes.subarray(at, at + size)));
    at += size;
  }
  return pieces;
}

/** Unlike `assert.deepEqual`, this builds no diff, which would take minutes for large values. fast-check prints the input. */
function assertSame(actual: unknown, expected: unknown, subject: string): void {
  assert(isDeepStrictEqual(actual, expected), `${subject} differ`);
}

/** Shrinking is off, because it is too slow with large values. The seed replays a failure. */
const RUNS = { numRuns: budget(200), endOnFailure: true };

test("the command decoder finds the same commands as redis-parser, however the input is cut and buffered", async () => {
  const actions = fc.array(fc.constantFrom("decode", "reserve", "detach", "feed", "enqueue"), {
    minLength: 1,
    maxLength: 4,
  });
  const property = fc.property(commands, pieceSizes, actions, (sent, sizes, plan) => {
    const bytes = toBytes(sent.join(""));
    const decoder = new Decoder();
    // The decoded arguments are buffer views that are compared only at the end, so the test
    // also catches overwritten earlier commands.
    const decoded: Buffer[][] = [];
    const drain = () => {
      for (let got = decoder.next(); got !== "more"; got = decoder.next()) {
        assert.equal(got, "command", decoder.error);
        decoded.push(Array.from({ length: decoder.argv.count }, (_, index) => decoder.argv.view(index)));
      }
    };
    for (const [index, piece] of cut(bytes, sizes).entries()) {
      const action = plan[index % plan.length];
      decoder[action === "enqueue" ? "enqueue" : "feed"](piece);
      if (action !== "feed" && action !== "enqueue") drain();
      if (action === "reserve" || action === "detach") decoder[action]();
    }
    drain();
    // An empty or null array is not a command.
    const expected = decodeWithReference(bytes).filter((value) => Array.isArray(value) && value.length > 0);
    assertSame(decoded, expected, "the commands");
    assert.equal(decoder.bufferedBytes, 0);
  });
  await fc.assert(property, RUNS);
});

test("redis-parser reads the values that the reply writer was given, wherever the writer's buffer grows", async () => {
  const property = fc.property(replies, fc.nat(200), (samples, freeBytes) => {
    const writer = new ReplyWriter(testMemory);
    writer.raw(Buffer.alloc(writer.buf.length - freeBytes));
    const start = writer.begin();
    for (const sample of samples) sample.write(writer);
    const bytes = writer.buf.subarray(start, writer.length);
    assertSame(
      decodeWithReference(bytes),
      samples.map(({ value }) => value),
      "the values",
    );
    // redis-parser skips line ends without checking them, so compare the bytes too.
    assertSame(bytes, toBytes(joinResp(samples)), "the bytes");
  });
  const hugeReply = arrayOf([5, 6].map((mebibytes) => bulkOf(Buffer.alloc(mebibytes * 2 ** 20, PATTERN))));
  await fc.assert(property, { ...RUNS, examples: [[[hugeReply], 0]] });
});

const EXACT_REPLIES: ReplyFormat<Value> = {
  ...PLAIN_REPLIES,
  nil: null,
  line: (type, text) => (type === "+" ? toBytes(text) : { error: toBytes(text).toString() }),
  integer: BigInt,
  bulk: (_type, bytes) => bytes,
  aggregate: (_type, items) => items,
};

test("the reply parser finds the same replies as redis-parser, however the input is cut", async () => {
  const property = fc.property(replies, pieceSizes, (samples, sizes) => {
    const bytes = toBytes(joinResp(samples));
    const expected = decodeWithReference(bytes);
    for (const pieces of [[bytes], cut(bytes, sizes)]) {
      const parsed: unknown[] = [];
      const parser = new ReplyParser(EXACT_REPLIES, {
        maxBytes: () => Number.POSITIVE_INFINITY,
        take: (reply) => parsed.push(reply),
      });
      for (const piece of pieces) parser.push(piece);
      assertSame(parsed, expected, "the replies");
    }
  });
  await fc.assert(property, RUNS);
});

test("replyEnd splits a pipeline into the replies that redis-parser finds", async () => {
  const property = fc.property(replies, (samples) => {
    const bytes = toBytes(joinResp(samples));
    let start = 0;
    for (const expected of decodeWithReference(bytes)) {
      const end = replyEnd(bytes, start);
      assertSame(decodeWithReference(bytes.subarray(start, end)), [expected], "the replies");
      start = end;
    }
    assert.equal(start, bytes.length);
  });
  await fc.assert(property, RUNS);
});
