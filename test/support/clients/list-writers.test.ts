import { expect, onTestFinished, test } from "vitest";
import { openNode } from "../nodes/open-nodes.ts";
import { ListWriter } from "./list-writers.ts";

test.each([
  ["LPOP w:0", "1 acknowledged appends are lost"],
  ["LSET w:0 1 1", "1 appends are doubled"],
  ["LMOVE w:0 w:0 LEFT RIGHT", "1 comes behind"],
  ["HDEL {w:0}fields f1", "its shadows do not match it"],
])("ListWriter.faults detects the damage done by: %s", async (damage, fault) => {
  const node = await openNode();
  const writer = new ListWriter({ name: "w", port: node.port, listCount: 1, hasShadows: true });
  onTestFinished(() => writer.close());
  writer.start();
  await writer.advanced(10);
  await writer.stop();
  expect(await writer.faults(node.port)).toEqual([]);
  await node.client().askAll([damage.split(" ")]);
  expect(await writer.faults(node.port)).toContainEqual(expect.stringContaining(fault));
});
