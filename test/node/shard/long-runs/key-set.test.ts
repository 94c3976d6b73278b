import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { KeySet } from "../../../../node/shard/long-runs/key-set.ts";

function keysOf(line: string): KeySet {
  const words = line.split(" ");
  return new KeySet({ command: commandNamed(words[0] as string), argv: Argv.of(...words) });
}

const many = (word: (i: number) => string) => Array.from({ length: 3000 }, (_, i) => word(i)).join(" ");

test.each([
  ["one of many keys", `mget ${many((i) => `k${i}`)}`, "set k2999 v", true],
  ["none of many keys", `mget ${many((i) => `k${i}`)}`, `del ${many((i) => `k${i}x`)}`, false],
  ["a value that looks like a key", "mget a b", "mset c a", false],
  ["a pattern and a key", "sort l by w:*", "mset a 1 b 1 w:1 1", true],
  ["a pattern and a shorter key", "sort l by w:*", "set w 1", false],
  ["two overlapping patterns", "sort l by w:*", "sort m by w:a*", true],
  ["two disjoint patterns", "sort l by w:*", "sort m by x:*", false],
  ["one of many patterns", `sort l ${many((i) => `get w:${i}:*`)}`, "set w:7:a 1", true],
  ["none of many patterns", `sort l ${many((i) => `get w:${i}:*`)}`, "set x 1", false],
  ["a command without keys", "mget a", "flushdb", true],
  ["two commands without keys", "flushall", "flushdb", true],
])("overlaps() detects whether two commands may use the same key: %s", (_name, first, second, isOverlap) => {
  const [a, b] = [keysOf(first), keysOf(second)];
  expect([a.overlaps(b), b.overlaps(a)]).toEqual([isOverlap, isOverlap]);
});
