/**
 * Tests backup and restore on a real API server with real managers. Nothing runs in the pods, so the tests send the manager the
 * reports that the archiver and a restore Job would send. `make test-long PART=kube-backup` runs the real programs.
 */

import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { type BackupReport, type RestoreStep, restoreStepReplySchema } from "../../../node/meta/api/backup-api.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { Transport } from "../../../operator/kube/transport.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { hasHelm } from "../../chart/helm.ts";
import { KubectlPlugin } from "../../support/operator/kubectl-plugin.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useLastingGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaResource, pikaTable, SMALL } from "../ground/manifests.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, type OperatorPlace } from "../ground/operator-ground.ts";

const API = "pika.io/v1alpha1";
const ARCHIVE = { url: "s3://bucket/prefix", credentialsSecretRef: { name: "s3" } };
const TIME = "2026-01-02T03:04:05.000Z";
const PROGRESS = { doneSlots: 1, totalSlots: 4, doneBytes: 250, totalBytes: 1000, keyCount: 7, bytesPerSecond: 50 };

const cluster = (spec: object) => pikaCluster("demo", { ...SMALL, ...spec });
const table = (spec: object = {}) => pikaTable("orders", { slots: 4, ...spec });
const credentials = (key: string) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name: "s3" },
  stringData: { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: key },
});

/** Waits for a pod of the component whose name is not `before`, and returns its name. */
function nextPod(place: OperatorPlace, component: string, before?: string): Promise<string> {
  const path = `${place.path("v1", "pods")}?labelSelector=app.kubernetes.io/component=${component}`;
  const find = async () =>
    (await place.api.list<KubeObject>(path)).map(({ metadata }) => metadata.name).find((name) => name !== before);
  return waitFor(find, { timeoutMs: 60_000, what: `a new pod of the ${component}` });
}

/** Makes the API server answer 404 for PikaBackups while `isHidden` returns true, as if their CRD were not installed. */
function hidingBackups(isHidden: () => boolean, transport: Transport): Transport {
  const route = <T extends { readonly path: string; readonly resource: string }>(request: T): T =>
    isHidden() && request.resource === "pikabackups"
      ? { ...request, path: request.path.replace("/v1alpha1/", "/v0/") }
      : request;
  return {
    send: (request) => transport.send(route(request)),
    open: (request) => transport.open(route(request)),
    close: () => transport.close(),
  };
}

describe.runIf(hasControlPlane() && hasHelm())("backup and restore", { timeout: 180_000 }, () => {
  const ground = useLastingGround();
  const clients: ManagerClient[] = [];
  afterEach(() => {
    for (const client of clients.splice(0)) client.close();
    return ground.end();
  }, 60_000);

  /** Creates a namespace that enforces the Pod Security level `restricted`. */
  const restrictedPlace = async (): Promise<OperatorPlace> => {
    const place = await ground.place({ isPatient: true });
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await place.api.patch(`/api/v1/namespaces/${place.namespace}`, { metadata: { labels } });
    return place;
  };
  const managerOf = async (place: OperatorPlace): Promise<ManagerClient> => {
    const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
    const client = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
    clients.push(client);
    return client;
  };
  const health = (place: OperatorPlace, status: string, reason: string) =>
    place.until("pikaclusters", "demo", { type: "BackupHealthy", status, reason });

  test("suspending a cluster whose version is too old stops its archiver too, and changes no pod template", async () => {
    const place = await restrictedPlace();
    const account = await OperatorAccount.create(place);
    const first = await place.operator({ credentials: account.credentials });
    await place.apply([credentials("first"), cluster({ backup: ARCHIVE }), table()]);
    await place.ready("pikaclusters", "demo");
    await nextPod(place, "archiver");
    await first.stop();
    await place.api.patch(`${place.path(API, "pikaclusters", "demo")}/status`, { status: { version: "0.6.0" } });
    const listWorkloads = async () => {
      const lists = ["statefulsets", "deployments"].map((plural) =>
        place.api.list<KubeObject & { spec: { replicas: number } }>(place.path("apps/v1", plural)),
      );
      return (await Promise.all(lists)).flat().map(({ spec }) => spec);
    };
    const before = await listWorkloads();
    expect(before.map(({ replicas }) => replicas)).toEqual([1, 1, 1, 1]);

    await place.operator({ credentials: account.credentials });
    await place.edit("pikaclusters", "demo", { spec: { suspend: true, backup: { retentionDays: 3 } } });
    await place.until("pikaclusters", "demo", { type: "Stalled", status: "True", reason: "VersionTooOld" });
    await expect.poll(listWorkloads).toEqual(before.map((spec) => ({ ...spec, replicas: 0 })));
  });

  test("spec.backup starts an archiver, which keeps a named backup for as long as its PikaBackup exists", async () => {
    const place = await restrictedPlace();
    const account = await OperatorAccount.create(place);
    const operator = await place.operator({ credentials: account.credentials });
    await place.apply([
      cluster({ backup: ARCHIVE }),
      table(),
      pikaResource("PikaBackup", "v1.0", { clusterRef: { name: "demo" } }),
    ]);
    await place.ready("pikatables", "orders");
    await place.ready("pikaclusters", "demo");
    await health(place, "False", "SecretNotFound");
    await place.apply([credentials("first")]);
    const first = await nextPod(place, "archiver");

    const manager = await managerOf(place);
    const { id } = await manager.table("orders");
    const report = (more: Partial<BackupReport> = {}) => {
      const tables = [
        {
          id,
          name: "orders",
          windows: [{ fromMs: Date.parse(TIME), untilMs: Date.now() }],
          lastBaseCopyMs: Date.parse(TIME),
        },
      ];
      return manager.reportBackup({
        run: "0".repeat(16),
        url: ARCHIVE.url,
        tables,
        backups: [],
        uploadedBytes: 0,
        maxFeatureLevel: MAX_FEATURE_LEVEL,
        ...more,
      });
    };
    /**
     * Repeats the archiver's report until `wait` settles.
     * Without regular reports, the manager would consider the archiver dead.
     */
    const whileReporting = async <T>(more: Partial<BackupReport>, wait: Promise<T>): Promise<T> => {
      const timer = setInterval(() => report(more).catch(() => undefined), 200);
      return await wait.finally(() => clearInterval(timer));
    };
    const wanted = await waitFor(async () => (await report()).wanted?.[0], {
      timeoutMs: 60_000,
      what: "a held backup",
    });
    expect(wanted).toMatchObject({
      id: (await place.custom("pikabackups", "v1.0")).metadata.uid,
      name: "v1.0",
      isHeld: true,
    });
    const backups = [{ ...wanted, state: "ready", timeMs: Date.parse(TIME), sizeBytes: 1000 } as const];
    const [backup, { status }] = await whileReporting(
      { backups },
      Promise.all([place.ready("pikabackups", "v1.0"), health(place, "True", "Archiving")]),
    );
    expect(backup.status).toMatchObject({ time: TIME, sizeBytes: 1000 });
    expect(status?.backup).toMatchObject({
      restorableFrom: "2026-01-02T03:04:05Z",
      lastBaseCopyTime: "2026-01-02T03:04:05Z",
    });

    const problem = { reason: "StoreAccessDenied", message: "the store refuses the key" };
    await place.apply([credentials("second")]);
    const refused = await whileReporting({ problem }, health(place, "False", problem.reason));
    expect(conditionOf(refused, "Ready")?.status).toBe("True");
    await nextPod(place, "archiver", first);
    expect(operator.writes().filter((write) => write.includes("/deployments/"))).toHaveLength(2);

    await place.api.delete(place.path(API, "pikabackups", "v1.0"));
    await waitFor(async () => (await report()).wanted?.length === 0, {
      timeoutMs: 60_000,
      what: "the backup to be released",
    });
    await place.edit("pikaclusters", "demo", { spec: { backup: null } });
    const after = await place.ready("pikaclusters", "demo");
    expect([after.status?.backup, conditionOf(after, "BackupHealthy")]).toEqual([undefined, undefined]);
    await expect.poll(() => place.list("apps/v1", "deployments"), { timeout: 60_000 }).toEqual([]);
    expect((await manager.status()).backup).toBeUndefined();
  });

  test("a table is not Ready until its restore completes, and a restarted operator does not run the restore again", async () => {
    const place = await restrictedPlace();
    const account = await OperatorAccount.create(place);
    const operator = await place.operator({ credentials: account.credentials });
    const restore = { ...ARCHIVE, time: "2020-01-01T00:00:00Z" };
    await place.apply([cluster({ networkPolicy: { clients: [] } }), credentials("key"), table({ restore })]);
    const first = await nextPod(place, "restore");
    const closed = await place.until("pikatables", "orders", {
      type: "Available",
      status: "False",
      reason: "Restoring",
    });
    expect(conditionOf(closed, "Ready")?.status).toBe("Unknown");
    const policy = async () =>
      JSON.stringify(await place.api.get(place.path("networking.k8s.io/v1", "networkpolicies", "demo-nodes")));
    await expect.poll(policy, { timeout: 60_000 }).toContain('"restore"');

    const { id } = await (await managerOf(place)).table("orders");
    const step = (action: RestoreStep["action"], more: object) =>
      place.kubelet.agent("demo-nodes-0")?.ask("POST", "/v1/restore", {
        schema: restoreStepReplySchema,
        body: { table: id, action, progress: { ...PROGRESS, ...more } },
      });
    await step("report", { problem: { reason: "OutsideWindow", message: "the archive begins later" } });
    const failed = await place.until("pikatables", "orders", {
      type: "Reconciling",
      status: "True",
      reason: "RestoreFailed",
    });
    expect(conditionOf(failed, "Ready")?.message).toContain("the archive begins later");
    await place.edit("pikatables", "orders", { spec: { restore: { time: TIME } } });
    const second = await nextPod(place, "restore", first);
    expect(JSON.stringify(await place.api.get(place.path("v1", "pods", second)))).toContain(`"--time","${TIME}"`);
    await step("report", { timeMs: Date.parse(TIME) });
    const progress = async () => (await place.custom("pikatables", "orders")).status?.restore;
    await expect.poll(progress, { timeout: 60_000 }).toMatchObject({ phase: "Running", time: TIME, percent: 25 });

    // Let the restore finish while no operator runs, and delete its Job.
    await operator.stop();
    await step("end", { timeMs: Date.parse(TIME), keyCount: 28 });
    await place.api.delete(`${place.path("batch/v1", "jobs", "orders-restore")}?propagationPolicy=Background`);
    const next = await place.operator({ credentials: account.credentials });
    expect((await place.ready("pikatables", "orders")).status?.restore).toMatchObject({
      phase: "Completed",
      percent: 100,
      keys: 28,
    });
    await place.edit("pikatables", "orders", { spec: { restore: null } });
    await place.ready("pikatables", "orders");
    await expect.poll(policy, { timeout: 60_000 }).not.toContain('"restore"');
    expect(next.writes().filter((write) => write.includes("/jobs/"))).toEqual([]);
  });

  test("`kubectl pika restore` gets a pod that the NetworkPolicy admits, and Ctrl-C or an expired lease ends it", async () => {
    const place = await restrictedPlace();
    await place.operator();
    await place.apply([cluster({ backup: ARCHIVE, networkPolicy: { clients: [] } }), credentials("key"), table()]);
    await place.ready("pikatables", "orders");
    const plugin = new KubectlPlugin(place.kubeconfig);
    onTestFinished(() => plugin.close());
    const policy = async () =>
      JSON.stringify(await place.api.get(place.path("networking.k8s.io/v1", "networkpolicies", "demo-nodes")));
    expect(await policy()).not.toContain('"restore"');
    const start = () => plugin.start(["pika", "restore", "orders", "--match", "cart:*", "-n", place.namespace], "");
    const running = start();
    const ended = running.ended.then(({ stderr }) => Promise.reject(new Error(stderr)));
    const pod = await Promise.race([nextPod(place, "restore"), ended]);
    await expect.poll(policy, { timeout: 60_000 }).toContain('"restore"');
    expect(JSON.stringify(await place.api.get(place.path("v1", "pods", pod)))).toContain('"--match=cart:*"');
    expect(await running.interrupt()).toMatchObject({ code: 130, stderr: "" });
    expect(await place.list("batch/v1", "jobs")).toEqual([]);
    expect((await place.list("v1", "pods")).map(({ metadata }) => metadata.name)).not.toContain(pod);
    await expect.poll(policy, { timeout: 60_000 }).not.toContain('"restore"');

    const second = start();
    const job = (await nextPod(place, "restore")).replace(/-\w+$/, "");
    await place.api.patch(place.path("batch/v1", "jobs", job), { spec: { activeDeadlineSeconds: 1 } });
    expect(await second.ended).toMatchObject({ code: 1, stderr: expect.stringContaining("did not reach Kubernetes") });
  });

  test("a table that is restored in place with the documented steps keeps its Secrets, users and quota", async () => {
    const place = await restrictedPlace();
    const account = await OperatorAccount.create(place);
    await place.operator({ credentials: account.credentials });
    const passwords = { ...credentials("sesame"), metadata: { name: "passwords" } };
    const login = { passwordSecretRef: { name: "passwords", key: "AWS_SECRET_ACCESS_KEY" } };
    const reader = { name: "reader", rules: "+@read ~*", connectionSecret: "reader", ...login };
    const spec = { ...login, connectionSecret: "app", users: [reader], quota: { maxBytes: "1Gi" } };
    await place.apply([cluster({ backup: ARCHIVE }), credentials("key"), passwords, table(spec)]);
    await place.ready("pikatables", "orders");
    const manager = await managerOf(place);
    const readSecrets = () =>
      Promise.all(
        ["app", "reader"].map((name) =>
          place.api.get<KubeObject & { data: object }>(place.path("v1", "secrets", name)),
        ),
      );
    const [secrets, before] = [await readSecrets(), await manager.table("orders")];

    await place.edit("pikatables", "orders", { spec: { deletionPolicy: "Delete" } });
    const listFinalizers = async () =>
      (await place.api.get<KubeObject>(place.path(API, "pikatables", "orders"))).metadata.finalizers;
    await expect.poll(listFinalizers, { timeout: 60_000 }).toEqual(["pika.io/table"]);
    await place.api.delete(place.path(API, "pikatables", "orders"), { propagationPolicy: "Orphan" });
    await expect.poll(() => place.list(API, "pikatables"), { timeout: 60_000 }).toEqual([]);

    const thief = pikaTable("thief", { slots: 1, connectionSecret: "app" });
    await place.apply([thief]);
    await place.until("pikatables", "thief", { type: "Reconciling", status: "True", reason: "FieldConflict" });

    await place.apply([table({ ...spec, restore: { time: TIME } })]);
    await nextPod(place, "restore");
    const after = await manager.table("orders");
    await place.kubelet.agent("demo-nodes-0")?.ask("POST", "/v1/restore", {
      schema: restoreStepReplySchema,
      body: { table: after.id, action: "end", progress: { ...PROGRESS, timeMs: Date.parse(TIME) } },
    });
    const { uid } = (await place.ready("pikatables", "orders")).metadata;
    expect(after.id).not.toBe(before.id);
    expect(after.spec).toEqual({ ...before.spec, restore: true });
    expect(await readSecrets()).toMatchObject(
      secrets.map(({ metadata, data }) => ({ metadata: { uid: metadata.uid, ownerReferences: [{ uid }] }, data })),
    );
  });

  test("a missing permission or CRD disables only the feature that needs it, until it is added", async () => {
    const place = await restrictedPlace();
    const account = await OperatorAccount.create(place, { without: ["deployments", "jobs"] });
    let isHidden = true;
    const wrapTransport = (transport: Transport) => hidingBackups(() => isHidden, transport);
    await place.operator({ credentials: account.credentials, wrapTransport });
    const clone = pikaTable("clone", { slots: 4, restore: { table: "orders" } });
    await place.apply([cluster({ backup: { url: ARCHIVE.url } }), table(), clone]);
    await place.ready("pikatables", "orders");
    await place.ready("pikaclusters", "demo");
    expect(conditionOf(await health(place, "False", "Forbidden"), "BackupHealthy")?.message).toContain("deployments");
    const forbidden = await place.until("pikatables", "clone", {
      type: "Reconciling",
      status: "True",
      reason: "Forbidden",
    });
    expect(conditionOf(forbidden, "Ready")?.message).toContain("jobs");
    await place.until("pikaclusters", "demo", {
      type: "NamedBackupsDisabled",
      status: "True",
      reason: "DefinitionMissing",
    });
    const manager = await managerOf(place);
    await waitFor(async () => (await manager.backups()).isHeldKnown, {
      timeoutMs: 60_000,
      what: "an empty list of held backups",
    });

    await account.grant();
    isHidden = false;
    await place.apply([pikaResource("PikaBackup", "late", { clusterRef: { name: "demo" } })]);
    await Promise.all([nextPod(place, "archiver"), nextPod(place, "restore")]);
    await waitFor(async () => (await manager.backups()).backups.length === 1, {
      timeoutMs: 60_000,
      what: "the held backup",
    });
    await expect
      .poll(async () => conditionOf(await place.custom("pikaclusters", "demo"), "NamedBackupsDisabled"), {
        timeout: 60_000,
      })
      .toBeUndefined();
  });
});
