/** The archiver's Deployment, a restore's Job, a replicator's Deployment, and the NetworkPolicies that admit them. */

import { expect, test } from "vitest";
import { archiverOptions } from "../../../backup/archiver/archiver-options.ts";
import { replicatorOptions } from "../../../backup/standby/replicator-options.ts";
import { flagName } from "../../../node/base/options.ts";
import { archiveOfRestore, type RestoreSpec } from "../../../operator/api/v1alpha1/backup.ts";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { archiverChildren } from "../../../operator/resources/archiver.ts";
import { INPUT_HASH } from "../../../operator/resources/child-names.ts";
import type { ChildIntent, ClusterBlueprint } from "../../../operator/resources/cluster-blueprint.ts";
import { networkPolicies } from "../../../operator/resources/network.ts";
import { replicatorDeployment } from "../../../operator/resources/replicator.ts";
import { type RestoreBlueprint, restoreJob } from "../../../operator/resources/restore-job.ts";

const S3 = { url: "s3://bucket/prefix", credentialsSecretRef: { name: "s3" } };

interface PodSpec {
  readonly containers: readonly [
    { readonly args: readonly string[]; readonly env: readonly { readonly name: string }[] },
  ];
  readonly volumes: readonly { readonly name: string; readonly secret?: { readonly secretName: string } }[];
}

function placeOf(spec: object) {
  const parsed = clusterSpec.parse({ nodes: {}, ...spec });
  return {
    namespace: "team",
    name: "demo",
    spec: parsed,
    version: "0.8.0",
    image: "pika:1",
    clusterDomain: "cluster.local",
  };
}

const podOf = ({ spec }: ChildIntent): PodSpec => (spec as { template: { spec: PodSpec } }).template.spec;
const argsOf = (workload: ChildIntent): string => podOf(workload).containers[0].args.join(" ");

function deploymentOf(spec: object): ChildIntent {
  const place = placeOf(spec);
  return archiverChildren(place, place.spec.backup ?? S3, "hash").at(-1)?.object as ChildIntent;
}

function jobOf(spec: object, restore: RestoreSpec, more: Partial<RestoreBlueprint> = {}): ChildIntent {
  const place = placeOf(spec);
  const location = archiveOfRestore(restore, place.spec.backup) ?? { url: "" };
  const table = { objectName: "copy", tableName: "orders", password: undefined, tls: undefined };
  return restoreJob(place, { ...table, restore, location, credentialsHash: "hash", ...more });
}

test("a restore Job gets --own-cluster-id unless `spec.restore` names a URL, a cluster id or another table", () => {
  const id = "c".repeat(32);
  const namesOwn = (restore: RestoreSpec) => {
    const table = { objectName: "copy", tableName: "orders", password: undefined, tls: undefined, clusterId: id };
    const job = restoreJob(placeOf({ backup: S3 }), { ...table, restore, location: S3, credentialsHash: "" });
    return argsOf(job).includes(`--own-cluster-id ${id}`);
  };
  expect(namesOwn({ backup: "nightly" })).toBe(true);
  const others = [namesOwn({ url: S3.url }), namesOwn({ clusterID: id }), namesOwn({ table: "other" })];
  expect(others).toEqual([false, false, false]);
});

test("a restore Job gets --time in ISO 8601 format, and no --expiries flag for the default value Keep", () => {
  const argsWith = (restore: RestoreSpec) => argsOf(jobOf({ backup: S3 }, restore));
  expect(argsWith({ time: "2026-12-27 10:30 +0100", expiries: "Shift" })).toContain(
    "--time 2026-12-27T09:30:00.000Z --expiries shift",
  );
  const unchanged = argsWith({ time: "2026-12-27T10:30:00+01:00", expiries: "Keep" });
  expect([unchanged.includes("--time 2026-12-27T10:30:00+01:00"), unchanged.includes("--expiries")]).toEqual([
    true,
    false,
  ]);
});

test("a replicator's Deployment points at the source's archive, and does not change when delaySeconds or promote is set", () => {
  const build = (more: object) => {
    const replicaOf = {
      url: "file:///pika",
      volumeClaimName: "east",
      table: "old",
      clusterID: "a".repeat(32),
      ...more,
    };
    const table = { objectName: "copy", tableName: "orders", replicaOf };
    return replicatorDeployment(placeOf({}), { ...table, location: replicaOf, credentialsHash: "hash" });
  };
  const args = argsOf(build({}));
  const known = Object.keys(replicatorOptions).map((option) => `--${flagName(option)}`);
  expect(known).toEqual(expect.arrayContaining([...(args.match(/--[-a-z]+/g) ?? [])]));
  expect(args).toMatch(/^replicate --table orders --source-table old --source-cluster-id a+ --scratch-dir \/scratch /);
  expect(args.match(/--url \S+/g)).toEqual(["--url file:///archive/pika"]);
  expect(JSON.stringify(build({}))).toContain('"mountPath":"/archive","readOnly":true');
  expect(build({ delaySeconds: 5, promote: {} })).toEqual(build({}));
});

test("NetworkPolicies let replicators reach the managers and the nodes' peer port only while the cluster has a standby", () => {
  const admitted = (hasStandbys: boolean) => {
    const text = JSON.stringify(networkPolicies({ ...placeOf({}), hasStandbys } as unknown as ClusterBlueprint));
    return [...text.matchAll(/"port":(\d+)[^\]]*\],"from":\[[^\]]*"replicator"/g)].map(([, port]) => port);
  };
  expect([admitted(true), admitted(false)]).toEqual([["9230", "9222"], []]);
});

test.each([
  ["0.8.0", 24, "24"],
  ["0.8.0", 0, "0"],
  ["0.8.0", undefined, undefined],
])("an archiver of %s with verifyPeriodHours %s gets --verify-period-hours %s", (version, verifyPeriodHours, flag) => {
  const children = archiverChildren({ ...placeOf({}), version }, { ...S3, verifyPeriodHours }, "hash");
  expect(/--verify-period-hours (\d+)/.exec(argsOf(children.at(-1)?.object as ChildIntent))?.[1]).toBe(flag);
});

test("each field of spec.backup becomes a flag that the archiver knows", () => {
  const more = { endpoint: "https://s3.example", region: "r", caSecretRef: { name: "ca", key: "k" } };
  const args = argsOf(deploymentOf({ backup: { ...S3, ...more, schedule: "0 3 * * *", retentionDays: 14 } }));
  const known = Object.keys(archiverOptions).map((option) => `--${flagName(option)}`);
  expect(known).toEqual(expect.arrayContaining([...(args.match(/--[-a-z]+/g) ?? [])]));
  expect(args).toContain(
    "--schedule 0 3 * * * --retention-days 14 --url s3://bucket/prefix --endpoint https://s3.example --region r --ca-file /",
  );
});

test("a file:// archive URL becomes a directory on the mounted PVC, and a $(VAR) in the URL is escaped", () => {
  const deployment = deploymentOf({ backup: { url: "file:///$(POD_NAME)", volumeClaimName: "nfs" } });
  expect(argsOf(deployment)).toContain("--url file:///archive/$$(POD_NAME)");
  expect(podOf(deployment).volumes).toContainEqual({ name: "archive", persistentVolumeClaim: { claimName: "nfs" } });
});

test("the archiver's Deployment uses backup.podTemplate and the nodes' imagePullSecrets, and has no pod during a suspension", () => {
  const env = [
    { name: "HTTPS_PROXY", value: "p" },
    { name: "AWS_ACCESS_KEY_ID", value: "x" },
  ];
  const podTemplate = { serviceAccountName: "irsa", resources: { limits: { memory: "1Gi" } }, env };
  const nodes = { podTemplate: { imagePullSecrets: [{ name: "pull" }], nodeSelector: { disk: "fast" } } };
  const deployment = deploymentOf({ nodes, backup: { ...S3, podTemplate }, suspend: true });
  const pod = podOf(deployment);
  expect(deployment.spec).toMatchObject({ replicas: 0 });
  expect(pod).toMatchObject({ serviceAccountName: "irsa", imagePullSecrets: [{ name: "pull" }] });
  expect(pod).not.toHaveProperty("nodeSelector");
  expect(pod.containers[0]).toMatchObject({ resources: podTemplate.resources });
  const names = pod.containers[0].env.map(({ name }) => name);
  expect(names).toEqual(["POD_NAME", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "HTTPS_PROXY"]);
});

test("a restore Job logs in like any client, and mounts only the table's password and the CA certificate from Secrets", () => {
  const access = { password: { name: "own", key: "k" }, tls: { caKey: "ca.crt", serverName: "demo" } };
  const job = jobOf({ backup: S3 }, { table: "old", backup: "nightly" }, access);
  expect(argsOf(job)).toMatch(
    /^restore rediss:\/\/orders@demo.team.svc.cluster.local:6379 --once --table old --backup nightly /,
  );
  expect(podOf(job).volumes.flatMap(({ secret }) => secret ?? [])).toMatchObject([
    { secretName: "own", items: [{ key: "k" }] },
    { secretName: "demo-tls-clients", items: [{ key: "ca.crt" }] },
  ]);
  expect(argsOf(jobOf({ backup: S3 }, {}))).toMatch(/^restore redis:\/\/orders:any@.* --table orders /);
});

test("a restore pod inherits backup.podTemplate, except for its sidecars and resources", () => {
  const podTemplate = { sidecars: [{ name: "s" }], resources: { limits: { memory: "64Mi" } }, priorityClassName: "p" };
  const backup = { url: "file:///", volumeClaimName: "rwo", podTemplate };
  const pod = podOf(jobOf({ backup }, { scratch: { size: "5Gi" } }));
  expect(pod).toMatchObject({
    serviceAccountName: "demo-archiver",
    priorityClassName: "p",
    affinity: { podAffinity: {} },
  });
  expect(pod.containers).toMatchObject([{ resources: { requests: { memory: "512Mi" } } }]);
  expect(JSON.stringify(pod.volumes)).toContain('"ephemeral"');
  expect(podOf(jobOf({}, { url: "s3://other" }))).toMatchObject({ serviceAccountName: "demo-nodes" });
});

test("a restore from the cluster's own archive gets the archiver's mounted credentials, but not its claims", () => {
  const volumes = [
    { name: "token", projected: { sources: [] } },
    { name: "cache", persistentVolumeClaim: { claimName: "cache" } },
    { name: "of-sidecar", secret: { secretName: "agent" } },
  ];
  const volumeMounts = ["token", "cache"].map((name) => ({ name, mountPath: `/${name}` }));
  const backup = { url: S3.url, podTemplate: { volumes, volumeMounts } };
  const namesOf = (restore: RestoreSpec) =>
    JSON.stringify(jobOf({ backup }, restore)).match(/"(token|cache|of-sidecar)"/g);
  expect(namesOf({})).toEqual(['"token"', '"token"']);
  expect(namesOf({ url: "s3://other" })).toBeNull();
});

test("a restore Job is recreated if the credentials or the backup change, but not if `inheritedMetadata` changes", () => {
  const hashOf = (job: ChildIntent) => job.metadata.annotations?.[INPUT_HASH];
  const first = hashOf(jobOf({ backup: S3 }, {}));
  expect(hashOf(jobOf({ backup: { ...S3, retentionDays: 1 }, inheritedMetadata: { labels: { a: "b" } } }, {}))).toBe(
    first,
  );
  expect(hashOf(jobOf({ backup: S3 }, {}, { credentialsHash: "new" }))).not.toBe(first);
  expect(hashOf(jobOf({ backup: S3 }, { backup: "b" }))).not.toBe(first);
});

test("NetworkPolicies admit the archiver and restore pods only while those exist", () => {
  const textOf = (spec: object, hasRestores: boolean) =>
    JSON.stringify(
      networkPolicies({ ...placeOf(spec), hasRestores } as ClusterBlueprint).map(({ object }) => object.spec),
    );
  const closed = { networkPolicy: { clients: [] } };
  expect(textOf(closed, false)).not.toMatch(/archiver|restore|6379/);
  expect(textOf(closed, true)).toMatch(/"port":6379[^\]]*\],"from":\[\{"podSelector":[^\]]*"restore"\}\}\}\]/);
  // Without `networkPolicy.clients`, the client port is open to all. Listing the restore pods would lock out everyone else.
  expect(textOf({}, true)).toBe(textOf({}, false));
  const admitted = [...textOf({ backup: S3 }, false).matchAll(/"port":(\d+)[^\]]*\],"from":\[[^\]]*"archiver"/g)];
  expect(admitted.map(([, port]) => port)).toEqual(["9230", "9222"]);
});

test("a restore presents its client certificate", () => {
  const tls = { caKey: "ca.crt", serverName: undefined };
  const job = jobOf({}, { ...S3, clientCertificateSecretRef: { name: "restorer" } }, { tls });
  const folder = "/etc/pika/target-certificate";
  expect(argsOf(job)).toContain(`--target-cert-file ${folder}/tls.crt --target-key-file ${folder}/tls.key`);
  expect(podOf(job).volumes.map(({ secret }) => secret?.secretName)).toContain("restorer");
  expect(argsOf(jobOf({}, S3, { tls }))).not.toContain("--target-cert-file");
});

test.each([
  ["ClusterIP", "demo.team.svc"],
  ["LoadBalancer", "demo-nodes.team.svc"],
])(
  "a restore Job uses the cluster's Service if it is a ClusterIP, and otherwise the nodes' Service (type %s)",
  (type, host) => {
    const job = jobOf({ backup: S3, service: { type, announce: { type: "NodePort" } } }, {});
    expect(argsOf(job)).toContain(`@${host}.cluster.local:6379 `);
  },
);

test("the archiver and restore Jobs both get the S3 addressing style and proxy, but only the archiver gets the encryption flags", () => {
  const proxy = { name: "HTTPS_PROXY", valueFrom: { secretKeyRef: { name: "proxy", key: "url" } } };
  const serverSideEncryption = { algorithm: "aws:kms", kmsKeyID: "alias/k" };
  const backup = { ...S3, addressingStyle: "VirtualHost", serverSideEncryption, podTemplate: { env: [proxy] } };
  const [archiver, job] = [deploymentOf({ backup }), jobOf({ backup }, {})];
  expect(argsOf(archiver)).toMatch(
    / --addressing-style VirtualHost --sse-algorithm aws:kms --sse-kms-key-id alias\/k$/,
  );
  expect(argsOf(job)).toMatch(/ --addressing-style VirtualHost$/);
  const others = [jobOf({ backup }, S3), jobOf({}, S3, { proxyVariables: [proxy] })];
  for (const workload of [archiver, job, ...others]) expect(podOf(workload).containers[0].env).toContainEqual(proxy);
});
