import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { RdbWriter } from "../../../node/base/bytes/rdb-payload.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { createLibrary, decodeLibrary, encodeLibrary } from "../../../node/scripts/catalog.ts";
import { readFunctionDump } from "../../../node/scripts/function-list.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LiveNode } from "../../support/nodes/live-node.ts";
import { budget } from "../../support/random-budget.ts";
import { hasRedis, startBesideRedis } from "../../support/redis/side-by-side.ts";

const library = (name: string, body: string) => `#!lua name=${name}\n${body}`;
const simple = (name: string, of = name) =>
  library(name, `redis.register_function('${of}', function() return '${name}' end)`);
const COUNTER = library(
  "counter",
  `local count = 0
  redis.register_function{function_name = 'Next', description = 'counts \\255', flags = {'allow-oom', 'NO-WRITES'},
    callback = function(keys, args) count = count + 1 return {count, keys, args, redis.pcall('del', 'k')} end}`,
);

describe.runIf(hasRedis)("compared with redis-server", () => {
  const ask = startBesideRedis();
  async function compare(...commands: readonly (readonly string[])[]): Promise<void> {
    for (const command of commands) {
      const { ours, theirs } = await ask(...command);
      expect(ours, command.join(" ")).toEqual(theirs);
    }
  }

  it("loading, calling and listing function libraries give the same replies and errors", async () => {
    const wrong = [
      ...[
        "return 1",
        "#!lua name=a",
        "#!lua\n",
        "#!lua name=a name=b\n",
        "#!lua x\n",
        "#!js name=a\n",
        "#!lua name=a-b\n",
      ],
      ...["+", "", "error('no')", "redis.call('ping')", "local x = KEYS", "redis.register_function{1}"].map((body) =>
        library("a", body),
      ),
      ...[COUNTER, simple("other", "NEXT")],
    ];
    await compare(
      ["function", "load", COUNTER],
      ...wrong.map((code) => ["function", "load", code]),
      ["function", "load", "now", COUNTER],
      ...[
        "fcall next 1 k a",
        "fcall_ro NEXT 0",
        "flushall",
        "fcall next 0",
        "fcall nosuch x",
        "fcall next x",
        "fcall next 1",
      ].map((line) => line.split(" ")),
      ["function", "load", "replace", COUNTER],
      ...[
        "fcall next 0",
        "function list withcode",
        "function list libraryname C*r",
        "function list libraryname x",
        "function stats",
        "dbsize",
      ].map((line) => line.split(" ")),
      ["function", "load", library("w", "redis.register_function('w', function() return KEYS end)")],
      ...[
        "fcall w 0",
        "fcall_ro w 0",
        "function delete W",
        "function delete w",
        "fcall w 0",
        "function kill",
        "function flush x",
        "function flush",
        "function list",
      ].map((line) => line.split(" ")),
    );
  });

  it("each server restores the other's FUNCTION DUMP, with every restore policy", async () => {
    await compare(["function", "flush"], ["function", "load", simple("a")], ["function", "load", simple("b")]);
    const { ours, theirs } = await ask("function", "dump");
    const dumps = [ours, theirs] as string[];
    for (const payload of dumps) {
      const restore = (...policy: string[]) => ["function", "restore", payload, ...policy];
      await compare(["function", "flush"], ["function", "load", simple("c", "b")], restore("replace"), [
        "fcall",
        "b",
        "0",
      ]);
      await compare(restore("flush"), ["function", "delete", "a"], restore(), restore("x"), restore("replace"), [
        "function",
        "stats",
      ]);
      await compare(["function", "restore", payload.slice(1)], ["fcall", "a", "0"]);
    }
  });
});

it("function libraries survive a binlog replay, and are reloaded from storage after the node drops its caches", async () => {
  const node = await LiveNode.start({ slots: 4 });
  const client = await RespClient.connect(node.port);
  const ask = async (...command: string[]) => String((await client.exchange([command]))[0]);
  await client.exchange([simple("a"), simple("b"), COUNTER].map((code) => ["function", "load", code]));
  await client.exchange([["function", "delete", "b"], ["flushall"]]);
  const { live, replayed } = await node.digests();
  expect(replayed).toEqual(live);
  const { functions, runner } = node.calls.scripting;
  for (const part of [functions.store, runner.sandboxes]) part.keepTables(() => false);
  expect([await ask("fcall", "a", "0"), await ask("fcall", "b", "0")]).toEqual([
    "$1\r\na\r\n",
    "-ERR Function not found\r\n",
  ]);
  expect(await ask("keys", "*")).toBe("*0\r\n");
  client.close();
  await node.stop();
  expect(node.complaints).toEqual([]);
});

describe("the stored bytes of a function library", () => {
  const example = createLibrary("n", "c", [{ name: "f", description: undefined, flags: ["no-writes"] }]);
  const anyBytes = fc.array(fc.oneof(fc.nat(3), fc.constantFrom(0xc3, 245), fc.nat(255)), { maxLength: 16 });

  it("match the example in the format documentation", () => {
    expect(encodeLibrary(example).toString("hex")).toBe("0101630101660100");
    expect(decodeLibrary("n", encodeLibrary(example))).toEqual(example);
  });

  it("cause an error reply, not a crash, if they are damaged", async () => {
    const check = (bytes: number[]) => {
      try {
        expect(decodeLibrary("n", Buffer.from([1, ...bytes])).code.length).toBeLessThan(bytes.length);
      } catch (thrown) {
        expect(codeOf(thrown)).toBe("CommandRefused");
      }
      const writer = new RdbWriter(245);
      for (const byte of bytes) writer.bytes.u8(byte);
      const codes = readFunctionDump(writer.finish(10));
      expect(typeof codes === "string" ? codes.startsWith("ERR ") : codes.length > 0).toBe(true);
    };
    await fc.assert(fc.property(anyBytes, check), { numRuns: budget(500) });
  });
});
