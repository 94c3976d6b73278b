/**
 * Follows the changelog's upgrade steps under writes, from the operator and two clusters of the previous release.
 * `shop` has a synchronous table with a password, an open cache, and a backup. `spare` has a standby. Each test builds on the previous ones.
 */

import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { PREVIOUS_RELEASE, THIS_RELEASE } from "../../node/base/transitions.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import { CHART } from "../chart/helm.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { pikaCluster, pikaResource, pikaTable, SMALL, secretWith } from "../kube/ground/manifests.ts";
import type { ClientPod, FinishedLoad, RunningLoad } from "../kube/stage/client-pod.ts";
import { type OwnStage, Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { NEWEST_RELEASE } from "../releases/releases.ts";
import { hasS3Server, type S3Server, startS3Server } from "../support/backup/s3-server.ts";

const OLD_IMAGE = `localhost/pika:${PREVIOUS_RELEASE.version}`;
const HELD_LEVEL = `${PREVIOUS_RELEASE.featureLevel}`;
const WHAT = "the upgrade steps";
const LOGIN = { table: "default", password: "chosen-before-the-upgrade" };
const CACHE = { table: "cache", password: "any" };
const STANDBY = { host: "demo.spare.svc.cluster.local", table: "standby", password: "any" };
const PACE = { writers: 2, restMs: 50, timeoutMs: 10_000, seconds: 3000 };
/** A feature level rises after ten healthy minutes. */
const LONG = { timeout: 1_800_000 };

const canRun = hasCluster(WHAT) && hasCommit(NEWEST_RELEASE, WHAT) && hasS3Server();

describe.runIf(canRun)("a cluster of the previous release", () => {
  let copy: ProgramCopy;
  let s3: S3Server;
  let stage: OwnStage;
  let shop: StageNamespace;
  let spare: StageNamespace;
  let client: ClientPod;
  let before: FinishedLoad;
  let loggedIn: RunningLoad;
  let cache: RunningLoad;

  const readStatus = (table: string, field: string) =>
    shop.kubectl(["get", `pikatable/${table}`, `-o=jsonpath={.status.${field}}`]);
  const listPods = () =>
    stage.kubectl(["get", "pods", "-A", "-l=pika.io/cluster=demo", "-o=jsonpath={..metadata.uid}"]);
  const awaitLevel = (place: StageNamespace) =>
    place.kubectl([
      "wait",
      `--for=jsonpath={.status.featureLevel}=${MAX_FEATURE_LEVEL}`,
      "--timeout=14m",
      "pikacluster/demo",
    ]);

  async function installOperator(chart: string, image: string): Promise<void> {
    const [repository, tag] = image.split(":");
    const values = `image.repository=${repository},image.tag=${tag},etcdImage=${stage.images.etcd},replicas=1`;
    await stage.helm(["upgrade", "--install", "pika-operator", chart, "-n", SYSTEM, "--wait", "--set", values]);
  }

  /** Waits until the rollout of a version has ended, and the standby has a write that was made afterwards. */
  async function awaitVersion(version: string): Promise<void> {
    await shop.until("demo", { type: "Updating", status: "True" });
    await shop.ready("demo", ["default", "cache"]);
    expect(await shop.status("demo")).toMatchObject({ version, featureLevel: HELD_LEVEL });
    await awaitStandby();
  }

  async function awaitStandby(): Promise<void> {
    const mark = `${Date.now()}`;
    expect(await client.redis("--no-auth-warning", "--pass", LOGIN.password, "set", "mark", mark)).toBe("OK");
    const login = ["-h", STANDBY.host, "--no-auth-warning", "--user", STANDBY.table, "--pass", STANDBY.password];
    await spare.wait("the standby to catch up", async () => (await client.redis(...login, "get", "mark")) === mark);
  }

  beforeAll(async () => {
    copy = new ProgramCopy(NEWEST_RELEASE, ["charts", "package-lock.json"]);
    await copy.bundle();
    s3 = await startS3Server();
    stage = await Stage.openOwn({ name: OLD_IMAGE, checkout: copy.path("") });
    await stage.createNamespace(SYSTEM);
    await installOperator(copy.path("charts/pika-operator"), OLD_IMAGE);
    shop = await new StageNamespace(stage, "shop").create();
    spare = await new StageNamespace(stage, "spare").create();
    const { url, region } = s3.location("shop");
    const endpoint = `http://${await stage.cluster.admit(s3.port)}`;
    const archive = { url, region, endpoint, credentialsSecretRef: { name: "s3" } };
    const credentials = secretWith("s3", s3.env);
    const tables = [
      secretWith("default-password", { password: LOGIN.password }),
      pikaTable("default", {
        slots: 8,
        leaders: "Spread",
        passwordSecretRef: { name: "default-password", key: "password" },
      }),
      pikaTable("cache", { slots: 8, access: "Open", replication: "Asynchronous" }),
    ];
    await shop.apply(
      credentials,
      pikaCluster("demo", { ...SMALL, nodes: { replicas: 3 }, backup: archive }),
      ...tables,
    );
    const standby = pikaTable("standby", { replicas: 1, access: "Open", replicaOf: { ...archive, table: "default" } });
    await spare.apply(credentials, pikaCluster("demo", SMALL), standby);
    await shop.ready("demo", ["default", "cache"]);
    await spare.ready("demo", ["standby"]);
    await shop.reachable("demo");
    client = await shop.client("demo");
  }, 900_000);
  afterAll(async () => {
    await stage?.stop();
    await s3?.stop();
    copy?.remove();
  });
  let hasFailed = false;
  beforeEach(({ skip, onTestFailed }) => {
    skip(hasFailed, "an earlier step has failed");
    onTestFailed(() => {
      hasFailed = true;
    });
  });

  test("gets this release while its level is held", LONG, async () => {
    const first = await client.load("before", { ...PACE, ...LOGIN });
    cache = await client.load("cache", { ...PACE, ...CACHE });
    const pods = await listPods();
    await installOperator(CHART, stage.images.program);
    loggedIn = await client.load("logged-in", { ...PACE, ...LOGIN });
    before = await first.stop();
    expect(before.errors).toEqual({});
    await shop.apply(pikaResource("PikaBackup", "before", { clusterRef: { name: "demo" } }));
    await shop.until("before", { status: "True" }, "pikabackups");
    expect(await listPods()).toBe(pods);

    await spare.edit("demo", { version: THIS_RELEASE.version });
    await spare.until("demo", { type: "Updating", status: "True" });
    await spare.ready("demo", ["standby"]);
    await shop.edit("demo", { version: THIS_RELEASE.version, featureLevel: HELD_LEVEL });
    await awaitVersion(THIS_RELEASE.version);
    expect(await client.redis("dbsize")).toMatch(/^NOAUTH/);
  });

  test("is rolled back, keeps its password, and is upgraded again", LONG, async () => {
    await shop.edit("demo", { version: PREVIOUS_RELEASE.version });
    await awaitVersion(PREVIOUS_RELEASE.version);
    const images = await shop.kubectl(["get", "pods", "-l=pika.io/cluster=demo", "-o=jsonpath={..containers..image}"]);
    expect(new Set(images.split(" "))).toEqual(new Set([OLD_IMAGE, stage.images.etcd]));
    expect(await client.redis("dbsize")).toMatch(/^NOAUTH/);
    await shop.edit("demo", { version: THIS_RELEASE.version });
    await awaitVersion(THIS_RELEASE.version);
  });

  test("rises to the highest level once that is released, and its tables keep their modes", LONG, async () => {
    await awaitLevel(spare);
    await shop.edit("demo", { featureLevel: "" });
    await awaitLevel(shop);
    expect(await readStatus("default", "mode")).toBe("Synchronous");
    expect(await readStatus("cache", "mode")).toBe("Asynchronous");
  });

  test("has given its clients no error, and has every write in the tables, the standby and the backup", async () => {
    const [after, ofCache] = await Promise.all([loggedIn.stop(), cache.stop()]);
    process.stdout.write(`${after.operations} writes, with a longest wait of ${Math.round(after.longestWaitMs)} ms\n`);
    expect([after.errorReplies, ofCache.errorReplies]).toEqual([{}, {}]);
    expect(await client.faults(ofCache, CACHE)).toEqual([]);
    await awaitStandby();
    for (const place of [LOGIN, STANDBY])
      for (const report of [before, after]) expect(await client.faults(report, place)).toEqual([]);
    const restore = { table: "default", backup: "before" };
    await shop.apply(pikaTable("restored", { slots: 2, access: "Open", restore }));
    await shop.ready("demo", ["restored"]);
    expect(await client.faults(before, { table: "restored", password: "any" })).toEqual([]);
  });
});
