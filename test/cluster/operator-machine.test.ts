/**
 * Tests the chart's defaults when the active operator's machine dies.
 * All pods run under a user ID that the images do not know.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasCluster } from "../kube/cluster/needs.ts";
import { type OwnStage, Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";

/** The IDs that OpenShift would assign: a user and an fsGroup from the namespace's range. The primary group is then root. */
const IDS = { runAsUser: 1_000_680_000, fsGroup: 1_000_680_000 };
const LEASE = `/apis/coordination.k8s.io/v1/namespaces/${SYSTEM}/leases/pika-operator`;

describe.runIf(hasCluster("the loss of the operator's machine"))("when the operator's machine dies", () => {
  let stage: OwnStage;
  beforeAll(async () => {
    stage = await Stage.openOwn();
  });
  afterAll(() => stage?.stop());

  const activePod = async (): Promise<string | undefined> =>
    (await stage.get<{ spec: { holderIdentity?: string } }>(LEASE)).spec.holderIdentity?.split("_")[0];

  test("the standby operator takes over and reports the lost node", async () => {
    await stage.createNamespace(SYSTEM);
    const ids = Object.entries(IDS).map(([field, id]) => `podSecurityContext.${field}=${id}`);
    await stage.install(SYSTEM, ["omitUserIds=true", ...ids]);
    const place = await new StageNamespace(stage, "shop").create();
    const podTemplate = { securityContext: IDS };
    const spec = {
      nodes: { replicas: 3, podTemplate },
      manager: { podTemplate },
      etcd: { managed: { podTemplate } },
      inheritedMetadata: { labels: { team: "shop" } },
    };
    const table = { clusterRef: { name: "demo" }, access: "Open", slots: 4, leaders: "Spread" };
    await place.apply(
      { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec },
      { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "default" }, spec: table },
    );
    await place.ready("demo", ["default"]);
    expect(JSON.stringify((await place.pod("demo-nodes-0")).spec)).not.toContain("65532");
    await place.reachable("demo");
    expect(await place.redis("demo", "set", "k", "v")).toBe("OK");
    // The pods also listen on IPv6. An IPv4 client's address must still not appear in the mapped form ::ffff:10.0.0.1.
    expect(await place.redis("demo", "client", "info")).toMatch(/ addr=[\d.]+:\d+ /);

    const operators = await new StageNamespace(stage, SYSTEM).pods("operator");
    const activeName = await activePod();
    const active = operators.find(({ metadata }) => metadata.name === activeName);
    const standby = operators.find((pod) => pod !== active);
    expect(new Set(operators.map(({ spec }) => spec.nodeName)).size).toBe(2);
    await stage.cluster.loseNode(active?.spec.nodeName ?? "");
    await place.until("demo", { status: "False" });
    expect(await activePod()).toBe(standby?.metadata.name);
  });
});
