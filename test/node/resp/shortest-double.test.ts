import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { formatShortestDouble } from "../../../node/resp/shortest-double.ts";
import { decodeReplies } from "../../support/clients/reply-decoder.ts";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../../support/conda.ts";
import { canRun } from "../../support/not-run.ts";
import { budget, seedOr } from "../../support/random-budget.ts";
import { RandomSource } from "../../support/random-commands/family.ts";
import { findRedisServer } from "../../support/redis/redis-releases.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

it.each([
  [9.9, "9.9"],
  [-0, "-0"],
  [0.1 + 0.2, "0.30000000000000004"],
  [1e-6, "0.000001"],
  [1e-7, "1e-7"],
  [12345.678901234, "1.2345678901234e+4"],
  [2 ** 62, "4611686018427387904"],
  [1e19, "1e+19"],
  [5e-324, "5e-324"],
  [Number.MAX_VALUE, "1.7976931348623157e+308"],
  [Number.NEGATIVE_INFINITY, "-inf"],
  [Number.NaN, "nan"],
])("formatShortestDouble prints %d as %s", (value, text) => {
  expect(formatShortestDouble(value)).toBe(text);
});

it("the output of formatShortestDouble parses back to the same double", async () => {
  const doubles = fc.double({ noNaN: true, noDefaultInfinity: true });
  await fc.assert(
    fc.property(doubles, (value) => Object.is(Number(formatShortestDouble(value)), value)),
    { numRuns: budget(2000) },
  );
});

const hasRedis74 = canRun("doubles beside Redis 7.4", hasMicromamba() ? "" : MICROMAMBA_ADVICE);

it.runIf(hasRedis74)(
  "formatShortestDouble matches Redis 7.4, even where Redis does not print the shortest text",
  async () => {
    const random = new RandomSource(seedOr(1));
    const digits = () => random.picks([..."123456789"], 1, 17).join("");
    const values = Array.from({ length: budget(20_000) }, (_, i) =>
      i % 10 === 0
        ? 2 ** random.integer(-1000, 1023)
        : Number(`${digits()}e${i % 2 === 0 ? random.integer(-300, 290) : random.integer(-12, 3)}`),
    );
    const redis = await RedisServer.start({}, findRedisServer("7.4"));
    const replies = await redis
      .exchange(values.map((value, i) => ["zincrby", "z", `${value}`, `${i}`]))
      .finally(() => redis.stop());
    const texts = decodeReplies(Buffer.concat(replies)) as string[];
    for (const [i, value] of values.entries()) assert.equal(formatShortestDouble(value), texts[i]);
    const digitsOf = (text = "") => text.replace(/e.*|\./g, "").replace(/^0+|0+$/g, "");
    expect(values.some((value, i) => !Number.isInteger(value) && digitsOf(texts[i]) !== digitsOf(`${value}`))).toBe(
      true,
    );
  },
);
