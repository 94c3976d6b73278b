import { expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const TOO_LONG = { error: "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len" };

test("LCS returns the subsequence, its length with LEN, or its matches from last to first with IDX", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("MSET", "a", "slots of a table", "b", "lots on tables");
  expect(runner.call("LCS", "a", "b")).toBe("lots o table");
  expect(runner.call("LCS", "a", "b", "LEN")).toBe(12);
  expect(runner.call("LCS", "a", "b", "IDX", "WITHMATCHLEN")).toEqual([
    "matches",
    [
      [[10, 15], [7, 12], 6],
      [[1, 6], [0, 5], 6],
    ],
    "len",
    12,
  ]);
  runner.protocol = 3;
  expect(runner.callRaw("LCS", "a", "b", "IDX", "MINMATCHLEN", 7)).toBe(
    "%2\r\n$7\r\nmatches\r\n*0\r\n$3\r\nlen\r\n:12\r\n",
  );
});

test("LCS has Redis's length limit, and refuses longer strings without reading their pages", () => {
  const runner = new CommandRunner(dataCommands, { compareMisses: false });
  runner.call("MSET", "a", "ab".repeat(5792), "b", "ba".repeat(5792));
  expect(runner.call("LCS", "a", "b", "LEN")).toBe(11_583);
  runner.call("APPEND", "b", "b");
  expect(runner.call("LCS", "a", "b", "LEN")).toEqual(TOO_LONG);
  runner.call("SETRANGE", "long", 2 ** 27 - 2, "x");
  expect([runner.call("LCS", "long", "none"), runner.tx.readCount]).toEqual(["", 2]);
  runner.call("APPEND", "long", "x");
  expect([runner.call("LCS", "long", "none"), runner.tx.readCount]).toEqual([TOO_LONG, 2]);
});
