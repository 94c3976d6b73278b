import { expect, test } from "vitest";
import {
  clusterText,
  namedBackupText,
  planOf,
  secretText,
  tableText,
} from "../../../support/backup/backup-manifests.ts";

const FILES = clusterText("backup: {url: file:///archive}");
const BUCKET = clusterText(
  "backup: {url: s3://b/p, credentialsSecretRef: {name: s3}, caSecretRef: {name: s3, key: ca}}",
);
const KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key\n", ca: "-----BEGIN CERTIFICATE-----" };

test("S3 credentials from a Secret override all AWS credential variables, both for the backup and for a restore from it", () => {
  const { backup, tables } = planOf(BUCKET, secretText("s3", KEYS), tableText("t", "restore: {}"));
  expect(backup?.store.variables).toStrictEqual({
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "key",
    AWS_SESSION_TOKEN: undefined,
    AWS_PROFILE: undefined,
  });
  expect(tables[0]?.restore).toMatchObject({ store: backup?.store, table: "t" });
});

test("a restore with its own URL inherits no settings from the cluster's archive", () => {
  const { tables } = planOf(
    BUCKET,
    secretText("s3", KEYS),
    tableText("t", "restore: {url: s3://other, table: orders}"),
  );
  expect(tables[0]?.restore).toEqual({
    hasOwnUrl: true,
    store: { url: "s3://other", endpoint: "", region: "", ca: "", variables: {} },
    table: "orders",
  });
});

test("a local PikaBackup's id is derived from its name and its set of tables", () => {
  const idOf = (...backup: Parameters<typeof namedBackupText>) =>
    planOf(FILES, namedBackupText(...backup)).backup?.held[0]?.id;
  expect(idOf("a", "tables: [x, y]")).toBe(idOf("a", "tables: [y, x]"));
  expect(new Set([idOf("a"), idOf("b"), idOf("a", "tables: [x]")]).size).toBe(3);
});

test("Kubernetes-only backup fields produce a notice instead of being dropped silently", () => {
  const { notices } = planOf(
    clusterText("backup: {url: file:///a, volumeClaimName: v}"),
    tableText("t", "restore: {scratch: {size: 1Gi}}"),
  );
  expect(notices.join()).toMatch(/spec.backup.volumeClaimName has no effect.*spec.restore.scratch has no effect/);
});

test.each([
  [[BUCKET], /spec.backup.credentialsSecretRef: there is no Secret s3 with a value for AWS_SECRET_ACCESS_KEY/],
  [[BUCKET, secretText("s3", { ...KEYS, ca: "text" })], /spec.backup.caSecretRef: .* is not a certificate/],
  [
    [FILES, tableText("t", "restore: {url: s3://b, credentialsSecretRef: {name: x}}")],
    /spec.restore.credentialsSecretRef: there is no Secret x/,
  ],
  [
    [clusterText(""), tableText("t", "restore: {}")],
    /spec.restore.url: is missing, and the cluster has no spec.backup/,
  ],
  [[clusterText(""), namedBackupText("a")], /names a cluster without spec.backup/],
  [[FILES, namedBackupText("a"), namedBackupText("a")], /metadata.name: is the name of another PikaBackup/],
  [
    [FILES, namedBackupText("a").replace("demo", "other")],
    /spec.clusterRef.name: is not the PikaCluster in these files/,
  ],
])("a manifest with invalid backup or restore settings is refused with the cause (case %#)", (texts, problem) => {
  expect(() => planOf(...texts)).toThrow(problem);
});
