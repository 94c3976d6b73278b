import { expect, test } from "vitest";
import { ClusterFollower } from "../../../backup/standby/cluster-follower.ts";
import type { StandbyReply } from "../../../node/meta/api/standby-api.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";

test("ClusterFollower fetches the topology once for each new epoch, and retries after a failed fetch", async () => {
  const manager = {
    epoch: 1,
    hasTopology: false,
    reportStandby: async () => ({ epoch: manager.epoch }) as StandbyReply,
    topology: async () =>
      manager.hasTopology ? ({ epoch: manager.epoch } as Topology) : Promise.reject(Error("down")),
  };
  const applied: number[] = [];
  const follower = new ClusterFollower("copy", { manager, onTopology: ({ epoch }) => applied.push(epoch) });
  const report = () => follower.report({ run: "0".repeat(16), claim: 0 }, new AbortController().signal);
  await expect(report()).rejects.toThrow("down");
  expect(follower.unready).toEqual(["down"]);
  manager.hasTopology = true;
  for (manager.epoch of [1, 1, 2]) await report();
  expect([applied, follower.unready]).toEqual([[1, 2], []]);
});
