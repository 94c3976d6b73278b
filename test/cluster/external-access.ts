/** Tests a Redis Cluster client that runs outside the pod network, and reaches each Pika node through its NodePort. */

import { expect } from "vitest";
import type { Cluster } from "../kube/cluster/cluster.ts";
import type { StageNamespace } from "../kube/stage/stage-namespace.ts";

interface ExternalAddress {
  readonly node: string;
  readonly host: string;
  readonly port: number;
}

/** A script that reads the keys with an ioredis cluster client. It prints their values and the masters that it connected to. */
const CLIENT = `
  const [module, host, port, ...keys] = process.argv.slice(1);
  const client = new (require(module).Cluster)([{ host, port: Number(port) }], { clusterRetryStrategy: () => null });
  Promise.all(keys.map((key) => client.get(key))).then((values) => {
    const used = client.nodes("master").filter(({ status }) => status === "ready");
    console.log(JSON.stringify({ values, masters: used.map(({ options }) => options.host + ":" + options.port).sort() }));
    client.disconnect();
  });`;

/**
 * Enables NodePort addresses on the cluster `demo`, checks that clients can follow them, and reverts the change.
 * The cluster must have three nodes that all lead slots of the table `default`.
 * @param keys existing keys, each with the value `value of KEY`.
 */
export async function followNodePorts(cluster: Cluster, place: StageNamespace, keys: readonly string[]): Promise<void> {
  const route = (clientRouting: string) =>
    place.kubectl(["patch", "pikatable/default", "--type=merge", "-p", JSON.stringify({ spec: { clientRouting } })]);
  const listPods = async () => (await place.pods("node")).map(({ metadata }) => metadata.uid);
  const pods = await listPods();
  await route("Redirect");
  await place.edit("demo", { service: { announce: { type: "NodePort" } }, tls: { mode: "Preferred" } });
  await place.ready("demo", ["default"]);
  const { externalAddresses = [] } = (await place.status("demo")) as { externalAddresses?: ExternalAddress[] };
  const addresses = externalAddresses.map(({ host, port }) => `${host}:${port}`).sort();
  expect(addresses).toEqual(Array(3).fill(expect.stringMatching(/^[\d.]+:3\d{4}$/)));

  const redis = ({ host, port }: ExternalAddress, ...args: readonly string[]) =>
    cluster.tree.run(["timeout", "10", "redis-cli", "-h", host, "-p", `${port}`, ...args]);
  for (const address of externalAddresses) {
    // kube-proxy may open the node port after the operator has reported it.
    const lines = await place.wait(`the node port of ${address.node}`, () => redis(address, "cluster", "nodes"));
    expect(lines).toMatch(new RegExp(` ${address.host}:${address.port}@\\d+ myself`));
  }
  const [seed] = externalAddresses as [ExternalAddress];
  const ioredis = new URL(import.meta.resolve("ioredis")).pathname;
  const printed = await cluster.tree.run([process.execPath, "-e", CLIENT, ioredis, seed.host, `${seed.port}`, ...keys]);
  expect(JSON.parse(printed)).toEqual({ values: keys.map((key) => `value of ${key}`), masters: addresses });
  const replies = await Promise.all(keys.slice(0, 12).map((key) => redis(seed, "get", key)));
  const targets = replies.flatMap((reply) => /^MOVED \d+ (\S+)/.exec(reply)?.[1] ?? []);
  expect(targets.length).toBeGreaterThan(0);
  expect(addresses).toEqual(expect.arrayContaining(targets));
  expect((await place.redis("demo", "cluster", "nodes")).match(/\.svc\.cluster\.local:6379@/g)).toHaveLength(3);

  await route("Forward");
  await place.edit("demo", { service: { announce: null } });
  await place.ready("demo", ["default"]);
  expect(await listPods()).toEqual(pods);
}
