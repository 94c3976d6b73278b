import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { KeySampler, parseKeyName } from "../../../../node/shard/sampling/key-sampler.ts";

/** Gives the commands to a `KeySampler` at a steady rate, and counts the samples that it takes. */
function play(what: { perSecond: number; seconds: number; commandOf: (i: number) => Argv; tables?: number }) {
  const sampler = new KeySampler(() => undefined);
  const data = { peekBytes: () => 0 };
  let sampleCount = 0;
  for (let i = 0; i < what.perSecond * what.seconds; i++) {
    sampler.noteTurn((1000 * i) / what.perSecond);
    if (--sampler.countdown > 0) continue;
    const argv = what.commandOf(i);
    const place = { log: { table: tableId(1 + (i % (what.tables ?? 1))), slot: 0 }, data };
    sampler.sample(place, { command: commandNamed(argv.text(0)), argv });
    sampleCount++;
  }
  const hot = sampler.hotOf(tableId(1))?.list(1000 * what.seconds) ?? [];
  return { sampler, sampleCount, hot: hot.map((entry) => ({ ...entry, ...parseKeyName(entry.name) })) };
}

test.each([200, 200_000])(
  "under 300 samples per second find a key that gets a tenth of the traffic: %i commands per second",
  (perSecond) => {
    const commandOf = (i: number) => Argv.of("get", i % 10 === 0 ? "hot" : `k${i}`);
    const { hot, sampleCount } = play({ perSecond, seconds: 20, commandOf });
    expect(sampleCount / 20).toBeLessThan(300);
    expect(hot.map(({ head }) => head.toString())).toEqual(["hot"]);
    const { perSecond: found = 0, errorPerSecond = 0 } = hot[0] ?? {};
    expect(Math.abs(found - perSecond / 10)).toBeLessThan(errorPerSecond);
    expect(errorPerSecond).toBeLessThan(found / 3);
  },
);

test("each key of a multi-key command is equally likely to be sampled", () => {
  const argv = Argv.of("mget", ...Array.from({ length: 30 }, (_, i) => `k${i}`));
  const { hot } = play({ perSecond: 1000, seconds: 20, commandOf: () => argv });
  expect(hot.filter(({ perSecond }) => Math.abs(perSecond - 1000) < 200)).toHaveLength(30);
});

test("long keys with the same prefix are shown truncated, but counted separately", () => {
  const commandOf = (i: number) => Argv.of("get", `${"k".repeat(5000)}${i % 2}`);
  const { hot } = play({ perSecond: 100, seconds: 2, commandOf });
  expect(hot.map(({ head, keyBytes }) => [head.length, keyBytes])).toEqual([
    [256, 5001],
    [256, 5001],
  ]);
});

test("the hot-key lists of 1,000 tables share one size limit, and are dropped when idle", () => {
  const { sampler } = play({ perSecond: 1000, seconds: 200, tables: 1000, commandOf: (i) => Argv.of("get", `k${i}`) });
  const count = () =>
    Array.from({ length: 1000 }, (_, i) => sampler.hotOf(tableId(i + 1))?.size ?? 0).reduce((a, b) => a + b);
  expect(count()).toBeGreaterThan(4000);
  expect(count()).toBeLessThan(18_000);
  sampler.noteTurn(600_000);
  expect(count()).toBe(0);
});
