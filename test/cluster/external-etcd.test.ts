/**
 * Tests two clusters from examples/external-etcd.yaml on one external etcd. etcd requires TLS, a client certificate and a login,
 * which the pods get from Secrets. The tests stop and restart etcd, and recreate a deleted cluster from its metadata.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { hasCluster } from "../kube/cluster/needs.ts";
import { PROGRAM_LAYOUT } from "../kube/images/layout.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { TestCa } from "../support/network/certificates.ts";
import { waitFor } from "../support/wait-for.ts";

const NAMESPACE = "team";
const HOST = `store.${NAMESPACE}.svc.cluster.local`;
const LABELS = { app: "store" };
const TLS = "/etc/store";

interface Example {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: { readonly etcd: { readonly external: object } };
}

function secret(name: string, stringData: Readonly<Record<string, string>>): object {
  return { apiVersion: "v1", kind: "Secret", metadata: { name }, stringData };
}

/** Returns a pod spec that meets the Pod Security level `restricted`, and mounts the certificates and a data volume. */
function podOf(container: object): object {
  const securityContext = { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } };
  const volumeMounts = [
    { name: "tls", mountPath: TLS },
    { name: "data", mountPath: "/data" },
  ];
  return {
    securityContext: { runAsNonRoot: true, fsGroup: 65532, seccompProfile: { type: "RuntimeDefault" } },
    containers: [{ name: "main", securityContext, volumeMounts, ...container }],
    volumes: [{ name: "tls", secret: { secretName: "store-tls" } }],
  };
}

/** Returns the manifests of a StatefulSet with one pod, and of its Service. */
function serverOf(name: string, container: object): object[] {
  const metadata = { name, labels: LABELS };
  const resources = { requests: { storage: "1Gi" } };
  const claim = { metadata: { name: "data" }, spec: { accessModes: ["ReadWriteOnce"], resources } };
  const template = { metadata: { labels: { app: name } }, spec: podOf(container) };
  const selector = { matchLabels: { app: name } };
  const spec = { serviceName: name, replicas: 1, selector, template, volumeClaimTemplates: [claim] };
  const service = { selector: { app: name }, ports: [{ port: 2379 }] };
  return [
    { apiVersion: "apps/v1", kind: "StatefulSet", metadata, spec },
    { apiVersion: "v1", kind: "Service", metadata, spec: service },
  ];
}

/** A script that uses etcd's JSON gateway to create the users, limit `pika` to the prefix /pika/, and enable authentication. */
const MAKE_USERS = `
const { readFileSync } = require("node:fs");
const { request } = require("node:https");
const read = (name) => readFileSync("${TLS}/" + name);
const tls = { ca: read("ca.crt"), cert: read("tls.crt"), key: read("tls.key") };
const text = (value) => Buffer.from(value).toString("base64");
const post = (path, body) => new Promise((resolve, reject) => {
  const asked = request({ ...tls, host: "${HOST}", port: 2379, method: "POST", path: "/v3/" + path }, (answer) => {
    let said = "";
    answer.on("data", (chunk) => { said += chunk; });
    answer.on("end", () => answer.statusCode === 200 ? resolve() : reject(new Error(path + ": " + said)));
  });
  asked.on("error", reject);
  asked.end(JSON.stringify(body));
});
(async () => {
  await post("auth/user/add", { name: "root", password: "root" });
  await post("auth/role/add", { name: "root" });
  await post("auth/user/grant", { user: "root", role: "root" });
  await post("auth/user/add", { name: "pika", password: "change-me" });
  await post("auth/role/add", { name: "clusters" });
  const perm = { permType: "READWRITE", key: text("/pika/"), range_end: text("/pika0") };
  await post("auth/role/grant", { name: "clusters", perm });
  await post("auth/user/grant", { user: "pika", role: "clusters" });
  await post("auth/enable", {});
})();`;

describe.runIf(hasCluster())("an external etcd", () => {
  let stage: OwnStage;
  let place: StageNamespace;
  const redis = (...args: readonly string[]): Promise<string> => place.redis("shared", ...args);

  beforeAll(async () => {
    stage = await Stage.openInstalled();
    place = await new StageNamespace(stage, NAMESPACE).create();
    const authority = await TestCa.create("the platform team's");
    const { ca, cert, key } = await authority.identity("store", { names: [HOST, "store-0", "localhost"] });
    const client = await authority.identity("pika");
    await place.apply(
      secret("store-tls", { "ca.crt": ca, "tls.crt": cert, "tls.key": key }),
      secret("etcd-tls", { "ca.crt": ca, "tls.crt": client.cert, "tls.key": client.key }),
      secret("etcd-login", { username: "pika", password: "change-me" }),
      ...serverOf("store", {
        image: stage.images.etcd,
        imagePullPolicy: "Never",
        args: [
          "--name=store",
          "--data-dir=/data/etcd",
          "--listen-client-urls=https://0.0.0.0:2379",
          `--advertise-client-urls=https://${HOST}:2379`,
          "--client-cert-auth",
          ...[`--trusted-ca-file=${TLS}/ca.crt`, `--cert-file=${TLS}/tls.crt`, `--key-file=${TLS}/tls.key`],
        ],
      }),
      ...serverOf("tools", {
        image: stage.images.program,
        imagePullPolicy: "Never",
        command: [PROGRAM_LAYOUT.node, "-e", "setInterval(() => undefined, 1e6)"],
      }),
    );
    for (const name of ["store", "tools"]) await place.kubectl(["rollout", "status", `sts/${name}`, "--timeout=120s"]);
    const makeUsers = () => place.kubectl(["exec", "tools-0", "--", PROGRAM_LAYOUT.node, "-e", MAKE_USERS]);
    await waitFor(() => makeUsers().then(() => true), { timeoutMs: 60_000, what: "users" });
  });
  afterAll(() => stage?.stop());

  /**
   * Returns the example's manifests, changed to use the test's etcd.
   * @param name the cluster's name. The PikaTable's name and the etcd key prefix are derived from it.
   */
  const example = (name: string): readonly object[] => {
    const text = readFileSync(join(import.meta.dirname, "../../examples/external-etcd.yaml"), "utf8");
    return parseAllDocuments(text).map((document) => {
      const object = document.toJS() as Example;
      if (object.kind === "PikaTable")
        return {
          ...object,
          metadata: { name: `${name}-table` },
          spec: { clusterRef: { name }, tableName: "default", access: "Open" },
        };
      const ours = {
        endpoints: [`https://${HOST}:2379`],
        prefix: `/pika/${name}`,
        authSecretRef: { name: "etcd-login" },
      };
      const external = { ...object.spec.etcd.external, ...ours };
      return { ...object, metadata: { name }, spec: { ...object.spec, nodes: { replicas: 2 }, etcd: { external } } };
    });
  };

  test("stores the metadata of two clusters under separate prefixes", async () => {
    await place.apply(...example("shared"), ...example("other"));
    await place.ready("shared", ["shared-table"]);
    await place.ready("other", ["other-table"]);
    expect(await place.pods("etcd")).toEqual([]);
    expect(await redis("set", "k", "v")).toBe("OK");
    expect(await place.redis("other", "get", "k")).toBe("");
    expect((await place.status("shared")).clusterID).not.toBe((await place.status("other")).clusterID);
  }, 300_000);

  test("while etcd is down, clients are served and the status names the unreachable endpoint", async () => {
    await place.kubectl(["scale", "sts/store", "--replicas=0"]);
    const { message } = await place.until("shared", { status: "False", reason: "EtcdUnavailable" });
    expect(message).toContain(`https://${HOST}:2379`);
    expect(await redis("incr", "n")).toBe("1");
    await place.kubectl(["scale", "sts/store", "--replicas=1"]);
    await place.ready("shared", ["shared-table"]);
    await place.ready("other", ["other-table"]);
    expect(await redis("incr", "n")).toBe("2");
  }, 300_000);

  test("a cluster that was deleted with Retain is recreated with the same metadata and data", async () => {
    const { clusterID } = await place.status("shared");
    await place.kubectl(["delete", "pikacluster/shared", "--timeout=120s"]);
    await waitFor(async () => (await place.pods("node")).length === 2, { timeoutMs: 120_000, what: "its pods to go" });
    await place.apply(...example("shared"));
    await place.ready("shared", ["shared-table"]);
    expect((await place.status("shared")).clusterID).toBe(clusterID);
    expect(await redis("get", "n")).toBe("2");
  }, 300_000);
});
