import * as fc from "fast-check";
import { expect, test } from "vitest";
import { LagMarks, MAX_MARKS } from "../../../../node/replication/core/lag-marks.ts";
import { budget } from "../../../support/random-budget.ts";

test("a follower that is always one entry behind has a lag of zero", () => {
  const marks = new LagMarks();
  for (let i = 1; i < 100; i++) expect(marks.measure(10 * i, 10 * i - 1, 1000 * i)).toBe(0);
});

test("a stalled follower's lag is the time since it stalled", () => {
  const marks = new LagMarks();
  for (let i = 0; i < 10 * MAX_MARKS; i++) expect(marks.measure(6 + i, 5, 1000 * i)).toBe(1000 * i);
});

test("the measured lag is exact for up to MAX_MARKS samples, and is never overestimated after that", async () => {
  const steps = fc.array(fc.tuple(fc.nat(9), fc.nat(6)), { maxLength: 200, size: "max" });
  await fc.assert(
    fc.property(steps, (all) => {
      const marks = new LagMarks();
      const samples: number[] = [];
      let [leader, follower] = [0, 0];
      for (const [now, [written, received]] of all.entries()) {
        leader += written;
        follower = Math.min(leader, follower + received);
        samples.push(leader);
        const exact = leader === follower ? 0 : now - samples.findIndex((index) => index > follower);
        const lag = marks.measure(leader, follower, now);
        if (now < MAX_MARKS) expect(lag).toBe(exact);
        else expect(lag >= 0 && lag <= exact).toBe(true);
      }
    }),
    { numRuns: budget(50) },
  );
});
