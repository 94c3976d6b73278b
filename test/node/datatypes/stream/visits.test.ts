import { expect, it } from "vitest";
import { StreamRunner } from "../../../support/commands/stream-runner.ts";

const EMPTY_ATTEMPTS = ["XREADGROUP GROUP g a STREAMS s >", "XCLAIM s g b 0 9", "XAUTOCLAIM s g c 0 -"];

function withGroup(): StreamRunner {
  const runner = new StreamRunner();
  runner.run("XGROUP CREATE s g 0 MKSTREAM");
  return runner;
}

/** Returns one line for each consumer, with its name, its `idle` time and, if XINFO shows it, its `inactive` time. */
function ages(runner: StreamRunner, key = "s"): string[] {
  return (runner.run(`XINFO CONSUMERS ${key} g`) as unknown[][]).map((row) =>
    [row[1], row[5], row[7]].join(" ").trim(),
  );
}

/** Builds a group with two consumers. `a` received an entry 30 ms ago, and polled again 20 ms ago. `b` never received one. */
function withTwoConsumers(): StreamRunner {
  const runner = withGroup();
  runner.isRedis74 = true;
  runner.run("XADD s 1 f v");
  for (const consumer of ["a", "a", "b"]) {
    runner.run(`XREADGROUP GROUP g ${consumer} STREAMS s >`);
    runner.nowMs += 10;
  }
  return runner;
}

it("a read or claim that returns no entries creates its consumer only at feature level 3 and above", () => {
  const runner = withGroup();
  for (const [level, expected] of [
    [2, []],
    [3, ["a 0", "b 0", "c 0"]],
  ] as const) {
    runner.level = level;
    for (const line of EMPTY_ATTEMPTS) runner.run(line);
    expect(ages(runner)).toEqual(expected);
  }
});

it("a consumer's idle time counts from its last attempt in a Redis 7.4 table, and otherwise from its last success", () => {
  const runner = withTwoConsumers();
  expect(ages(runner)).toEqual(["a 20 30", "b 10 -1"]);
  runner.isRedis74 = false;
  expect(ages(runner)).toEqual(["a 30", "b 10"]);
});

it("a consumer that release 0.2.0 stored uses its seen time as its active time", () => {
  const runner = withGroup();
  runner.level = 2;
  for (const line of ["XADD s 1 f v", "XREADGROUP GROUP g a STREAMS s >"]) runner.run(line);
  Object.assign(runner, { level: 3, isRedis74: true, nowMs: runner.nowMs + 5 });
  expect(ages(runner)).toEqual(["a 5 5"]);
  runner.run(EMPTY_ATTEMPTS[0] as string);
  expect(ages(runner)).toEqual(["a 0 5"]);
});

it("RESTORE keeps a consumer's seen time and active time, but only the seen time at feature level 2", () => {
  const runner = withTwoConsumers();
  const payload = runner.call("dump", "s") as string;
  runner.call("restore", "new", 0, payload);
  runner.level = 2;
  runner.call("restore", "old", 0, payload);
  expect(ages(runner, "new")).toEqual(["a 20 30", "b 10 -1"]);
  expect(ages(runner, "old")).toEqual(["a 20 20", "b 10 10"]);
});

it("XREAD with the id + returns the last entry that has not been deleted", () => {
  const runner = withGroup();
  expect(runner.run("XREAD STREAMS s +")).toBeNull();
  for (const line of ["XADD s 0-1 f a", "XADD s 2 f b", "XDEL s 2"]) runner.run(line);
  expect(runner.run("XREAD STREAMS s +")).toEqual([["s", [["0-1", ["f", "a"]]]]]);
});
