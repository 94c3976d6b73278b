/** The custom resource kinds, and short spec builders for the tests of the CRDs' validation rules. */

import type { Resource } from "../../../operator/kube/core/api-object.ts";

export type Spec = Readonly<Record<string, unknown>>;

const resourceOf = (kind: string): Resource => ({
  group: "pika.io",
  version: "v1alpha1",
  plural: `${kind.toLowerCase()}s`,
  kind,
  isNamespaced: true,
});
export const CLUSTERS = resourceOf("PikaCluster");
export const TABLES = resourceOf("PikaTable");
export const BACKUPS = resourceOf("PikaBackup");

export const nodes = (more: Spec = {}): Spec => ({ nodes: more });
export const sized = (size: string): Spec => nodes({ storage: { size } });
export const classed = (storageClassName: string): Spec => nodes({ storage: { storageClassName } });
export const etcd = (more: Spec): Spec => ({ nodes: {}, etcd: more });
export const etcdOf = (storageClassName: string): Spec => etcd({ managed: { storage: { storageClassName } } });
export const etcdSized = (size: string): Spec => etcd({ managed: { storage: { size } } });
export const zoned = (...names: string[]): Spec => nodes({ zones: names.map((name) => ({ name })) });
export const table = (more: Spec = {}): Spec => ({ clusterRef: { name: "c1" }, ...more });
export const inEtcd = (more: Spec): Spec => etcd({ external: { ...external, ...more } });
export const backup = (more: Spec): Spec => ({ nodes: {}, backup: { url: "s3://bucket/prefix", ...more } });
export const standby = (more: Spec = {}, spec: Spec = {}): Spec =>
  table({ replicaOf: { url: "s3://east", ...more }, ...spec });
export const restore = (more: Spec = {}): Spec => table({ restore: more });
export const ranges = (splitKeys: readonly unknown[], more: Spec = {}): Spec =>
  table({ distribution: "Range", splitKeys, ...more });
export const approximate = (more: Spec = {}): Spec => table({ keyCount: "Approximate", ...more });
export const MOST_KEYS = Array.from({ length: 1023 }, (_, index) => `${1000 + index}`.padStart(256, "k"));
export const TIME = "2026-12-27T09:30:00Z";
export const certManager = { issuerRef: { name: "i" } };
export const clientCertificates = { caSecretRef: { name: "ca", key: "ca.crt" } };
export const user = (name: string, rules = "+@read ~a:* (%W~#b +set)") => ({
  name,
  rules,
  passwordSecretRef: { name: "s", key: "k" },
});
export const GREATEST = "999999999999999Pi";
export const external = { endpoints: ["https://etcd.example:2379"] };
