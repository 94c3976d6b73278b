import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { atEpoch } from "../../../../operator/cli/steps/at-epoch.ts";

test.each([
  ["EpochChanged", 3, 3],
  ["EpochChanged", 99, "refused at 10"],
  ["NodeAlive", 3, "refused at 1"],
])(
  "atEpoch retries only EpochChanged, for up to ten attempts (error %s until epoch %i, result: %s)",
  async (code, until, end) => {
    let epoch = 0;
    const step = atEpoch({ status: async () => ({ epoch: ++epoch }) }, async (at) => {
      if (at < until) throw new OperatingError(code, `refused at ${at}`);
      return at;
    });
    expect(await step.catch((error) => error.message)).toBe(end);
  },
);
