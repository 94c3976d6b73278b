/**
 * Tests the operator on a real API server with clusters that keep their metadata in an external etcd, which the test runs.
 * The operator must report each problem with that etcd, and recover once it is fixed.
 */

import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { askEtcd, type Etcd, type EtcdTls, hasEtcd, startEtcd } from "../../support/managers/etcd.ts";
import { EtcdMembersGround } from "../../support/managers/etcd-members.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import {
  type Condition,
  type Custom,
  conditionOf,
  type Manifest,
  type OperatorPlace,
} from "../ground/operator-ground.ts";

const API = "pika.io/v1alpha1";
const PREFIX = "/pika/team/shared";

/** Returns the manifests of a cluster with one node and one manager, and of one table. */
function shop(name: string, external: object): Manifest[] {
  const spec = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { external } };
  const table = { clusterRef: { name }, slots: 4, replicas: 1, leaders: "Spread" };
  return [
    { apiVersion: API, kind: "PikaCluster", metadata: { name }, spec },
    { apiVersion: API, kind: "PikaTable", metadata: { name: `${name}-orders` }, spec: table },
  ];
}

describe.runIf(hasControlPlane() && hasEtcd())("the operator with an external etcd", () => {
  const ground = useLastingGround();
  let place: OperatorPlace;
  const stops: (() => Promise<void>)[] = [];
  beforeEach(async () => {
    place = await ground.place();
    await place.operator();
  });
  afterEach(async () => {
    await ground.end();
    for (const stop of stops.splice(0)) await stop();
  }, 60_000);

  /** Prepares a single-member etcd without starting it. Start it with `bootstrap`, and restart it with `kill` and `start`. */
  const plainEtcd = async () => {
    const etcd = await EtcdMembersGround.make(1);
    stops.push(() => etcd.stop());
    const [url = ""] = etcd.endpoints;
    return { etcd, url };
  };
  const ready = async (name: string): Promise<Custom> => {
    await place.ready("pikatables", `${name}-orders`);
    const cluster = await place.ready("pikaclusters", name);
    expect(conditionOf(cluster, "Available")).toMatchObject({ status: "True", reason: "AllSlotsLed" });
    expect(conditionOf(cluster, "Reconciling") ?? conditionOf(cluster, "Stalled")).toBeUndefined();
    return cluster;
  };
  /** Waits until the cluster is blocked for this reason, and returns its Reconciling condition. */
  const hindered = async (name: string, reason: string): Promise<Condition> => {
    const cluster = await place.until("pikaclusters", name, { type: "Reconciling", status: "True", reason });
    expect(conditionOf(cluster, "Ready")).toMatchObject({ reason });
    expect(conditionOf(cluster, "Ready")?.status).not.toBe("True");
    // While the managers are unavailable, the operator cannot know whether the slots have leaders.
    expect(conditionOf(cluster, "Available")).toMatchObject({ status: "Unknown", reason: "ManagerUnavailable" });
    return conditionOf(cluster, "Reconciling") as Condition;
  };
  /**
   * Waits for EtcdUnavailable with a message that matches `cause`.
   * An earlier message may report a timeout instead, so this polls.
   */
  const unavailable = async (cause: RegExp): Promise<void> => {
    const message = async () => conditionOf(await place.custom("pikaclusters", "shop"), "Reconciling")?.message ?? "";
    await expect.poll(message, { timeout: 150_000 }).toMatch(cause);
    await hindered("shop", "EtcdUnavailable");
  };
  /** Returns the UID and the input hash of the manager's pod. */
  const managerPod = async () => {
    const { metadata } = await place.api.get<KubeObject>(place.path("v1", "pods", "shop-manager-0"));
    return { uid: metadata.uid, inputs: metadata.annotations?.["pika.io/input-hash"] };
  };
  /** Creates or replaces a Secret, so that it has exactly these keys. */
  const secret = async (name: string, texts: Record<string, string>): Promise<void> => {
    const data = Object.entries(texts).map(([key, text]) => [key, Buffer.from(text).toString("base64")]);
    const manifest = { apiVersion: "v1", kind: "Secret", metadata: { name }, data: Object.fromEntries(data) };
    await place.apply([manifest]);
  };

  test("reports an unreachable endpoint, and the cluster becomes ready whenever etcd answers again", async () => {
    const { etcd, url } = await plainEtcd();
    await place.apply(shop("shop", { endpoints: [url] }));
    expect((await hindered("shop", "EtcdUnavailable")).message).toContain(`etcd at ${url} does not answer`);
    await etcd.bootstrap();
    const { status } = await ready("shop");

    await etcd.kill("m-0");
    expect((await hindered("shop", "EtcdUnavailable")).message).toContain(`etcd at ${url} does not answer`);
    const down = await place.custom("pikaclusters", "shop");
    expect(down.status).toMatchObject({ clusterID: status?.clusterID, slots: { summary: "4/4" } });
    etcd.start("m-0");
    await etcd.allHealthy();
    expect((await ready("shop")).status?.clusterID).toBe(status?.clusterID);
  }, 200_000);

  test("refuses a key prefix that holds another cluster's metadata, and offers adoption or another prefix", async () => {
    const [{ etcd, url }, other] = [await plainEtcd(), await plainEtcd()];
    await Promise.all([etcd.bootstrap(), other.etcd.bootstrap()]);
    await place.apply(shop("first", { endpoints: [url], prefix: PREFIX }));
    const first = await ready("first");
    await place.apply(shop("second", { endpoints: [url], prefix: PREFIX }));
    const { message } = await hindered("second", "AdoptionMismatch");
    const second = await place.custom("pikaclusters", "second");
    expect(second.status?.clusterID).toMatch(/^[0-9a-f]{32}$/);
    expect(message).toContain(`pika.io/adopt=${first.status?.clusterID}`);
    expect(message).toContain(
      "If that cluster still runs, or you want an empty one, set another spec.etcd.external.prefix",
    );
    await place.edit("pikaclusters", "second", { spec: { etcd: { external: { endpoints: [other.url] } } } });
    expect((await ready("second")).status?.clusterID).toBe(second.status?.clusterID);
    expect((await ready("first")).status?.clusterID).toBe(first.status?.clusterID);
  }, 200_000);

  test("refuses a switch to an empty etcd, until the spec names the original etcd again", async () => {
    const [right, empty] = [await plainEtcd(), await plainEtcd()];
    await Promise.all([right.etcd.bootstrap(), empty.etcd.bootstrap()]);
    await place.apply(shop("shop", { endpoints: [right.url], prefix: PREFIX }));
    const clusterID = (await ready("shop")).status?.clusterID;
    const use = (url: string) =>
      place.edit("pikaclusters", "shop", { spec: { etcd: { external: { endpoints: [url] } } } });
    await use(empty.url);
    const lost = await place.until("pikaclusters", "shop", { type: "Stalled", status: "True", reason: "MetadataLost" });
    expect(conditionOf(lost, "Ready")).toMatchObject({ status: "False", reason: "MetadataLost" });
    expect(conditionOf(lost, "Stalled")?.message).toContain(
      `the metadata under ${PREFIX} are gone, but cluster ${clusterID} is expected there`,
    );
    await use(right.url);
    expect((await ready("shop")).status?.clusterID).toBe(clusterID);
  }, 200_000);

  describe("with TLS", () => {
    let tls: EtcdTls;
    let url = "";
    let authority: TestCa;
    let etcd: Etcd;
    const expired = { fromDays: -9, untilDays: -2 };
    beforeEach(async () => {
      authority = await TestCa.create("etcd");
      tls = { ca: authority.ca, server: await authority.issue("server"), client: await authority.issue("manager") };
      etcd = await startEtcd(tls);
      stops.push(() => etcd.stop());
      url = etcd.url;
      await place.apply(shop("shop", { endpoints: [url], tlsSecretRef: { name: "etcd-tls" } }));
    });
    const pair = () => ({ "tls.crt": tls.client.cert, "tls.key": tls.client.key });

    test("etcd is not trusted until the Secret has the right CA", async () => {
      const stranger = await TestCa.create("etcd");
      await secret("etcd-tls", { "ca.crt": stranger.ca, ...pair() });
      await unavailable(/etcd at https:\S+ does not answer: .*certificate/);
      const before = await managerPod();
      await secret("etcd-tls", { "ca.crt": tls.ca, ...pair() });
      await ready("shop");
      expect(await managerPod()).toEqual(before);
    }, 200_000);

    test("a missing or malformed entry of the TLS Secret is reported by name, and the manager keeps running", async () => {
      const files = { "ca.crt": tls.ca, ...pair() };
      const { "tls.key": _, ...noKey } = files;
      const { "ca.crt": __, ...noAuthority } = files;
      const other = await authority.issue("other");
      const rows: readonly (readonly [data: Record<string, string>, reason: string, message: string])[] = [
        [noAuthority, "SecretNotFound", "Secret etcd-tls has no value for the key ca.crt"],
        [{ ...files, "ca.crt": "rubbish" }, "SecretInvalid", "in Secret etcd-tls ca.crt has no certificate in PEM"],
        [{ ...files, "tls.crt": tls.client.cert.slice(0, -60) }, "SecretInvalid", "tls.crt has no certificate in PEM"],
        [{ ...files, "tls.key": "rubbish" }, "SecretInvalid", "tls.key has no private key in PEM"],
        [noKey, "SecretInvalid", "tls.key is missing: it is required together with tls.crt"],
      ];
      const said = async (reason: string): Promise<string> => (await hindered("shop", reason)).message;
      expect(await said("SecretNotFound")).toBe("spec.etcd.external.tlsSecretRef: there is no Secret etcd-tls");
      const until = (reason: string, words: string) =>
        waitFor(async () => (await said(reason)).includes(words), { what: words });
      for (const [data, reason, words] of rows) {
        await secret("etcd-tls", data);
        await until(reason, words);
      }
      expect(await place.list("v1", "pods")).toEqual([]);
      await secret("etcd-tls", { ...files, "tls.key": other.key });
      expect(await said("EtcdUnavailable")).toMatch(/key values mismatch/);
      await secret("etcd-tls", files);
      await ready("shop");
      const before = await managerPod();
      for (const [data, reason] of rows) {
        await secret("etcd-tls", data);
        const cluster = await place.until("pikaclusters", "shop", { type: "Reconciling", status: "True", reason });
        expect(conditionOf(cluster, "Available")).toMatchObject({ status: "True" });
      }
      await secret("etcd-tls", files);
      await ready("shop");
      expect(await managerPod()).toEqual(before);
    }, 200_000);

    test("an expired etcd or manager certificate is reported as expired until it is replaced", async () => {
      // Install etcd's expired certificate before the Secret lets the manager start.
      // An existing connection would not notice the change.
      await etcd.show(await authority.issue("server", expired));
      await secret("etcd-tls", { "ca.crt": tls.ca, ...pair() });
      await unavailable(/etcd at https:\S+ does not answer: .*expired/);
      await etcd.show(tls.server);
      await ready("shop");
      const late = await authority.issue("manager", expired);
      await secret("etcd-tls", { "ca.crt": tls.ca, "tls.crt": late.cert, "tls.key": late.key });
      await unavailable(/expired/);
      await secret("etcd-tls", { "ca.crt": tls.ca, ...pair() });
      await ready("shop");
    }, 200_000);

    test("the cluster recovers once the client certificate that etcd requires is added to the Secret", async () => {
      await secret("etcd-tls", { "ca.crt": tls.ca });
      expect((await hindered("shop", "EtcdUnavailable")).message).toContain(`etcd at ${url} does not answer`);
      const before = await managerPod();
      await secret("etcd-tls", { "ca.crt": tls.ca, ...pair() });
      await ready("shop");
      expect((await managerPod()).inputs).not.toBe(before.inputs);
    }, 200_000);
  });

  test("reports a login that etcd rejects, and restarts the managers for a new user but not for a new password", async () => {
    const { etcd, url } = await plainEtcd();
    await etcd.bootstrap();
    await addUser(url);
    await place.apply(shop("shop", { endpoints: [url], prefix: PREFIX, authSecretRef: { name: "etcd-login" } }));
    const field = "spec.etcd.external.authSecretRef";
    expect((await hindered("shop", "SecretNotFound")).message).toBe(`${field}: there is no Secret etcd-login`);
    await secret("etcd-login", { username: "nobody" });
    const lacks = `${field}: Secret etcd-login has no value for the key password`;
    await waitFor(async () => (await hindered("shop", "SecretNotFound")).message === lacks, { what: lacks });
    await secret("etcd-login", { username: "nobody", password: "wrong" });
    await unavailable(/authentication failed/);
    const first = await managerPod();
    await secret("etcd-login", { username: "pika", password: "wrong" });
    const second = await waitFor(async () => {
      const pod = await managerPod().catch(() => undefined);
      return pod && pod.inputs !== first.inputs ? pod : undefined;
    });
    await unavailable(/authentication failed/);
    await secret("etcd-login", { username: "pika", password: "right" });
    await ready("shop");
    expect((await managerPod()).inputs).toBe(second.inputs);
    // Restart etcd, which invalidates the manager's auth token. The manager must log in again.
    await etcd.kill("m-0");
    expect((await hindered("shop", "EtcdUnavailable")).message).toContain("does not answer");
    etcd.start("m-0");
    await ready("shop");
  }, 200_000);
});

/** Enables authentication in etcd, and adds the user `pika`, who may read and write only the cluster's key prefix. */
async function addUser(url: string): Promise<void> {
  const key = (text: string) => Buffer.from(text).toString("base64");
  for (const [path, body] of [
    ["user/add", { name: "root", password: "r" }],
    ["user/grant", { user: "root", role: "root" }],
    ["user/add", { name: "pika", password: "right" }],
    ["role/add", { name: "pika" }],
    ["role/grant", { name: "pika", perm: { permType: 2, key: key(`${PREFIX}/`), range_end: key(`${PREFIX}0`) } }],
    ["user/grant", { user: "pika", role: "pika" }],
    ["enable", {}],
  ] as const) {
    expect(await askEtcd(`${url}/v3/auth/${path}`, { body })).not.toContain("error");
  }
}
