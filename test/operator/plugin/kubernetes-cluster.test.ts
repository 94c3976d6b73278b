import { expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import type { TableLogin } from "../../../operator/cli/cluster-finder.ts";
import type { ClusterLink } from "../../../operator/plugin/cluster-link.ts";
import { KubernetesCluster } from "../../../operator/plugin/kubernetes-cluster.ts";

/** Opens the table `orders` as a user who may read its password, but none of the cluster's Secrets. */
function openAsTeam(mode: string) {
  const spec = { passwordSecretRef: { name: "orders", key: "k" } };
  const pod = { metadata: { name: "demo-nodes-0" }, status: { phase: "Running" } };
  const link = {
    name: "demo",
    object: { spec: {}, status: { tls: { clients: { mode } } } },
    kubectl: { scope: {} },
    listMembers: async () => [{ metadata: { name: "orders" }, spec }],
    listPods: async () => [pod],
    readSecret: async () => ({ k: "p" }),
    readOwnSecret: (name: string) => Promise.reject(new OperatingError("Forbidden", `missing right: ${name}`)),
    relay: async () => ({ relay: { open: async () => {} }, port: 1 }),
  };
  return new KubernetesCluster(link as unknown as ClusterLink).openTable({ table: "orders" } as TableLogin);
}

test("a user needs the Secret with the nodes' key only if the cluster requires TLS", async () => {
  expect((await openAsTeam("Preferred")).address).toMatchObject({ isTls: false, password: "p" });
  await expect(openAsTeam("Required")).rejects.toThrow("missing right: demo-tls-clients");
});

test("findings follow the PikaCluster's present state, and say if Kubernetes cannot be asked", async () => {
  const withReady = (status: string) => ({
    metadata: { name: "demo" },
    status: { conditions: [{ type: "Ready", status }] },
  });
  const listWith = (get: () => Promise<object>) => {
    const link = { name: "demo", object: withReady("True"), kubectl: { get }, listPods: async () => [] };
    return new KubernetesCluster(link as unknown as ClusterLink).listFindings();
  };
  expect(await listWith(async () => withReady("False"))).toMatchObject([{ reason: "ClusterNotReady" }]);
  expect(await listWith(() => Promise.reject(new OperatingError("KubectlFailed", "timeout")))).toMatchObject([
    { severity: "warning", title: "The pods cannot be checked" },
  ]);
});
