/** Follows the changelog's upgrade steps under writes, from the operator and a cluster of the previous release with open tables. */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PREVIOUS_RELEASE, THIS_RELEASE } from "../../node/base/transitions.ts";
import { CHART } from "../chart/helm.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { pikaCluster, pikaTable, SMALL, secretWith } from "../kube/ground/manifests.ts";
import { Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { NEWEST_RELEASE } from "../releases/releases.ts";

const OLD_IMAGE = `localhost/pika:${PREVIOUS_RELEASE.version}`;
const WHAT = "the upgrade steps";
const LOGIN = { table: "default", password: "chosen-before-the-upgrade" };
const PACE = { writers: 2, restMs: 20, timeoutMs: 10_000, seconds: 800 };

describe.runIf(hasCluster(WHAT) && hasCommit(NEWEST_RELEASE, WHAT))("a cluster of the previous release", () => {
  let copy: ProgramCopy;
  let stage: Stage;
  let place: StageNamespace;
  const editTable = (name: string, spec: object) =>
    place.kubectl(["patch", `pikatable/${name}`, "--type=merge", "-p", JSON.stringify({ spec })]);
  const listPods = () => place.kubectl(["get", "pods", "-l", "pika.io/cluster=demo", "-o=jsonpath={..metadata.uid}"]);

  async function installOperator(chart: string, image: string): Promise<void> {
    const [repository, tag] = image.split(":");
    const values = `image.repository=${repository},image.tag=${tag},etcdImage=${stage.images.etcd},replicas=1`;
    await stage.helm(["upgrade", "--install", "pika-operator", chart, "-n", SYSTEM, "--wait", "--set", values]);
  }

  beforeAll(async () => {
    copy = new ProgramCopy(NEWEST_RELEASE, ["charts", "package-lock.json"]);
    await copy.bundle();
    stage = await Stage.openOwn({ name: OLD_IMAGE, checkout: copy.path("") });
    await stage.createNamespace(SYSTEM);
    await installOperator(copy.path("charts/pika-operator"), OLD_IMAGE);
    place = await new StageNamespace(stage, "shop").create();
    const tables = ["default", "cache"].map((name) => pikaTable(name, { slots: 8 }));
    await place.apply(pikaCluster("demo", { ...SMALL, nodes: { replicas: 3 } }), ...tables);
    await place.ready("demo", ["default", "cache"]);
    await place.reachable("demo");
  }, 900_000);
  afterAll(async () => {
    await stage?.stop();
    copy?.remove();
  });

  test("gets a password and this release without an error for its clients", { timeout: 900_000 }, async () => {
    const client = await place.client("demo");
    const anonymous = await client.load("anonymous", PACE);
    const cache = await client.load("cache", { ...PACE, table: "cache", password: "any" });
    const pods = await listPods();
    await installOperator(CHART, stage.images.program);
    await place.edit("demo", { version: THIS_RELEASE.version, featureLevel: `${PREVIOUS_RELEASE.featureLevel}` });
    const { message } = await place.until("demo", { status: "False", reason: "OpenTables" });
    expect(message).toContain("(cache, default)");
    expect(await listPods()).toBe(pods);

    const loggedIn = await client.load("logged-in", { ...PACE, ...LOGIN });
    const before = await anonymous.stop();
    expect(before.errors).toEqual({});
    await place.apply(secretWith("default-password", { password: LOGIN.password }));
    await editTable("default", { passwordSecretRef: { name: "default-password", key: "password" } });
    await editTable("cache", { access: "Open", replication: "Asynchronous" });
    await place.until("demo", { type: "Updating", status: "True" });
    await place.ready("demo", ["default", "cache"]);
    expect(await place.status("demo")).toMatchObject({ version: THIS_RELEASE.version, tls: { mode: "Disabled" } });

    const [after, ofCache] = await Promise.all([loggedIn.stop(), cache.stop()]);
    expect([after.errorReplies, ofCache.errorReplies]).toEqual([{}, {}]);
    for (const report of [before, after]) expect(await client.faults(report, LOGIN)).toEqual([]);
    expect(await client.faults(ofCache, { table: "cache", password: "any" })).toEqual([]);
    expect(await client.redis("dbsize")).toMatch(/^NOAUTH/);
    expect(await place.kubectl(["get", "pikatable/default", "-o=jsonpath={.status.leaders}"])).toBe("Spread");
  });
});
