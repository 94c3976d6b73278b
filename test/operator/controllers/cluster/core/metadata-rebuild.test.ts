import { expect, test } from "vitest";
import { judgeRebuild } from "../../../../../operator/controllers/cluster/core/metadata-rebuild.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import { CONFIG_MAPS } from "../../../../../operator/resources/kinds.ts";
import { CLUSTER_ID, hashPassword, observe, settings } from "../../../../support/operator/cluster-observations.ts";

test.each([
  [undefined, [undefined, "PIKA_CLUSTER_ID"]],
  [CLUSTER_ID, ["RebuildRequested", "PIKA_REBUILD_CLUSTER_ID"]],
  ["true", ["OtherClusterID", "PIKA_CLUSTER_ID"]],
] as const)(
  "the rebuild-metadata annotation takes effect only if it equals the cluster id: %s",
  (value, [reason, variable]) => {
    const { live, ...rest } = observe();
    const metadata = {
      ...live.metadata,
      annotations: value === undefined ? {} : { "pika.io/rebuild-metadata": value },
    };
    const observation = { ...rest, live: { ...live, metadata, status: { ...live.status, epoch: 7 } } };
    const fresh = { clusterId: "", clusterSecret: "", adminSecret: "" };
    const { children } = planCluster({ observation, settings, fresh, hashPassword });
    expect(judgeRebuild(observation)?.reason).toBe(reason);
    expect(children.find(({ resource }) => resource === CONFIG_MAPS)?.object.data).toEqual({
      [variable]: CLUSTER_ID,
      PIKA_RAISE_HELD_LEVEL: "true",
    });
  },
);
