import { expect, test } from "vitest";
import { Output } from "../../../../operator/cli/output.ts";
import { type LossSource, runAcceptLoss } from "../../../../operator/cli/steps/accept-loss.ts";

/** Runs `pika accept-loss` on a table of 8 slots. If `after` is omitted, the manager reports that there is nothing to change. */
async function run(before: object, after?: object): Promise<string[]> {
  let [epoch, counts] = [1, before];
  const source = {
    status: async () => ({ epoch }),
    table: async () => ({ slots: { total: 8, withLeader: 0, lost: 0, ...counts } }),
    acceptLoss: async () => {
      if (after !== undefined) [epoch, counts] = [2, after];
      return { epoch };
    },
  };
  const texts: string[] = [];
  const output = new Output({ isTty: false, columns: 200, write: (text) => texts.push(text) });
  await runAcceptLoss(source as unknown as LossSource, "t", output);
  return texts.join("").trimEnd().split("\n");
}

const NOTHING = "no slot of t is known to be lost: nothing was changed";
const recreated = (count: number) => `${count} of 8 slots of t ${count === 1 ? "was" : "were"} recreated empty`;
const replaced = (count: number) =>
  `the lost majority of ${count} of 8 slots of t was replaced: acknowledged writes may be lost`;
const stuck = (count: number) =>
  `${count} slots still have no majority: \`pika status\` names the nodes and the remedy`;

test.each<[object, object | undefined, string[]]>([
  [{ withoutMajority: 8 }, {}, [replaced(8)]],
  [{ withoutMajority: 8, lost: 8 }, {}, [recreated(8)]],
  [{ withoutMajority: 8, lost: 1 }, { withoutMajority: 2 }, [recreated(1), replaced(5), stuck(2)]],
  [{ withoutMajority: 8 }, undefined, [NOTHING, stuck(8)]],
  [{ withLeader: 8 }, {}, [NOTHING]],
  [
    { withLeader: 4, lost: 1 },
    {},
    [recreated(1), "3 slots without a leader are unchanged: a node may still have the data"],
  ],
])(
  "accept-loss prints how many slots it recovered or left unchanged, given the slot counts %j",
  async (before, after, lines) => {
    expect(await run(before, after)).toEqual(lines);
  },
);
