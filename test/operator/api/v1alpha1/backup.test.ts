import { expect, test } from "vitest";
import { archiveOfRestore, findProxyVariables } from "../../../../operator/api/v1alpha1/backup.ts";
import { formatProblem, readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";

function problemsOf(kind: string, spec: string, name = "demo"): string[] {
  const text = `apiVersion: pika.io/v1alpha1\nkind: ${kind}\nmetadata: {name: ${name}}\nspec: ${spec}\n`;
  return readManifest([{ name: "f.yaml", text }]).problems.map((problem) =>
    formatProblem(problem).replace(/^\S+ /, ""),
  );
}

test.each([
  ['{url: "s3://bucket"}', undefined],
  ['{url: "file:///var/backup", schedule: "0 0 29 2 *"}', undefined],
  ['{url: "s3://b/p", schedule: "*/30 1-5 * JAN,JUL MON"}', undefined],
  ['{url: "/var/backup"}', /^spec.backup.url: .*must be s3:\/\/bucket\/prefix or file/],
  ['{url: "file:///a/../b"}', /^spec.backup.url: .*may not have '..'/],
  ['{url: "file:///a", region: r}', /^spec.backup.region: .*only if url begins with s3:/],
  ['{url: "s3://b", endpoint: "s3.example.com"}', /^spec.backup.endpoint: .*such as https:/],
  ['{url: "s3://b", schedule: "daily"}', /^spec.backup.schedule: .*five fields/],
  ['{url: "s3://b", schedule: "2026-12-27T09:30:00"}', /^spec.backup.schedule: .*five fields/],
  ['{url: "s3://b", schedule: "61 * * * *"}', /^spec.backup.schedule: .*not a valid cron expression: .*minute/],
  ['{url: "s3://b", schedule: "0 0 31 2 *"}', /^spec.backup.schedule: .*would never run/],
  ['{url: "s3://b", schedule: "0 0/6 * * *"}', undefined],
  ['{url: "s3://b", schedule: "@yearly"}', undefined],
  ['{url: "s3://b", schedule: " 0\\t3 ? * * "}', undefined],
  ['{url: "s3://b", schedule: "@every 6h"}', /^spec.backup.schedule: .*may not use @every/],
  ['{url: "s3://b", schedule: "TZ=UTC 0 3 * * *"}', /^spec.backup.schedule: .*time zone/],
  ['{url: "s3://b/my backups/100% ü"}', undefined],
  ['{url: "file:///my backups/%23"}', undefined],
  ['{url: "file:///a#1"}', /^spec.backup.url: .*write %3F and %23/],
  ['{url: "s3://b/p "}', /^spec.backup.url: .*end with a space/],
  ['{url: "file:///a", addressingStyle: Path}', /^spec.backup.addressingStyle: .*only if url begins with s3:/],
  ['{url: "s3://b", serverSideEncryption: {algorithm: "aws:kms", kmsKeyID: alias/k}}', undefined],
  ['{url: "s3://b", serverSideEncryption: {algorithm: AES256, kmsKeyID: k}}', /kmsKeyID: .*only with the algorithm/],
  ['{url: "file:///a", serverSideEncryption: {algorithm: AES256}}', /^spec.backup.serverSideEncryption: .*s3:/],
  ['{url: "s3://b", retention: 7}', /^spec.backup.retention: is not a field .* retentionDays/],
])("spec.backup is validated: %s", (backup, problem) => {
  expect(problemsOf("PikaCluster", `{nodes: {}, backup: ${backup}}`)).toEqual(
    problem ? [expect.stringMatching(problem)] : [],
  );
});

test.each([
  ["{}", undefined],
  ["{time: 2026-12-27T10:30:00+01:00, table: orders}", undefined],
  ["{time: 2026-12-27T09:30:00}", /^spec.restore.time: .*has no time zone/],
  ['{time: "2026-12-27 10:30 +0100", expiries: Shift}', undefined],
  ["{time: 2026-12-27T09:30:00Z, clock: Store}", undefined],
  ["{clock: Store}", /^spec.restore.clock: .*set time, or remove clock/],
  ['{time: "10m ago"}', /^spec.restore.time: .*is relative/],
  ["{time: 2026-12-27T09:30:00Z, backup: b}", /^spec.restore.backup: .*at most one of time and backup/],
  ["{credentialsSecretRef: {name: s3}}", /^spec.restore.credentialsSecretRef: .*only if url/],
  ["{podTemplate: {env: []}}", /^spec.restore.podTemplate.env: is not a field/],
])("spec.restore is validated: %s", (restore, problem) => {
  const problems = problemsOf("PikaTable", `{clusterRef: {name: c}, restore: ${restore}}`);
  expect(problems).toEqual(problem ? [expect.stringMatching(problem)] : []);
});

test("a PikaBackup's name must be a valid backup name, which may contain dots", () => {
  expect(problemsOf("PikaBackup", "{clusterRef: {name: c}}", "2026.12-before")).toEqual([]);
  expect(problemsOf("PikaBackup", "{clusterRef: {name: c}}", "a/b")).toEqual([expect.stringMatching(/^metadata.name/)]);
});

test("a restore with a url of its own gets none of the cluster's credentials", () => {
  const backup = { url: "s3://own", credentialsSecretRef: { name: "s3" } };
  expect(archiveOfRestore({}, backup)).toEqual(backup);
  expect(archiveOfRestore({ url: "s3://other" }, backup)).toEqual({ url: "s3://other" });
  expect(archiveOfRestore({}, undefined)).toBeUndefined();
});

test("findProxyVariables returns the proxy variables of the nodes' env, but nothing if spec.backup is set", () => {
  const proxy = { name: "https_proxy", value: "p" };
  const nodes = { podTemplate: { env: [proxy, { name: "NODE_OPTIONS", value: "x" }] } };
  expect(findProxyVariables({ nodes })).toEqual([proxy]);
  expect(findProxyVariables({ nodes, backup: {} })).toEqual([]);
});
