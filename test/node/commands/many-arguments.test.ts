import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, test } from "vitest";

const SWEEP = fileURLToPath(new URL("../../support/commands/many-arguments.ts", import.meta.url));
/** A JavaScript call takes 8 bytes of stack for each argument, so spreading this many overflows a stack of `STACK_KIB`. */
const COUNT = 10_000;
const STACK_KIB = 72;

/** Selects the commands to repeat in MULTI and in a Spread table. Those two modes differ only in how they handle keys. */
const OF_MANY_KEYS = "[kxnj]#|^(function|rpush|sadd @one|bl.*pop|xread) ";

test.each([
  { mode: "together", pattern: "", leastCount: 200 },
  { mode: "multi", pattern: OF_MANY_KEYS, leastCount: 20 },
  { mode: "spread", pattern: OF_MANY_KEYS, leastCount: 20 },
])(
  "no command overflows the stack with very many arguments: $mode",
  async ({ mode, pattern, leastCount }) => {
    const args = [`--stack-size=${STACK_KIB}`, SWEEP, `${COUNT}`, mode, pattern];
    const lines = (await promisify(execFile)(process.execPath, args)).stdout.trim().split("\n");
    expect(lines.filter((line) => line.includes("FAILED"))).toEqual([]);
    expect(lines.length).toBeGreaterThan(leastCount);
    expect(lines.at(-1)).toBe("done");
  },
  180_000,
);
