import { expect, test } from "vitest";
import type { ClusterLink } from "../../../operator/plugin/cluster-link.ts";
import { KubernetesCluster } from "../../../operator/plugin/kubernetes-cluster.ts";
import { KubernetesFinder } from "../../../operator/plugin/kubernetes-finder.ts";
import { createPluginProgram, type PluginDeps } from "../../../operator/plugin/plugin-program.ts";

/** Runs the plugin on a cluster whose table `orders` has a password that no Secret has. Returns the verb's options. */
async function run(line: string): Promise<unknown> {
  let given: unknown;
  const record = async (options: unknown) => {
    given = options;
    return true;
  };
  const verbs = { exportFile: record, importFile: record, compareServers: record };
  const deps = { version: "0", environment: {}, ...verbs } as unknown as PluginDeps;
  const finder = Object.assign(new KubernetesFinder(deps as never), { find: async () => createCluster() });
  await createPluginProgram(finder, deps).parseAsync(line.split(" "), { from: "user" });
  return given;
}

function createCluster(): KubernetesCluster {
  const status = { conditions: [{ type: "PasswordUnknown", status: "True" }] };
  const object = { metadata: { name: "demo" }, spec: { nodes: {}, manager: { replicas: 1 } } };
  const link = {
    name: "demo",
    object,
    kubectl: { scope: {}, get: async () => object },
    listMembers: async () => [{ metadata: { name: "orders" }, spec: { clusterRef: { name: "demo" } }, status }],
    listPods: async () => [{ metadata: { name: "demo-nodes-0" }, status: { phase: "Running" } }],
    readSecret: async (name: string) => ({ password: `that of ${name}` }),
    relay: async () => ({ relay: { open: async () => {} }, port: 1 }),
  };
  return new KubernetesCluster(link as unknown as ClusterLink);
}

test.each([
  ["export orders/1 orders.rdb", "source"],
  ["import orders.rdb orders/1", "target"],
  ["compare redis://127.0.0.1 orders/1", "target"],
])("`%s` advises --admin for a password that no Secret has, and enters the table with it", async (line, side) => {
  await expect(run(line)).rejects.toThrow("or pass --admin");
  const address = { user: "admin", password: "that of demo-admin", table: "orders", database: 1 };
  expect(await run(`${line} --admin`)).toMatchObject({ [side]: address });
});

test("the status notes that the cluster has only one manager", async () => {
  expect((await createCluster().listFindings()).map(({ reason }) => reason)).toContain("SingleManager");
});
