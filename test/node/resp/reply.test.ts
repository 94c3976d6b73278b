import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { formatDouble, type Protocol, ReplyWriter } from "../../../node/resp/reply.ts";
import { testMemory } from "../../support/limits/test-memory.ts";

function written(protocol: Protocol, write: (reply: ReplyWriter) => void): string {
  const reply = new ReplyWriter(testMemory);
  reply.protocol = protocol;
  write(reply);
  return reply.buf.toString("latin1", 0, reply.length);
}

type Case = [what: string, write: (reply: ReplyWriter) => void, resp2: string, resp3: string];

const CASES: Case[] = [
  ["simple string", (r) => r.simple("PONG"), "+PONG\r\n", "+PONG\r\n"],
  ["ok", (r) => r.ok(), "+OK\r\n", "+OK\r\n"],
  ["error", (r) => r.error("ERR a\r\nb"), "-ERR a  b\r\n", "-ERR a  b\r\n"],
  ["error with raw bytes", (r) => r.error("ERR \xc3\xa9\xff"), "-ERR \xc3\xa9\xff\r\n", "-ERR \xc3\xa9\xff\r\n"],
  ["error with characters beyond Latin-1", (r) => r.error("ERR \u0142"), "-ERR \xc5\x82\r\n", "-ERR \xc5\x82\r\n"],
  ["integer", (r) => r.integer(-42), ":-42\r\n", ":-42\r\n"],
  ["integer 10", (r) => r.integer(10), ":10\r\n", ":10\r\n"],
  ["integer of ten digits", (r) => r.integer(9_876_543_210), ":9876543210\r\n", ":9876543210\r\n"],
  ["bigint", (r) => r.integer(9223372036854775807n), ":9223372036854775807\r\n", ":9223372036854775807\r\n"],
  ["bulk", (r) => r.bulk(Buffer.from("xaby"), 1, 3), "$2\r\nab\r\n", "$2\r\nab\r\n"],
  ["bulkText", (r) => r.bulkText("é"), "$2\r\n\xc3\xa9\r\n", "$2\r\n\xc3\xa9\r\n"],
  ["nil", (r) => r.nil(), "$-1\r\n", "_\r\n"],
  ["nilArray", (r) => r.nilArray(), "*-1\r\n", "_\r\n"],
  ["array", (r) => r.array(3), "*3\r\n", "*3\r\n"],
  ["map", (r) => r.map(3), "*6\r\n", "%3\r\n"],
  ["set", (r) => r.set(2), "*2\r\n", "~2\r\n"],
  ["push", (r) => r.push(2), "*2\r\n", ">2\r\n"],
  ["double", (r) => r.double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"],
  ["boolean", (r) => r.boolean(true), ":1\r\n", "#t\r\n"],
  ["verbatim", (r) => r.verbatim("txt", "hi"), "$2\r\nhi\r\n", "=6\r\ntxt:hi\r\n"],
];

describe.each(CASES)("%s", (_what, write, resp2, resp3) => {
  it("is encoded correctly in RESP2 and RESP3", () => {
    expect(written(2, write)).toBe(resp2);
    expect(written(3, write)).toBe(resp3);
  });
});

it("the reply buffer grows as needed and keeps its contents", () => {
  const reply = new ReplyWriter(testMemory);
  const big = Buffer.alloc(300_000, 120);
  reply.ok();
  reply.bulk(big);
  reply.bulkText("y".repeat(200_000));
  const text = reply.buf.toString("latin1", 0, reply.length);
  expect(text).toBe(`+OK\r\n$300000\r\n${"x".repeat(300_000)}\r\n$200000\r\n${"y".repeat(200_000)}\r\n`);
});

it("short replies are written intact at the boundary where the reply buffer must grow", async () => {
  const bytes = Buffer.alloc(70_000, 97);
  await fc.assert(
    fc.property(fc.integer({ min: 65_500, max: 65_540 }), (size) => {
      const reply = new ReplyWriter(testMemory);
      reply.raw(bytes, 0, size);
      reply.ok();
      reply.nil();
      reply.integer(12);
      expect(reply.buf.toString("latin1", size, reply.length)).toBe("+OK\r\n$-1\r\n:12\r\n");
    }),
  );
});

it("rewind discards everything that was written after the mark", () => {
  expect(
    written(2, (reply) => {
      reply.ok();
      const mark = reply.mark();
      reply.bulkText("gone");
      reply.rewind(mark);
      reply.integer(1);
    }),
  ).toBe("+OK\r\n:1\r\n");
});

it("clear() releases the buffer of a very large reply", () => {
  const reply = new ReplyWriter(testMemory);
  reply.bulk(Buffer.alloc(8 * 1024 * 1024));
  reply.clear();
  expect(reply.length).toBe(0);
  expect(reply.buf.length).toBeLessThan(1024 * 1024);
});

it("putBefore moves the bytes that were written last to an earlier mark", () => {
  const text = written(2, (reply) => {
    reply.ok();
    const mark = reply.mark();
    reply.integer(7);
    reply.integer(8);
    const from = reply.mark();
    reply.array(2);
    reply.putBefore(mark, from);
    reply.integer(9);
  });
  expect(text).toBe("+OK\r\n*2\r\n:7\r\n:8\r\n:9\r\n");
});

it.each([
  [3, "3"],
  [0.1, "0.10000000000000001"],
  [3.14, "3.1400000000000001"],
  [-1.5, "-1.5"],
  [0.0001, "0.0001"],
  [0.00001, "1.0000000000000001e-05"],
  [1e16, "10000000000000000"],
  [2 ** 56, "72057594037927936"],
  [1e17, "1e+17"],
  [1234567890123456 * 100, "1.234567890123456e+17"],
  [1.7976931348623157e308, "1.7976931348623157e+308"],
  [5e-324, "4.9406564584124654e-324"],
  [151894085233161 + 0.625, "151894085233161.62"],
  [151894085233161 + 0.875, "151894085233161.88"],
  [-0, "-0"],
  [Number.POSITIVE_INFINITY, "inf"],
  [Number.NEGATIVE_INFINITY, "-inf"],
  [Number.NaN, "nan"],
  [1e21, "1e+21"],
])("the double %d is formatted as %s, as in Redis 7.0", (value, text) => {
  expect(formatDouble(value)).toBe(text);
});

it("a bulk string can be written in parts, and a large one marks the buffer as disposable", () => {
  const reply = new ReplyWriter(testMemory);
  reply.bulkBegin(4);
  reply.raw(Buffer.from("ab"));
  reply.raw(Buffer.from("cd"));
  reply.bulkEnd();
  expect(reply.buf.toString("latin1", 0, reply.length)).toBe("$4\r\nabcd\r\n");
  expect(reply.isBufferDisposable).toBe(false);
  reply.bulkBegin(5 * 1024 * 1024);
  const { buf } = reply;
  expect(reply.isBufferDisposable).toBe(true);
  reply.clear();
  expect(reply.buf).not.toBe(buf);
});

describe("the limits on a reply's memory", () => {
  const before = { ...testMemory };
  beforeEach(() => {
    testMemory.maxReplyBytes = 100_000;
  });
  afterEach(() => {
    Object.assign(testMemory, before);
  });

  it("abort an oversized reply early, and leave earlier replies intact", () => {
    const reply = new ReplyWriter(testMemory);
    reply.bulk(Buffer.alloc(90_000, "a"));
    const mark = reply.begin();
    const element = Buffer.alloc(1000, "b");
    let count = 0;
    expect(() => {
      for (; count < 10_000; count++) reply.bulk(element);
    }).toThrow("ERR the reply is too large for this node's memory (at most 100000 bytes)");
    expect(count).toBeLessThan(300);
    reply.rewind(mark);
    reply.ok();
    expect(reply.buf.toString("latin1", 0, reply.length)).toBe(`$90000\r\n${"a".repeat(90_000)}\r\n+OK\r\n`);
    expect(reply.buf.length).toBeLessThan(200_000);
  });

  it("do not apply to a finished reply that is only passed on", () => {
    const reply = new ReplyWriter(testMemory);
    reply.begin();
    reply.end();
    reply.raw(Buffer.alloc(1_000_000));
    reply.clear();
    reply.raw(Buffer.alloc(1_000_000));
    expect(reply.length).toBe(1_000_000);
  });

  it("abort only large replies with OOM when the node has no free memory", () => {
    testMemory.maxReplyBytes = 2 ** 30;
    testMemory.tryMakeRoom = () => false;
    const reply = new ReplyWriter(testMemory);
    reply.begin();
    reply.bulk(Buffer.alloc(3_000_000));
    reply.begin();
    reply.bulk(Buffer.alloc(3_000_000));
    reply.begin();
    expect(() => reply.bulk(Buffer.alloc(30_000_000))).toThrow(/^OOM the reply needs \d+ more bytes/);
  });

  it("do not apply during a binlog replay", () => {
    const reply = new ReplyWriter(testMemory, { isLimited: false });
    reply.bulk(Buffer.alloc(1_000_000));
    expect(reply.length).toBeGreaterThan(1_000_000);
  });
});
