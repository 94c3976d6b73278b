/**
 * Tests internal TLS on a whole Kubernetes: which certificates each port accepts, and the renewal of certificates and of the CA
 * on a running cluster. A pod sees a change to a mounted Secret only after about a minute.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasCluster } from "../kube/cluster/needs.ts";
import type { KubeObject } from "../kube/control-plane/kube-api.ts";
import type { Values } from "../kube/ground/object-shapes.ts";
import { PROGRAM_LAYOUT } from "../kube/images/layout.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { waitFor } from "../support/wait-for.ts";

const NAMESPACE = "secure";
const ROLES = ["etcd", "manager", "node", "operator"] as const;
const AWHILE = { timeoutMs: 60_000 };
type Role = (typeof ROLES)[number];

interface Pod extends KubeObject {
  readonly status: { readonly containerStatuses?: readonly { readonly restartCount: number }[] };
}

/**
 * A script that requests /version, and prints the HTTP status or the error. `material` has the TLS options as PEM texts.
 * If it is undefined, the script uses plain HTTP.
 */
const ASK = (host: string, port: number, material: object | undefined): string => `
const material = ${JSON.stringify(material) ?? "undefined"};
const { get } = require(material ? "node:https" : "node:http");
const request = get({ host: "${host}", port: ${port}, path: "/version", timeout: 3000, ...material }, (answer) => {
  console.log(answer.statusCode);
  process.exit(0);
});
request.once("timeout", () => request.destroy(new Error("no answer")));
request.once("error", (error) => { console.log(error.code ?? error.message); process.exit(0); });`;

/** A script that prints the fingerprint of the certificate that a port serves. */
const PRINT_FINGERPRINT = (host: string, port: number): string => `
const socket = require("node:tls").connect({ host: "${host}", port: ${port}, rejectUnauthorized: false }, () => {
  console.log(socket.getPeerCertificate().fingerprint256);
  process.exit(0);
});
socket.once("error", (error) => { console.log(error.code ?? error.message); process.exit(0); });`;

describe.runIf(hasCluster())("internal TLS on a full Kubernetes cluster", () => {
  let stage: OwnStage;
  let place: StageNamespace;
  const redis = (...args: readonly string[]): Promise<string> => place.redis("demo", ...args);
  const host = (role: "etcd" | "manager" | "nodes", index: number): string =>
    `demo-${role}-${index}.demo-${role}.${NAMESPACE}.svc.cluster.local`;
  const runIn = async (pod: string, script: string): Promise<string> =>
    (await place.kubectl(["exec", pod, "--", PROGRAM_LAYOUT.node, "-e", script])).trim();
  const secret = (name: string): Promise<Values> =>
    stage.cluster.api.get<Values>(`/api/v1/namespaces/${NAMESPACE}/secrets/${name}`);
  const textsOf = async (name: string): Promise<Record<string, string>> => {
    const { data } = await secret(name);
    return Object.fromEntries(
      Object.entries(data ?? {}).map(([key, value]) => [key, Buffer.from(value, "base64").toString()]),
    );
  };
  const materialOf = async (role: Role) => {
    const { "ca.crt": ca, "tls.crt": cert, "tls.key": key } = await textsOf(`demo-tls-${role}`);
    return { ca, cert, key };
  };
  const fingerprintOf = async (role: Role): Promise<string> => {
    const { X509Certificate } = await import("node:crypto");
    return new X509Certificate((await materialOf(role)).cert ?? "").fingerprint256;
  };
  /** Returns each pod's UID and restart counts, by pod name. Any restart changes the result. */
  const livesOf = async (component?: string): Promise<Record<string, string>> => {
    const pods = await stage.cluster.api.list<Pod>(`/api/v1/namespaces/${NAMESPACE}/pods`);
    const own = pods.filter(({ metadata: { labels } }) => {
      return component === undefined || labels?.["app.kubernetes.io/component"] === component;
    });
    return Object.fromEntries(
      own.map(({ metadata, status }) => [
        metadata.name,
        `${metadata.uid} ${status.containerStatuses?.map(({ restartCount }) => restartCount).join()}`,
      ]),
    );
  };
  /**
   * Starts a loop of writes and reads.
   * The returned function stops the loop, and returns the wrong replies and the number of rounds.
   */
  const useMeanwhile = () => {
    let isOver = false;
    const faults: string[] = [];
    let count = 0;
    const work = (async () => {
      for (; !isOver; count++) {
        const said = await redis("set", `key:${count % 50}`, String(count)).catch(String);
        if (said !== "OK") faults.push(said);
        const read = await redis("get", `key:${count % 50}`).catch(String);
        if (read !== String(count)) faults.push(read);
      }
    })();
    return async () => {
      isOver = true;
      await work;
      return { faults, count };
    };
  };
  /** Waits until all three pods of the role serve the certificate that is in the role's Secret. */
  const isShown = async (role: "etcd" | "manager", port: number): Promise<void> => {
    const wanted = await fingerprintOf(role);
    for (const index of [0, 1, 2]) {
      const shown = () => runIn("demo-manager-0", PRINT_FINGERPRINT(host(role, index), port));
      await waitFor(async () => (await shown()) === wanted, {
        timeoutMs: 150_000,
        what: `${role} ${index} to show it`,
      });
    }
  };
  const areIssuedAgain = async (old: readonly string[]): Promise<void> => {
    const isNew = async () => {
      const now = await Promise.all(ROLES.map((role) => fingerprintOf(role).catch(() => "")));
      return now.every((fingerprint, i) => fingerprint !== "" && fingerprint !== old[i]);
    };
    await waitFor(isNew, { ...AWHILE, what: "all certificates to be issued again" });
  };
  /** Backdates a timestamp annotation on a Secret, so that the operator treats a waiting period of hours or days as over. */
  const age = async (name: string, annotation: string): Promise<void> => {
    const since = `pika.io/${annotation}=2020-01-01T00:00:00.000Z`;
    await place.kubectl(["annotate", "--overwrite", `secret/${name}`, since]);
  };

  beforeAll(async () => {
    stage = await Stage.openInstalled();
    place = await new StageNamespace(stage, NAMESPACE).create();
    await place.applyExample("quickstart.yaml");
    await place.kubectl(["patch", "pikatable/default", "--type=merge", "-p", '{"spec":{"access":"Open"}}']);
    await place.ready("demo", ["default", "orders"]);
    await waitFor(async () => (await redis("ping")) === "PONG");
  });
  afterAll(() => stage?.stop());

  test("etcd accepts only clients with a manager's or an etcd member's certificate", async () => {
    const ask = async (role: Role | undefined): Promise<string> =>
      runIn("demo-manager-0", ASK(host("etcd", 1), 2379, role && (await materialOf(role))));
    expect(await ask("manager")).toBe("200");
    expect(await ask("etcd")).toBe("200");
    for (const stranger of [undefined, "node", "operator"] as const) expect(await ask(stranger)).not.toMatch(/^\d+$/);
    const { ca } = await materialOf("manager");
    expect(await runIn("demo-manager-0", ASK(host("etcd", 1), 2379, { ca }))).not.toMatch(/^\d+$/);
  });

  test("no internal port serves plaintext", async () => {
    for (const [pod, at, port] of [
      ["demo-manager-0", host("manager", 1), 9230],
      ["demo-manager-0", host("etcd", 1), 2379],
      ["demo-nodes-0", host("nodes", 1), 9222],
    ] as const) {
      expect(await runIn(pod, ASK(at, port, undefined))).not.toMatch(/^2\d\d$/);
    }
    const shown = async (pod: string, at: string, port: number) => runIn(pod, PRINT_FINGERPRINT(at, port));
    expect(await shown("demo-manager-0", host("manager", 1), 9230)).toBe(await fingerprintOf("manager"));
    expect(await shown("demo-nodes-0", host("nodes", 1), 9222)).toBe(await fingerprintOf("node"));
    expect(await shown("demo-nodes-0", host("manager", 1), 9230)).toBe(await fingerprintOf("manager"));
  });

  test("only a pod's own group can read its private key", async () => {
    const script = 'console.log((require("node:fs").statSync("/etc/pika/tls/tls.key").mode & 0o777).toString(8))';
    expect(await runIn("demo-manager-0", script)).toBe("440");
  });

  test("deleted certificates are reissued, and the pods serve the new ones without restarting", async () => {
    const before = await livesOf();
    const old = await Promise.all(ROLES.map(fingerprintOf));
    const end = useMeanwhile();
    await place.kubectl(["delete", "secret", ...ROLES.map((role) => `demo-tls-${role}`)]);
    await areIssuedAgain(old);
    await isShown("etcd", 2379);
    await isShown("manager", 9230);
    await place.ready("demo");
    const { faults, count } = await end();
    expect(faults).toEqual([]);
    expect(count).toBeGreaterThan(10);
    expect(await livesOf()).toEqual(before);
  }, 400_000);

  test("a CA rotation proceeds in steps and restarts only etcd, one member at a time", async () => {
    const others = async () => ({ ...(await livesOf("manager")), ...(await livesOf("node")) });
    const [before, etcdBefore] = [await others(), await livesOf("etcd")];
    const end = useMeanwhile();
    await place.kubectl(["delete", "secret", "demo-ca"]);
    const bundleSize = async () => ((await materialOf("etcd")).ca?.match(/BEGIN/g) ?? []).length;
    await waitFor(async () => (await bundleSize()) === 2, { ...AWHILE, what: "the next authority in the bundles" });
    const isRenewed = async (lives: Record<string, string>) => {
      const now = await livesOf("etcd");
      return Object.keys(now).length === 3 && Object.entries(now).every(([pod, life]) => lives[pod] !== life);
    };
    await waitFor(() => isRenewed(etcdBefore), { timeoutMs: 170_000, what: "etcd to be renewed" });
    await place.ready("demo");
    const old = await Promise.all(ROLES.map(fingerprintOf));
    for (const role of ROLES) await age(`demo-tls-${role}`, "authorities-since");
    await areIssuedAgain(old);
    expect((await textsOf("demo-ca"))["previous.crt"]).toBeDefined();
    await isShown("etcd", 2379);
    const etcdThen = await livesOf("etcd");
    await age("demo-ca", "previous-until");
    await waitFor(async () => (await bundleSize()) === 1, { ...AWHILE, what: "the previous authority to be dropped" });
    await waitFor(() => isRenewed(etcdThen), { timeoutMs: 170_000, what: "etcd to be renewed" });
    await place.ready("demo");
    const { faults } = await end();
    expect(faults).toEqual([]);
    expect(await others()).toEqual(before);
  }, 600_000);
});
