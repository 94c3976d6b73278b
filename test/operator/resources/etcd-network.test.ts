/** A real etcd with the options that the operator renders: it is reachable over IPv6, and through a sidecar proxy. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { configFileOf, type EtcdFlags } from "../../../operator/manager/member/core/start.ts";
import { certificateNames, etcdPeerName } from "../../../operator/resources/certificates.ts";
import { PORTS, type Role } from "../../../operator/resources/child-names.ts";
import { etcdSet } from "../../../operator/resources/stateful-sets.ts";
import { freePort } from "../../support/free-port.ts";
import { etcdProgram, hasEtcd } from "../../support/managers/etcd.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { hasIPv6 } from "../../support/network/ipv6.ts";
import { makeSuiteFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const BLUEPRINT = {
  namespace: "team",
  name: "demo",
  clusterDomain: "cluster.local",
  clusterId: "0".repeat(32),
  spec: clusterSpec.parse({ nodes: {}, etcd: { managed: { replicas: 1 } } }),
  version: "0.3.0",
  image: "pika",
  etcdImage: "etcd",
  isBootstrapped: false,
  nodeFlags: {},
  etcdCas: undefined,
  hasEtcdCertificate: false,
};
/** The source address of connections that Istio's sidecar forwards. */
const SIDECAR = "127.0.0.6";

/** Returns the etcd member's rendered configuration, rewritten to use `folder`, free ports and loopback. */
function configurationIn(folder: string, ports: ReadonlyMap<number, number>): string {
  type Pod = { template: { spec: { initContainers: [{ args: string[] }] } } };
  const [{ args }] = (etcdSet(BLUEPRINT, { replicas: 1 }).object.spec as Pod).template.spec.initContainers;
  const flags = (args[args.indexOf("--etcd-flags") + 1] ?? "")
    .replaceAll("$(POD_NAME)", "demo-etcd-0")
    .replaceAll(/demo-etcd-0\.[\w.-]+/g, "127.0.0.1")
    .replaceAll(/:(23\d\d)/g, (_all, port: string) => `:${ports.get(Number(port))}`)
    .replaceAll(/"\/(etc\/pika\/tls|data)\//g, `"${folder}/`);
  return configFileOf(JSON.parse(flags) as EtcdFlags);
}

/** Sends a GET, and returns the status code or the error message. */
function ask(client: Pick<typeof https, "get">, options: https.RequestOptions): Promise<number | string> {
  return new Promise((resolve) => {
    const request = client.get({ ...options, agent: false }, (answer) => resolve(answer.resume().statusCode ?? 0));
    request.once("error", (error) => resolve(error.message));
  });
}

describe.runIf(hasEtcd())("the managed etcd", () => {
  const folder = makeSuiteFolder();
  const ports = new Map<number, number>();
  let authority: TestCa;
  let stop: (() => Promise<unknown>) | undefined;
  const identityOf = (role: Role) => authority.identity(role, { names: [...certificateNames(BLUEPRINT, role)] });
  const askAs = async (role: Role, port: number, where: https.RequestOptions) => {
    const tls = { ...(await identityOf(role)), servername: etcdPeerName(BLUEPRINT) };
    return ask(https, { ...tls, ...where, port: ports.get(port), path: "/version" });
  };
  const askHealth = (host: string) => ask(http, { host, port: ports.get(PORTS.etcdHttp), path: "/health" });

  beforeAll(async () => {
    authority = await TestCa.create("ca");
    const { ca, cert, key } = await identityOf("etcd");
    for (const port of [PORTS.etcdClient, PORTS.etcdPeer, PORTS.etcdHttp]) ports.set(port, await freePort());
    const files = { "ca.crt": ca, "tls.crt": cert, "tls.key": key, "etcd.json": configurationIn(folder, ports) };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    const etcd = spawn(etcdProgram(), [`--config-file=${folder}/etcd.json`], { stdio: "ignore" });
    const ended = once(etcd, "exit");
    stop = () => {
      etcd.kill("SIGKILL");
      return ended;
    };
    await waitFor(async () => (await askHealth("127.0.0.1")) === 200, { timeoutMs: 50_000, what: "etcd" });
  }, 60_000);
  afterAll(async () => {
    await stop?.();
  });

  test.runIf(hasIPv6("etcd on IPv6"))("listens on IPv6 on all three ports", async () => {
    expect(await askHealth("::1")).toBe(200);
    expect(await askAs("manager", PORTS.etcdClient, { host: "::1" })).toBe(200);
    expect(await askAs("etcd", PORTS.etcdPeer, { host: "::1" })).toBe(200);
  });

  test("accepts a peer connection through a mesh sidecar with an etcd member's certificate, but not with a Pika node's", async () => {
    const throughSidecar = { host: "127.0.0.1", localAddress: SIDECAR };
    expect(await askAs("etcd", PORTS.etcdPeer, throughSidecar)).toBe(200);
    expect(await askAs("node", PORTS.etcdPeer, throughSidecar)).toEqual(expect.any(String));
  });
});
