/**
 * Follows "A deleted namespace" of docs/operations/gitops.md, with the commands of that page and of the operator's message.
 * `make test-long PART=kube-adoption` runs this file.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { type OwnStage, Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";

const PAGE = readFileSync(join(import.meta.dirname, "../../docs/operations/gitops.md"), "utf8");
const apiVersion = "pika.io/v1alpha1";
const storage = { storageClassName: "retained" };
const MANIFESTS = [
  {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name: "history" },
    spec: { ...storage, accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
  },
  {
    apiVersion,
    kind: "PikaCluster",
    metadata: { name: "main" },
    spec: {
      nodes: { replicas: 2, storage },
      manager: { replicas: 1 },
      etcd: { managed: { storage } },
      backup: { url: "file:///pika", volumeClaimName: "history" },
    },
  },
  {
    apiVersion,
    kind: "PikaTable",
    metadata: { name: "orders" },
    spec: { clusterRef: { name: "main" }, slots: 4, replicas: 2 },
  },
];

/** Returns the arguments of the first kubectl command in `text` that begins with `start`. Quoted arguments have no spaces. */
function commandOf(text: string, start: string): string[] {
  const line = present(new RegExp(`kubectl (${start}[^\`\\n]*)`).exec(text)?.[1], `the command kubectl ${start}`);
  return line.replaceAll("'", "").split(" ");
}

describe.runIf(hasCluster("the adoption of retained volumes"))("a deleted namespace", () => {
  let stage: OwnStage;
  let place: StageNamespace;

  const readPassword = async (secret: string) =>
    atob(await place.kubectl(["get", "secret", secret, "-o", "jsonpath={.data.password}"]));
  const listVolumes = async () => (await place.claims()).map(({ spec }) => spec.volumeName ?? "");
  /** Repeats a command over TLS until it has this reply. The Service may learn of a pod later than the operator. */
  const expectReply = (password: string, command: string, reply: string) =>
    place.wait(`${command} to return ${reply}`, async () => {
      const login = ["--tls", "--insecure", "--no-auth-warning", "--user", "orders", "--pass", password];
      return (await place.redis("main", ...login, ...command.split(" "))) === reply;
    });

  beforeAll(async () => {
    stage = await Stage.openInstalled();
    place = await new StageNamespace(stage, "shop").create();
  });
  afterAll(() => stage?.stop());

  test("comes back from its retained volumes, also without that of one etcd member", { timeout: 900_000 }, async () => {
    await place.apply(...MANIFESTS);
    await place.ready("main", ["orders"]);
    const { clusterID } = await place.status("main");
    const password = await readPassword("orders-connection");
    await place.until("main", { type: "BackupHealthy", status: "True" });
    // The claims are listed by name, so the first is that of etcd's member 0, and the last is the archive's.
    const [, ...volumes] = await listVolumes();
    expect(volumes).toHaveLength(5);
    await expectReply(password, "mset a 1 b 2 c 3", "OK");
    await place.end();

    const awaitPhase = (phase: string) =>
      stage.kubectl(["wait", "pv", ...volumes, `--for=jsonpath={.status.phase}=${phase}`, "--timeout=120s"]);
    await awaitPhase("Released");
    await stage.kubectl(commandOf(PAGE, "patch pv").flatMap((word) => (word === "VOLUME…" ? volumes : word)));
    await awaitPhase("Available");
    await place.create();
    await place.apply(...MANIFESTS);
    const { message } = await place.until("main", { type: "Reconciling", status: "True", reason: "AdoptionMismatch" });
    expect(await place.pods("node")).toEqual([]);
    await stage.kubectl(commandOf(message, "annotate"));
    await place.ready("main", ["orders"]);
    expect((await place.status("main")).clusterID).toBe(clusterID);
    expect((await listVolumes()).slice(1)).toEqual(volumes);
    await expectReply(password, "mget a b c", "1\n2\n3");
    await place.until("main", { type: "BackupHealthy", status: "True" });

    await place.until("orders", { type: "PasswordUnknown", status: "True" }, "pikatables");
    await place.kubectl(["create", "secret", "generic", "orders-password", "--from-literal=password=after-adoption"]);
    await stage.kubectl(commandOf(PAGE, "patch pikatable orders"));
    await place.wait(
      "the connection Secret",
      async () => (await readPassword("orders-connection")) === "after-adoption",
    );
    await expectReply("after-adoption", "incr a", "2");
  });
});
