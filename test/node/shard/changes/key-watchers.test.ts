import { expect, test } from "vitest";
import { nameOf } from "../../../../node/meta/tables/databases.ts";
import { KeyWatchers } from "../../../../node/shard/changes/key-watchers.ts";

const keyOf = (name: string, database = 0) => ({ database, key: Buffer.from(name) });
const KEY = keyOf("k");
const never = () => ({ endMs: 0 });

test("KeyWatchers is active only while a key is watched", () => {
  const watchers = new KeyWatchers();
  expect(watchers.isActive).toBe(false);
  const forget = watchers.onTouched(KEY, () => undefined);
  expect(watchers.isActive).toBe(true);
  forget();
  forget();
  expect(watchers.isActive).toBe(false);
  watchers.versionOf(KEY, 0, never);
  expect(watchers.isActive).toBe(true);
  watchers.touch(nameOf(KEY));
  expect(watchers.isActive).toBe(false);
});

test("a key's watch version expires if it is unused, and its number is never reused", () => {
  const watchers = new KeyWatchers();
  const first = watchers.versionOf(KEY, 1000, never);
  watchers.sweep(100_000);
  expect(watchers.versionOf(KEY, 100_000, never)).toBe(first);
  watchers.sweep(100_000_000);
  expect(watchers.isActive).toBe(false);
  expect(watchers.versionOf(KEY, 100_000_000, never)).not.toBe(first);
});

test("a key's watch version changes when the key expires, unless it had expired before the WATCH", () => {
  const watchers = new KeyWatchers();
  const first = watchers.versionOf(KEY, 1000, () => ({ endMs: 500 }));
  expect(watchers.versionOf(KEY, 9999, never)).toBe(first);
  const other = keyOf("o");
  const before = watchers.versionOf(other, 1000, () => ({ endMs: 2000 }));
  expect(watchers.versionOf(other, 1999, never)).toBe(before);
  const after = watchers.versionOf(other, 2000, never);
  expect(after).not.toBe(before);
  expect(watchers.versionOf(other, 3000, never)).toBe(after);
});

test("FLUSHDB changes the watch versions of live keys, but not of missing or expired keys", () => {
  const watchers = new KeyWatchers();
  const ask = (name: string, expireAtMs: number | undefined) =>
    watchers.versionOf(keyOf(name), 1000, () => (expireAtMs === undefined ? undefined : { endMs: expireAtMs }));
  const cases = [
    ["live", 0, true],
    ["later", 2000, true],
    ["expired", 500, false],
    ["absent", undefined, false],
  ] as const;
  const before = cases.map(([name, at]) => ask(name, at));
  watchers.replace({ flushed: 1, swapped: 0 }, () => true);
  const after = cases.map(([name]) => ask(name, undefined));
  expect(after.map((version, i) => version !== before[i])).toEqual(cases.map(([, , isChanged]) => isChanged));
});

test("a watch version is kept until all its watchers release it, even among 70,000 other watches", () => {
  const watchers = new KeyWatchers();
  const first = watchers.versionOf(KEY, 0, never);
  const others = Array.from({ length: 70_000 }, (_, i) => watchers.versionOf(keyOf(`${i}`), 0, never));
  expect(watchers.versionOf(KEY, 0, never)).toBe(first);
  for (const [i, version] of others.entries()) watchers.release(keyOf(`${i}`), version);
  watchers.release(KEY, first);
  expect(watchers.isActive).toBe(true);
  watchers.release(KEY, first);
  expect(watchers.isActive).toBe(false);
});

test("releasing an outdated watch version does not affect the current version", () => {
  const watchers = new KeyWatchers();
  const before = watchers.versionOf(KEY, 0, never);
  watchers.touch(nameOf(KEY));
  const after = watchers.versionOf(KEY, 0, never);
  watchers.release(KEY, before);
  expect(watchers.versionOf(KEY, 0, never)).toBe(after);
});

test("the callback of a touched key runs once, at the next notify()", () => {
  const watchers = new KeyWatchers();
  let calls = 0;
  watchers.onTouched(KEY, () => calls++);
  watchers.onTouched(keyOf("other"), () => calls++);
  watchers.touch(nameOf(KEY));
  expect(calls).toBe(0);
  watchers.notify();
  watchers.touchAll();
  watchers.notify();
  watchers.notify();
  expect(calls).toBe(2);
});

test("SWAPDB changes the watch versions of keys that exist in either swapped database", () => {
  const watchers = new KeyWatchers();
  const keys = [keyOf("there", 1), keyOf("comes", 2), keyOf("never", 2), keyOf("there", 3)];
  const ask = () =>
    keys.map((one) => watchers.versionOf(one, 0, () => (`${one.key}` === "there" ? { endMs: 0 } : undefined)));
  const woken: number[] = [];
  for (const key of keys) watchers.onTouched(key, () => woken.push(key.database));
  const before = ask();
  watchers.replace({ flushed: 0, swapped: 0b110 }, ({ key }) => `${key}` === "never");
  watchers.notify();
  expect([ask().map((version, i) => version !== before[i]), woken]).toEqual([
    [true, true, false, false],
    [1, 2, 2],
  ]);
});

test("removing a key that had expired before the WATCH does not change its watch version", () => {
  const watchers = new KeyWatchers();
  watchers.versionOf(KEY, 0, () => ({ endMs: 10 }));
  const expired = watchers.versionOf(KEY, 20, never);
  watchers.replace({ flushed: 1, swapped: 0 }, () => true);
  watchers.touch(nameOf(KEY), () => true);
  watchers.notify();
  expect(watchers.versionOf(KEY, 20, never)).toBe(expired);
  watchers.touch(nameOf(KEY), () => false);
  watchers.notify();
  expect(watchers.versionOf(KEY, 20, never)).not.toBe(expired);
});
