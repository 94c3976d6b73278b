/** Simulated clusters in which one follower applies its log too slowly (cluster/replay-backlogs.ts). */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test.each([
  ["writes resume at the prompt follower of an asynchronous table", "slowFollower", 8],
  ["writes resume at the prompt voter of a consistent table", "consistent/slowFollower", 8],
  ["a restarted node gets its leaders back only when it has caught up", "slowReturn", 1],
  ["a restarted leader takes its slots back from a successor that still replays", "slowSuccessor", 3],
])(
  `%s (seeds from ${first})`,
  async (_, story, count) => {
    const results = await Array.fromAsync(runJob({ first, count: budget(count), story }));
    const failures = results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`));
    expect(failures).toEqual([]);
  },
  hangLimitMs(),
);
