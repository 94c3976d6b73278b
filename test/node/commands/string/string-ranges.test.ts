import { beforeEach, expect, test } from "vitest";
import { stringCommands } from "../../../../node/commands/string/strings.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const TOO_LONG = { error: "ERR string exceeds maximum allowed size (proto-max-bulk-len)" };
let run: CommandRunner;

beforeEach(() => {
  run = new CommandRunner(stringCommands);
});

test("APPEND keeps a string's contents as it grows past the inline size limit", () => {
  let expected = "";
  for (const size of [0, 1, 100, 16_000, 1, 500, 20_000]) {
    expected += "a".repeat(size);
    expect(run.call("APPEND", "k", "a".repeat(size))).toBe(expected.length);
    expect(run.call("GET", "k")).toBe(expected);
  }
});

test.each([
  [0, 3, "This"],
  [-3, -1, "ing"],
  [0, -1, "This is a string"],
  [10, 100, "string"],
  [5, 2, ""],
  [-1, -5, ""],
  [0, -100, "T"],
  [100, 200, ""],
  ["-9223372036854775808", "9223372036854775807", "This is a string"],
])("GETRANGE and SUBSTR return the substring from %s to %s", (first, last, expected) => {
  run.call("SET", "k", "This is a string");
  expect(run.call("GETRANGE", "k", first, last)).toBe(expected);
  expect(run.call("SUBSTR", "k", first, last)).toBe(expected);
});

test("GETRANGE of a long string reads only the pages of the range", () => {
  run.call("SET", "k", Array.from({ length: 10_000 }, (_, i) => String(i).padStart(5, "0")).join(""));
  expect(run.call("GETRANGE", "k", 25_000, 25_009)).toBe("0500005001");
  expect(run.tx.readCount).toBeLessThan(5);
  expect(run.call("GETRANGE", "none", 0, -1)).toBe("");
  expect(run.call("GETRANGE", "k", "x", 1)).toEqual({ error: "ERR value is not an integer or out of range" });
});

test("SETRANGE far beyond a string's end writes only a few pages", () => {
  const offset = 512 * 1024 * 1024 - 2;
  run.call("SET", "k", "ab");
  expect(run.call("SETRANGE", "k", offset, "x")).toBe(offset + 1);
  expect(run.tx.pages.size).toBeLessThan(5);
  expect(run.call("GETRANGE", "k", offset - 2, -1)).toBe("\0\0x");
  expect(run.call("GETRANGE", "k", 0, 2)).toBe("ab\0");
  expect(run.call("APPEND", "k", "y")).toBe(offset + 2);
});

test("SETRANGE overwrites bytes, pads gaps with zeros, and refuses an offset that is out of range", () => {
  expect(run.call("SETRANGE", "k", 3, "")).toBe(0);
  expect(run.call("GET", "k")).toBeNull();
  expect(run.call("SETRANGE", "k", 3, "ab")).toBe(5);
  expect(run.call("GET", "k")).toBe("\0\0\0ab");
  expect(run.call("SETRANGE", "k", 4, "cd")).toBe(6);
  expect(run.call("SETRANGE", "k", 20_000, "z")).toBe(20_001);
  expect(run.call("GETRANGE", "k", 3, 6)).toBe("acd\0");
  expect(run.call("SETRANGE", "k", 4, "")).toBe(20_001);
  expect(run.call("SETRANGE", "k", -1, "x")).toEqual({ error: "ERR offset is out of range" });
  expect(run.call("SETRANGE", "k", "x", "x")).toEqual({ error: "ERR value is not an integer or out of range" });
  expect(run.call("SETRANGE", "k", 512 * 1024 * 1024, "x")).toEqual(TOO_LONG);
  expect(run.call("SETRANGE", "k", "9223372036854775807", "x")).toEqual(TOO_LONG);
});

test.each([
  ["short", "12345"],
  ["long", "y".repeat(20_000)],
])("SETRANGE and APPEND treat an expired %s value as empty", (_, old) => {
  for (const key of ["set", "append"]) run.call("SET", key, old, "PX", 5);
  run.nowMs += 5;
  expect(run.call("SETRANGE", "set", 2, "v")).toBe(3);
  expect(run.call("APPEND", "append", "\0\0v")).toBe(3);
  for (const key of ["set", "append"]) expect(run.call("GET", key)).toBe("\0\0v");
});
