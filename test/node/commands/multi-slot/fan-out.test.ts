import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { joinParts, splitCommand } from "../../../../node/commands/multi-slot/fan-out.ts";
import { joinLeaders } from "../../../../node/commands/multi-slot/leader-join.ts";
import { CommandRegistry, dataCommands } from "../../../../node/commands/registry.ts";
import type { DataCommand } from "../../../../node/commands/table/command.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";

const words = (argv: Argv) => Array.from({ length: argv.count }, (_, i) => argv.text(i));
const written = (write: (reply: ReplyWriter) => void) => {
  const reply = new ReplyWriter(testMemory);
  write(reply);
  return reply.buf.toString("latin1", 0, reply.length);
};
const bytes = (...texts: string[]) => texts.map((text) => Buffer.from(text));

const registry = new CommandRegistry<never>(dataCommands);
const split = (argv: Argv, slots = 4) => splitCommand(registry.resolve(argv) as DataCommand, argv, hashLayout(slots));

describe("splitCommand", () => {
  it("groups the keys and their values by slot, in their original order", () => {
    const parts = split(Argv.of("MSET", "a", 1, "b", 2, "{a}c", 3, "a", 4));
    expect(parts.map(({ slot, argv: part, places }) => [slot, words(part), places])).toEqual([
      [3, ["MSET", "a", "1", "{a}c", "3", "a", "4"], [0, 2, 3]],
      [0, ["MSET", "b", "2"], [1]],
    ]);
  });

  it("appends the arguments after the last key to each slot's command", () => {
    const parts = split(Argv.of("JSON.MGET", "a", "b", "a", "$.x"));
    expect(parts.map((part) => words(part.argv).join(" "))).toEqual(["JSON.MGET a a $.x", "JSON.MGET b $.x"]);
  });
});

describe("joinParts", () => {
  it("returns the values in the order of the requested keys, whatever their slots", async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ minLength: 1 }), { minLength: 1, maxLength: 20 }), (keys) => {
        const argv = Argv.of("MGET", ...keys);
        const parts = split(argv, 16);
        // Each fake slot replies with each key's name as its value.
        const answered = parts.map(({ argv: part, places }) => {
          const reply = new ReplyWriter(testMemory);
          reply.array(part.count - 1);
          for (let i = 1; i < part.count; i++) reply.bulk(part.view(i));
          return { places, reply: Buffer.from(reply.buf.subarray(0, reply.length)) };
        });
        const expected = written((reply) => {
          reply.array(keys.length);
          for (const key of keys) reply.bulkText(key);
        });
        expect(written((reply) => joinParts("array", answered, reply))).toBe(expected);
      }),
    );
  });

  it("adds up integer replies, merges OK replies, and returns the first error", () => {
    const parts = (...texts: string[]) => bytes(...texts).map((reply) => ({ places: [], reply }));
    expect(written((reply) => joinParts("sum", parts(":2\r\n", ":3\r\n"), reply))).toBe(":5\r\n");
    expect(written((reply) => joinParts("ok", parts("+OK\r\n", "+OK\r\n"), reply))).toBe("+OK\r\n");
    expect(written((reply) => joinParts("sum", parts(":2\r\n", "-ERR a\r\n", "-ERR b\r\n"), reply))).toBe("-ERR a\r\n");
  });
});

describe("joinLeaders", () => {
  const join = (how: "arrays" | "sum" | "ok" | "anyValue", pick: number, ...replies: string[]) =>
    written((reply) => joinLeaders({ join: how, pick }, bytes(...replies), reply));

  it("concatenates arrays, adds up integers, merges OK replies, and passes on an error", () => {
    expect(join("arrays", 0, "*1\r\n+a\r\n", "*0\r\n", "*2\r\n+b\r\n+c\r\n")).toBe("*3\r\n+a\r\n+b\r\n+c\r\n");
    expect(join("sum", 0, ":1\r\n", ":0\r\n")).toBe(":1\r\n");
    expect(join("ok", 0, "+OK\r\n")).toBe("+OK\r\n");
    expect(join("sum", 0)).toBe(":0\r\n");
    expect(join("arrays", 0, "*1\r\n+a\r\n", "-CLUSTERDOWN x\r\n")).toBe("-CLUSTERDOWN x\r\n");
  });

  it("with anyValue picks one of the non-nil replies, or nil if there is none", () => {
    expect(join("anyValue", 0.99, "$-1\r\n", "$1\r\na\r\n", "_\r\n", "$0\r\n\r\n")).toBe("$0\r\n\r\n");
    expect(join("anyValue", 0, "$-1\r\n", "$1\r\na\r\n", "$1\r\nb\r\n")).toBe("$1\r\na\r\n");
    expect(join("anyValue", 0.5, "$-1\r\n", "_\r\n")).toBe("$-1\r\n");
  });
});
