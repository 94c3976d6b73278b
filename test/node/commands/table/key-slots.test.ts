import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import {
  LONG_KEY,
  NO_KEYS,
  SEVERAL_SLOTS,
  slotOfKeys,
  UNCLEAR_KEYS,
} from "../../../../node/commands/table/key-slots.ts";
import { findKeyPositions } from "../../../../node/commands/table/keys.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";

const LAYOUT = hashLayout(64);

function slotOfLine(...parts: string[]): number {
  return slotOfKeys(commandNamed(parts[0] as string).keys, Argv.of(...parts), LAYOUT);
}

test("slotOfKeys returns the keys' common slot, SEVERAL_SLOTS or NO_KEYS", () => {
  const slotOfA = slotOf(Buffer.from("a"), 0, 1, LAYOUT);
  expect(slotOfLine("get", "a")).toBe(slotOfA);
  expect(slotOfLine("mget", "{a}1", "{a}2")).toBe(slotOfA);
  expect(slotOfLine("mget", "a", "b", "c", "d")).toBe(SEVERAL_SLOTS);
  expect(slotOfLine("dbsize")).toBe(NO_KEYS);
});

test("MSET without its last value has no key positions, even if a reused Argv still holds an older argument", () => {
  expect(slotOfLine("mset", "a", "1", "b")).toBe(UNCLEAR_KEYS);
  const argv = Argv.of("mset", "a", "1", "b", "2");
  expect(findKeyPositions(commandNamed("mset").keys, argv)).toEqual([1, 3]);
  argv.count = 4;
  expect(findKeyPositions(commandNamed("mset").keys, argv)).toBeUndefined();
});

test("a key above 65,535 bytes is refused in any argument position", () => {
  const longest = "k".repeat(65_535);
  expect(slotOfLine("get", longest)).toBeGreaterThanOrEqual(0);
  expect(slotOfLine("get", `${longest}k`)).toBe(LONG_KEY);
  expect(slotOfLine("del", "a", `${longest}k`)).toBe(LONG_KEY);
  expect(slotOfLine("rename", "a", `${longest}k`)).toBe(LONG_KEY);
  expect(slotOfKeys(commandNamed("get").keys, Argv.of("get", `${longest}k`), hashLayout(1))).toBe(LONG_KEY);
});
