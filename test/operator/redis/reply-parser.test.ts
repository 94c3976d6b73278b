import * as fc from "fast-check";
import { expect, test } from "vitest";
import { codeOf } from "../../../node/base/errors.ts";
import { ErrorReply, PLAIN_REPLIES, type Reply, ReplyParser } from "../../../operator/redis/reply-parser.ts";

function encode(reply: Reply): string {
  if (reply === null) return "$-1\r\n";
  if (reply instanceof ErrorReply) return `-${reply.text}\r\n`;
  if (Buffer.isBuffer(reply)) return `$${reply.length}\r\n${reply.toString("latin1")}\r\n`;
  if (typeof reply === "object") return `*${reply.length}\r\n${reply.map(encode).join("")}`;
  return `${typeof reply === "number" ? ":" : "+"}${reply}\r\n`;
}

function parse(text: string, chunkBytes: number, maxBytes = Number.POSITIVE_INFINITY): (Reply | undefined)[] {
  const replies: (Reply | undefined)[] = [];
  const parser = new ReplyParser(PLAIN_REPLIES, { maxBytes: () => maxBytes, take: (reply) => replies.push(reply) });
  for (let at = 0; at < text.length; at += chunkBytes)
    parser.push(Buffer.from(text.slice(at, at + chunkBytes), "latin1"));
  return replies;
}

const { reply } = fc.letrec<{ reply: Reply }>((tie) => ({
  reply: fc.oneof(
    { maxDepth: 3 },
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.constantFrom<Reply>(null, "OK", "", new ErrorReply("ERR no"), Buffer.from("\r\n")),
    fc.integer(),
    fc.array(tie("reply")),
  ),
}));

test("replies round-trip through the parser at any chunk size", async () => {
  await fc.assert(
    fc.property(fc.array(reply), fc.integer({ min: 1, max: 40 }), (replies, chunkBytes) => {
      expect(parse(replies.map(encode).join(""), chunkBytes)).toEqual(replies);
    }),
  );
});

test("the parser drops a reply that exceeds the size limit, and still parses the next reply", () => {
  const replies = [Buffer.alloc(2000), 1, [[Buffer.alloc(600)], Buffer.alloc(600), 2], new Array(100).fill(null), [3]];
  expect(parse(replies.map(encode).join(""), 7, 1000)).toEqual([undefined, 1, undefined, undefined, [3]]);
});

test("input that is not RESP is refused with NotRedis", async () => {
  for (const text of ["HTTP/1.1", "$x\r\n", "*1\r\n".repeat(100), "+".repeat(70_000)]) {
    expect(() => parse(text, 1000)).toThrow("not in the Redis protocol");
  }
  const unit = fc.constantFrom("*", "$", ":", "-", "1", "2", "99999999999", "\r\n", "\n", "x");
  await fc.assert(
    fc.property(fc.string({ unit, maxLength: 30 }), (text) => {
      try {
        parse(text, 3, 1000);
      } catch (error) {
        expect(codeOf(error)).toBe("NotRedis");
      }
    }),
  );
});
