import { expect, test } from "vitest";
import { judgeRebuild } from "../../../../../operator/controllers/cluster/core/metadata-rebuild.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import { CONFIG_MAPS } from "../../../../../operator/resources/kinds.ts";
import { CLUSTER_ID, hashPassword, observe, settings } from "../../../../support/operator/cluster-observations.ts";

test.each([
  [undefined, "0.3.0", [undefined, "PIKA_CLUSTER_ID"]],
  [CLUSTER_ID, "0.3.0", ["RebuildRequested", "PIKA_REBUILD_CLUSTER_ID"]],
  ["true", "0.3.0", ["OtherClusterID", "PIKA_CLUSTER_ID"]],
  [CLUSTER_ID, "0.2.0", ["NotSupported", "PIKA_CLUSTER_ID"]],
] as const)(
  "the rebuild-metadata annotation takes effect only if it equals the cluster id and the version supports it (%s on %s)",
  (value, version, [reason, variable]) => {
    const { live, ...rest } = observe();
    const metadata = {
      ...live.metadata,
      annotations: value === undefined ? {} : { "pika.io/rebuild-metadata": value },
    };
    const observation = { ...rest, live: { ...live, metadata, status: { ...live.status, epoch: 7, version } } };
    const fresh = { clusterId: "", clusterSecret: "", adminSecret: "" };
    const { children } = planCluster({ observation, settings, fresh, hashPassword });
    expect(judgeRebuild(observation, settings)?.reason).toBe(reason);
    expect(children.find(({ resource }) => resource === CONFIG_MAPS)?.object.data).toEqual({ [variable]: CLUSTER_ID });
  },
);
