import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import type { TableLogin } from "../../../operator/cli/cluster-finder.ts";
import type { ClusterLink } from "../../../operator/plugin/cluster-link.ts";
import { KubernetesCluster } from "../../../operator/plugin/kubernetes-cluster.ts";
import { TestCa } from "../../support/network/certificates.ts";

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

test("a user needs the Secret with the nodes' key only if TLS is required and the login has no connection Secret", async () => {
  expect((await openAsTeam("Preferred")).address).toMatchObject({ isTls: false, password: "p" });
  await expect(openAsTeam("Required")).rejects.toThrow("missing right: demo-tls-clients");
});

const HOST = "demo.shop.svc.cluster.local";

/** Opens `orders` in a cluster that requires TLS, as a user who may read only `secrets`. The node listens on `port`. */
function openWithSecrets(
  secrets: Record<string, object>,
  {
    user,
    port = 1,
    requiresCertificate = false,
  }: { user?: string | undefined; port?: number; requiresCertificate?: boolean } = {},
) {
  const passwordSecretRef = { name: "orders", key: "k" };
  const spec = { passwordSecretRef, users: [{ name: "ann", passwordSecretRef, connectionSecret: "ann-connection" }] };
  const readable: Record<string, object> = { orders: { k: "p" }, ...secrets };
  const read = async (name: string) =>
    readable[name] ?? Promise.reject(new OperatingError("Forbidden", `missing right: ${name}`));
  const link = {
    name: "demo",
    object: { spec: {}, status: { tls: { clients: { mode: "Required", requiresCertificate } } } },
    kubectl: { scope: {} },
    listMembers: async () => [
      { metadata: { name: "orders" }, spec, status: { binding: { name: "orders-connection" } } },
    ],
    listPods: async () => [{ metadata: { name: "demo-nodes-0" }, status: { phase: "Running" } }],
    readSecret: read,
    readOwnSecret: read,
    relay: async () => ({ relay: { open: async () => {} }, port }),
  };
  return new KubernetesCluster(link as unknown as ClusterLink).openTable({ table: "orders", user } as TableLogin);
}

test.each([
  [undefined, "orders-connection"],
  ["ann", "ann-connection"],
])("where TLS is required, the user %s verifies the nodes with %s, and needs no key", async (user, name) => {
  const ca = await TestCa.create("ca");
  const node = createServer(await ca.issue("demo", { names: [HOST] }), (socket) => socket.on("error", () => {}).end());
  onTestFinished(() => void node.close());
  await once(node.listen(0, "127.0.0.1"), "listening");
  const { port } = node.address() as AddressInfo;
  const shakeHands = async (trusted: TestCa) => {
    const { address } = await openWithSecrets({ [name]: { "ca.crt": trusted.ca, host: HOST } }, { user, port });
    expect(address.isTls).toBe(true);
    const socket = connect({
      host: address.host,
      port: address.port,
      ca: address.ca,
      servername: address.tlsServerName,
    });
    await once(socket, "secureConnect").finally(() => socket.destroy());
  };
  await shakeHands(ca);
  await expect(shakeHands(await TestCa.create("other"))).rejects.toThrow("unable to verify");
});

test("a user without either Secret is told to ask for the one without the nodes' key", async () => {
  await expect(openWithSecrets({})).rejects.toThrow("missing right: orders-connection");
});

test("a connection Secret replaces neither a missing CA nor a client certificate", async () => {
  await expect(openWithSecrets({ "orders-connection": { host: HOST } })).rejects.toThrow("demo-tls-clients");
  const secrets = { "orders-connection": { "ca.crt": (await TestCa.create("ca")).ca, host: HOST } };
  await expect(openWithSecrets(secrets, { requiresCertificate: true })).rejects.toThrow(
    "requires a client certificate",
  );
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
