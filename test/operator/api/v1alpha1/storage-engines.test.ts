import { expect, test } from "vitest";
import type { NodeLoad, NodeReply } from "../../../../node/meta/manager-api.ts";
import { describeBlockers, recommendEngine } from "../../../../operator/api/v1alpha1/storage-engines.ts";
import { memberReply } from "../../../support/cluster-observations.ts";

function node(blocker?: string, over: Partial<NodeReply> = {}): NodeReply {
  return memberReply("n", { load: { storage: { engine: "LevelDB", blocker } } as NodeLoad, ...over });
}

test("a blocker is one line, and that of a retired node is left out", () => {
  const nodes = [node("No room:\nenlarge the volume."), node("Gone.", { state: "retired" }), node()];
  expect(describeBlockers(nodes, (name) => `Restart ${name}`)).toEqual(["n: No room: enlarge the volume. Restart n"]);
});

test("RocksDB is not recommended for nodes that are retired or cannot use it", () => {
  expect(recommendEngine([node()], 3)).toContain("1 of 1 nodes");
  expect(recommendEngine([node("No binary."), node(undefined, { state: "retired" })], 3)).toBeUndefined();
});
