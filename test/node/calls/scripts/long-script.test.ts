import { expect, test } from "vitest";
import { LongScript } from "../../../../node/calls/scripts/long-script.ts";
import type { Journal } from "../../../../node/scripts/journal.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

/** A script that pauses after each of its writes. Repeating one takes 500 ms. */
function runWrites(count: number) {
  const clock = new VirtualClock();
  let openCount = 0;
  const open = () => {
    openCount++;
    const call = () => {
      clock.advance(500);
      return true;
    };
    return { call, rollback: () => openCount-- };
  };
  const runner = {
    createContext: (_run: unknown, _script: unknown, { journal }: { journal: Journal }) => ({ journal }),
    async runLong({ journal }: { journal: Journal }) {
      for (let i = 0; i < count; i++) {
        journal.add({} as never);
        await script.pause();
      }
    },
  };
  const script = new LongScript({} as never, { clock, runner, open, protocol: 2, nextSlice: async () => {} } as never);
  return script.run().finally(() => expect(openCount).toBe(0));
}

test("a script ends once repeating its writes would hold the node up for too long", async () => {
  await runWrites(3);
  await expect(runWrites(4)).rejects.toThrow("writes take more than 1500 ms together");
});
