import { expect, onTestFinished, test } from "vitest";
import { openEnd } from "../backup/import-bench.ts";
import { LiveNode } from "../nodes/live-node.ts";
import { FormChanges } from "../storage/stored-forms.ts";
import { findWrongSwings, swingCommand } from "./swinging-values.ts";

const KEYS = ["hash", "set", "zset", "list", "string"];

test("swingCommand grows and shrinks values across each size limit, and findWrongSwings detects values from the wrong step", async () => {
  const node = await LiveNode.start({ slots: 1 });
  onTestFinished(() => node.stop());
  const { ask, send } = await openEnd(node.port);
  const changes = new FormChanges();
  for (let length = 1; length <= 17; length++) {
    await send([["RPUSH", "sequence", "x"], swingCommand("sequence", ""), ["SAVE"]]);
    await changes.read(node.store);
    expect(await findWrongSwings(ask, "", length)).toEqual([]);
    expect(await findWrongSwings(ask, "", length + 1)).toEqual(KEYS);
  }
  expect(changes.findMissing(KEYS)).toEqual([]);
});
