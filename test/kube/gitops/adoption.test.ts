/** Tests the operator on a real API server with a cluster that has lost all its objects, but not the data on its volumes. */

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { PREVIOUS_RELEASE } from "../../../node/base/transitions.ts";
import { atEpoch } from "../../../operator/cli/steps/at-epoch.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../ground/operator-ground.ts";
import { programPath } from "../tool-cache.ts";

const API = "pika.io/v1alpha1";
const CLUSTER_ID = "pika.io/cluster-id";
const VOLUMES = "/api/v1/persistentvolumes";
const PAGE = readFileSync(join(import.meta.dirname, "../../../docs/operations/gitops.md"), "utf8");
const POLL = { timeout: 60_000 };

interface Claim extends KubeObject {
  readonly spec: { readonly volumeName?: string; readonly resources: { readonly requests: object } };
}

interface StatefulSet extends KubeObject {
  readonly spec: { readonly volumeClaimTemplates?: readonly KubeObject[] };
}

function manifests(more: object): Manifest[] {
  const backup = { url: "file:///pika", volumeClaimName: "archive" };
  const spec = {
    nodes: { replicas: 2 },
    manager: { replicas: 1 },
    etcd: { managed: { replicas: 1 } },
    backup,
    ...more,
  };
  const table = { clusterRef: { name: "demo" }, slots: 2, replicas: 2 };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  return [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "archive" }, spec: claim },
    { apiVersion: API, kind: "PikaCluster", metadata: { name: "demo" }, spec },
    { apiVersion: API, kind: "PikaTable", metadata: { name: "orders" }, spec: table },
  ];
}

/** Gives each claim of the namespace a volume that is retained, and returns the volumes' names by claim. */
async function provision({ api, namespace }: OperatorPlace, claims: readonly Claim[]): Promise<Record<string, string>> {
  const volumes: Record<string, string> = {};
  for (const { metadata, spec } of claims) {
    const name = `retained-${metadata.uid}`;
    await api.apply(`${VOLUMES}/${name}`, {
      apiVersion: "v1",
      kind: "PersistentVolume",
      metadata: { name },
      spec: {
        accessModes: ["ReadWriteOnce"],
        capacity: spec.resources.requests,
        claimRef: { namespace, name: metadata.name },
        hostPath: { path: "/nowhere" },
        persistentVolumeReclaimPolicy: "Retain",
      },
    });
    onTestFinished(() => api.delete(`${VOLUMES}/${name}`));
    volumes[metadata.name] = name;
  }
  return volumes;
}

/** Runs the line of gitops.md that begins with `start` in a shell, for the place's cluster, and returns its output. */
async function runLine({ namespace, kubeconfig }: OperatorPlace, start: string, volumes = ""): Promise<string> {
  const line = present(new RegExp(`^ *(${start}.*)$`, "m").exec(PAGE)?.[1], start);
  const command = line.replaceAll("main", "demo").replaceAll("shop", namespace).replace("VOLUME…", volumes);
  const env = {
    ...process.env,
    KUBECONFIG: kubeconfig,
    PATH: `${dirname(programPath("kubectl"))}:${process.env.PATH}`,
  };
  return (await promisify(execFile)("sh", ["-c", command], { env })).stdout;
}

describe.runIf(hasControlPlane())("the adoption of retained volumes", () => {
  const ground = useGround();

  test("the runbook brings back every volume, and the cluster with its id, version, TLS mode and passwords", async () => {
    const place = await ground.place({ isPatient: true });
    place.kubelet.retainsVolumes = true;
    place.kubelet.nodeVersion = PREVIOUS_RELEASE.version;
    await place.operator();
    const connect = async () => {
      const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
      return place.kubelet.connect("demo", atob(data.secret));
    };
    const readTables = async () => {
      const client = await connect();
      const tables = await client.tables().finally(() => client.close());
      return tables.map(({ id, spec }) => [id, spec.passwordHashes]);
    };
    const claims = () => place.list<Claim>("v1", "persistentvolumeclaims");
    const readVolumes = async () =>
      Object.fromEntries((await claims()).map(({ metadata, spec }) => [metadata.name, spec.volumeName]));
    await place.apply(manifests({ tls: { mode: "Required" } }));
    await place.ready("pikatables", "orders");
    const id = (await place.ready("pikaclusters", "demo")).status?.clusterID;
    const tables = await readTables();
    expect(tables).toEqual([[expect.any(Number), [expect.any(String)]]]);
    const volumes = await provision(place, await claims());
    await expect.poll(readVolumes, POLL).toEqual(volumes);

    // The namespace itself stays, because it has the operator's Lease.
    for (const plural of ["pikatables", "pikaclusters"]) await place.api.delete(place.path(API, plural));
    await waitFor(async () => (await place.list("v1", "pods")).length === 0, { timeoutMs: 60_000, what: "no pods" });
    for (const plural of ["persistentvolumeclaims", "secrets"]) await place.api.delete(place.path("v1", plural));
    await waitFor(async () => (await claims()).length === 0, { timeoutMs: 60_000, what: "no claims" });

    const listed = await runLine(place, "kubectl get pv ");
    await runLine(place, "kubectl patch pv ", listed.match(/^\S+/gm)?.join(" "));
    place.kubelet.loseVolume("demo-nodes-1");
    await place.apply(manifests({}));
    const waiting = await place.until("pikaclusters", "demo", {
      type: "Reconciling",
      status: "True",
      reason: "AdoptionMismatch",
    });
    const command = `kubectl annotate pikacluster demo -n ${place.namespace} --overwrite pika.io/adopt=${id}`;
    expect(conditionOf(waiting, "Ready")?.message).toContain(`\`${command}\``);
    const dataClaims = async () => (await claims()).filter(({ metadata }) => metadata.name !== "archive");
    const [claim, ...others] = await dataClaims();
    expect([claim?.metadata.name, others]).toEqual(["data-demo-etcd-0", []]);

    await place.edit("pikaclusters", "demo", { metadata: { annotations: { "pika.io/adopt": id } } });
    const refused = await place.until("pikaclusters", "demo", {
      type: "Reconciling",
      status: "True",
      reason: "VolumeMissing",
    });
    const retire = /demo-nodes-1 .*`kubectl pika retire (\w+) --force`/;
    const lost = present(retire.exec(conditionOf(refused, "Ready")?.message ?? "")?.[1], "the command");
    const client = await connect();
    onTestFinished(() => client.close());
    await atEpoch(client, (expectedEpoch) => client.retire(lost, { expectedEpoch, isForced: true }));
    const { status } = await place.ready("pikaclusters", "demo");
    await expect.poll(readVolumes, POLL).toEqual(volumes);
    expect(status).toMatchObject({
      clusterID: id,
      version: PREVIOUS_RELEASE.version,
      tls: { clients: { mode: "Required" } },
    });
    await place.until("pikatables", "orders", { type: "PasswordUnknown", status: "True" });
    expect(await readTables()).toEqual(tables);
    expect((await dataClaims())[0]?.metadata.uid).toBe(claim?.metadata.uid);
    const sets = await place.list<StatefulSet>("apps/v1", "statefulsets");
    const marked = [...(await dataClaims()), ...sets, ...sets.flatMap(({ spec }) => spec.volumeClaimTemplates ?? [])];
    expect(marked.map(({ metadata }) => metadata.annotations?.[CLUSTER_ID])).toEqual(Array(8).fill(id));
  }, 300_000);
});
