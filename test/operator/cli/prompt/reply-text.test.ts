import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { codeOf } from "../../../../node/base/errors.ts";
import { MAX_REPLY_BYTES, ReplyReader, type ShownReply } from "../../../../operator/cli/prompt/reply-reader.ts";
import { formatRawReply, formatReply } from "../../../../operator/cli/prompt/reply-text.ts";
import { missingCommands } from "../../../kube/tool-cache.ts";
import { canRun } from "../../../support/not-run.ts";
import { budget } from "../../../support/random-budget.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";

const read = (text: string) => new ReplyReader().push(Buffer.from(text, "latin1"));
const shown = (text: string) => formatReply(read(text)[0] as ShownReply);

const { wire } = fc.letrec<{ wire: string }>((tie) => ({
  wire: fc.oneof(
    { maxDepth: 3 },
    fc.uint8Array({ maxLength: 12 }).map((bytes) => `$${bytes.length}\r\n${Buffer.from(bytes).toString("latin1")}\r\n`),
    fc.constantFrom("+O\x1bK\r\n", "-ERR \x07\r\n", ":-1\r\n", "$-1\r\n", "_\r\n", "#t\r\n", "=7\r\ntxt:\x1b[m\r\n"),
    fc.array(tie("wire"), { maxLength: 4 }).map((items) => `*${items.length}\r\n${items.join("")}`),
    fc.tuple(tie("wire"), tie("wire")).map((pair) => `%1\r\n${pair.join("")}`),
    tie("wire").map((item) => `|1\r\n+a\r\n+b\r\n${item}`),
  ),
}));

test("random replies parse the same however their bytes are chunked, and are formatted without control characters", async () => {
  const property = fc.property(fc.array(wire, { maxLength: 4 }), fc.integer({ min: 1, max: 9 }), (replies, size) => {
    const bytes = Buffer.from(replies.join(""), "latin1");
    const reader = new ReplyReader();
    const pieces = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
      bytes.subarray(at * size, (at + 1) * size),
    );
    const found = pieces.flatMap((piece) => reader.push(piece));
    expect(found).toHaveLength(replies.length);
    expect(found).toEqual(read(replies.join("")));
    expect(found.map((reply) => formatReply(reply).replaceAll("\n", "")).join()).not.toMatch(/\p{Cc}/u);
  });
  await fc.assert(property, { numRuns: budget(150) });
});

test("the reply reader refuses non-RESP bytes and oversized or too deeply nested replies with an error code", async () => {
  const faultOf = (text: string) => {
    try {
      return void read(text);
    } catch (error) {
      return codeOf(error) ?? String(error);
    }
  };
  const noise = fc.string({ unit: fc.constantFrom(..."*$%|=!+:_-019x\n", "\r\n"), maxLength: 30 });
  await fc.assert(
    fc.property(noise, (text) => [undefined, "NotRedis", "TooLarge"].includes(faultOf(text))),
    { numRuns: budget(300) },
  );
  expect(faultOf("HTTP/1.1 400\r\n")).toBe("NotRedis");
  expect(faultOf(`$${MAX_REPLY_BYTES + 1}\r\n`)).toBe("TooLarge");
  expect(faultOf("*1\r\n".repeat(1000))).toBe("NotRedis");
});

test("the prompt labels RESP3 maps, sets, doubles and booleans, and prints INFO as plain text", () => {
  expect(shown("%2\r\n+a\r\n,1.5\r\n+b\r\n~1\r\n#f\r\n")).toBe("1# a => (double) 1.5\n2# b => 1~ (false)");
  const [info] = read("$10\r\na:1\r\nb:\x1b\r\n\r\n");
  expect(formatReply(info as ShownReply, [Buffer.from("INFO")])).toBe("a:1\nb:\\x1b");
});

const missing = missingCommands(["redis-server", "redis-cli"]).join(", ");
test.runIf(canRun("replies beside redis-cli", missing && `no ${missing}`))(
  "replies look as redis-cli prints them",
  async () => {
    const server = await RedisServer.start();
    try {
      const scripts = [
        "return {1, {2, {}, {'a', false}}, 3, 4, 5, 6, 7, 8, 9, {'ten', {ok='fine'}}}",
        "return 'q\"\\\\\\n\\r\\t\\a\\b\\0\\200 z'",
        "return {}",
        "return nil",
      ];
      for (const script of scripts) {
        const [bytes] = await server.exchange([["eval", script, "0"]]);
        const [reply] = new ReplyReader().push(bytes as Buffer) as [ShownReply];
        const print = (flag: string) => execFileSync("redis-cli", ["-s", server.socketPath, flag, "eval", script, "0"]);
        expect(`${formatReply(reply)}\n`).toBe(print("--no-raw").toString());
        expect(formatRawReply(reply)).toEqual(print("--raw"));
      }
    } finally {
      await server.stop();
    }
  },
);
