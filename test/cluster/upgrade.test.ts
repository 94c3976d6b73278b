/**
 * Upgrades a cluster that is too old for a rolling update, as docs/operations/upgrade.md describes.
 * The operator and the image of 0.5.0 create it, on LevelDB and with a held feature level.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { THIS_RELEASE } from "../../node/base/transitions.ts";
import { CHART } from "../chart/helm.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { pikaCluster, pikaTable } from "../kube/ground/manifests.ts";
import { Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";

const COMMIT = "1636d83f";
const OLD_IMAGE = "localhost/pika:0.5.0";
const WHAT = "the upgrade of a cluster of 0.5.0";
const PODS = "pika.io/cluster=demo";
const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

function passwords(table: string): object {
  return { apiVersion: "v1", kind: "Secret", metadata: { name: "passwords" }, stringData: { table, ann: "of-ann" } };
}

function orders(users: readonly object[]): object {
  const passwordSecretRef = { name: "passwords", key: "table" };
  return pikaTable("orders", { slots: 8, passwordSecretRef, users });
}

describe.runIf(hasCluster(WHAT) && hasCommit(COMMIT, WHAT))("a cluster of 0.5.0 under this operator", () => {
  let copy: ProgramCopy;
  let stage: Stage;
  let place: StageNamespace;
  const redis = (user: string, password: string, ...args: readonly string[]): Promise<string> =>
    place.redis("demo", "--user", user, "--pass", password, "--no-auth-warning", ...args);
  const readKeys = async (): Promise<string[]> => (await redis("orders", "second", "mget", ...KEYS)).split("\n");
  const list = (kinds: string, path: string): Promise<string> =>
    place.kubectl(["get", kinds, "-l", PODS, `-o=jsonpath={.items[*]${path}}`]);
  const listWorkloads = () => Promise.all([list("pods", ".metadata.uid"), list("statefulsets", ".spec")]);

  async function installOperator(chart: string, image: string): Promise<void> {
    const [repository, tag] = image.split(":");
    const values = `image.repository=${repository},image.tag=${tag},etcdImage=${stage.images.etcd},replicas=1`;
    await stage.helm(["upgrade", "--install", "pika-operator", chart, "-n", SYSTEM, "--wait", "--set", values]);
  }

  beforeAll(async () => {
    copy = new ProgramCopy(COMMIT, ["charts", "package-lock.json"]);
    await copy.bundle();
    stage = await Stage.openOwn({ name: OLD_IMAGE, checkout: copy.path("") });
    await stage.createNamespace(SYSTEM);
    await installOperator(copy.path("charts/pika-operator"), OLD_IMAGE);
    place = await new StageNamespace(stage, "shop").create();
    const cluster = {
      featureLevel: "5",
      nodes: { replicas: 2, storage: { engine: "LevelDB" } },
      manager: { replicas: 1 },
      etcd: { managed: { replicas: 1 } },
    };
    const ann = { name: "ann", passwordSecretRef: { name: "passwords", key: "ann" }, rules: "+@all ~*" };
    await place.apply(passwords("first"), pikaCluster("demo", cluster), orders([ann]));
    await place.ready("demo", ["orders"]);
    const write = () => redis("orders", "first", "mset", ...KEYS.flatMap((key) => [key, key]));
    await place.wait("the first write", async () => (await write()) === "OK");
  }, 900_000);
  afterAll(async () => {
    await stage?.stop();
    copy?.remove();
  });

  test("keeps its pods whatever the spec says, and still gets changed passwords and removed users", async () => {
    expect(await redis("orders_ann", "of-ann", "get", "key-0")).toBe("key-0");
    const before = await listWorkloads();
    await installOperator(CHART, stage.images.program);
    await place.until("demo", { status: "False", reason: "VersionTooOld" });
    await place.edit("demo", { nodes: { podTemplate: { labels: { edition: "2" } } } });
    await place.until("demo", { status: "False", reason: "VersionTooOld" });

    await place.apply(passwords("second"), orders([]));
    await place.wait("the new password", async () => (await readKeys()).join() === KEYS.join());
    const readAsAnn = () => redis("orders_ann", "of-ann", "get", "key-0");
    await place.wait("ann to be refused", async () => /NOAUTH|WRONGPASS/.test(await readAsAnn()));
    expect(await listWorkloads()).toEqual(before);
  });

  test("reaches this release with its data after it is suspended, given the version and resumed", async () => {
    const { version, featureLevel } = THIS_RELEASE;
    await place.edit("demo", { suspend: true });
    await place.podsGone(PODS);
    await place.edit("demo", { version, featureLevel: "", nodes: { storage: { engine: null } }, suspend: false });
    await place.ready("demo", ["orders"]);
    const status = await place.status("demo");
    expect(status).toMatchObject({ version, nodes: { updated: 2 } });
    expect(status).toMatchObject({ featureLevel: expect.toBeOneOf([featureLevel - 1, featureLevel].map(String)) });
    expect(await list("pods", ".spec.containers[*].image")).not.toContain(OLD_IMAGE);
    await place.wait("the keys", async () => (await readKeys()).join() === KEYS.join());
    expect(await redis("orders", "second", "set", "after", "upgrade")).toBe("OK");
  });
});
