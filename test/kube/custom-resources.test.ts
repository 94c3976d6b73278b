/**
 * The CRDs on a real API server: every rule accepts what it should, refuses what it should with its message, and a rule
 * on changes is not walked around by removing a field and adding it again.
 */

import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  CLUSTER_ROOT_RULES,
  CLUSTER_SPEC_RULES,
  ETCD_RULES,
  TLS_RULES,
} from "../../operator/api/v1alpha1/cluster/rules.ts";
import { customResourceDefinitions } from "../../operator/api/v1alpha1/custom-resources.ts";
import { TABLE_ROOT_RULES, TABLE_SPEC_RULES } from "../../operator/api/v1alpha1/table/rules.ts";
import type { KubeObject, Resource } from "../../operator/kube/core/api-object.ts";
import { waitFor } from "../support/wait-for.ts";
import { type ApiClient, connectApi } from "./control-plane/api-client.ts";
import { hasControlPlane, type SharedCluster, shareControlPlane } from "./control-plane/shared-control-plane.ts";

type Spec = Readonly<Record<string, unknown>>;
type Custom = KubeObject & { readonly spec: Spec; readonly status?: Spec };

const CRDS: Resource = {
  group: "apiextensions.k8s.io",
  version: "v1",
  plural: "customresourcedefinitions",
  kind: "CustomResourceDefinition",
  isNamespaced: false,
};
const NAMESPACES: Resource = { group: "", version: "v1", plural: "namespaces", kind: "Namespace", isNamespaced: false };
const resourceOf = (kind: string): Resource => ({
  group: "pika.io",
  version: "v1alpha1",
  plural: `${kind.toLowerCase()}s`,
  kind,
  isNamespaced: true,
});
const CLUSTERS = resourceOf("PikaCluster");
const TABLES = resourceOf("PikaTable");
const BACKUPS = resourceOf("PikaBackup");

const nodes = (more: Spec = {}): Spec => ({ nodes: more });
const sized = (size: string): Spec => nodes({ storage: { size } });
const classed = (storageClassName: string): Spec => nodes({ storage: { storageClassName } });
const etcd = (more: Spec): Spec => ({ nodes: {}, etcd: more });
const etcdOf = (storageClassName: string): Spec => etcd({ managed: { storage: { storageClassName } } });
const etcdSized = (size: string): Spec => etcd({ managed: { storage: { size } } });
const zoned = (...names: string[]): Spec => nodes({ zones: names.map((name) => ({ name })) });
const table = (more: Spec = {}): Spec => ({ clusterRef: { name: "c1" }, ...more });
const inEtcd = (more: Spec): Spec => etcd({ external: { ...external, ...more } });
const backup = (more: Spec): Spec => ({ nodes: {}, backup: { url: "s3://bucket/prefix", ...more } });
const restore = (more: Spec = {}): Spec => table({ restore: more });
const ranges = (splitKeys: readonly unknown[], more: Spec = {}): Spec =>
  table({ distribution: "Range", splitKeys, ...more });
const MOST_KEYS = Array.from({ length: 1023 }, (_, index) => `${1000 + index}`.padStart(256, "k"));
const TIME = "2026-12-27T09:30:00Z";
const certManager = { issuerRef: { name: "i" } };
const clientCertificates = { caSecretRef: { name: "ca", key: "ca.crt" } };
const user = (name: string, rules = "+@read ~a:* (%W~#b +set)") => ({
  name,
  rules,
  passwordSecretRef: { name: "s", key: "k" },
});
const GREATEST = "999999999999999Pi";
const external = { endpoints: ["https://etcd.example:2379"] };

/** What is created, and whether it is accepted: "" or the words of the refusal. */
const CREATED: readonly (readonly [what: string, resource: Resource, spec: Spec, refusal: string])[] = [
  ["the least", CLUSTERS, nodes(), ""],
  ["no nodes", CLUSTERS, {}, "spec.nodes: Required value"],
  ["no replicas", CLUSTERS, nodes({ replicas: 0 }), "greater than or equal to 1"],
  ["too many replicas", CLUSTERS, nodes({ replicas: 257 }), "less than or equal to 256"],
  ["a size that is no amount", CLUSTERS, sized("ten"), "should match"],
  ["a maxSize that equals the size", CLUSTERS, nodes({ storage: { size: "1Gi", maxSize: "1024Mi" } }), ""],
  ["a maxSize below the default size", CLUSTERS, nodes({ storage: { maxSize: "9Gi" } }), "maxSize must be at least"],
  ["a maxSize that is no amount", CLUSTERS, nodes({ storage: { maxSize: "20GB" } }), "must be an amount"],
  ["a size with a fraction", CLUSTERS, sized("1.5Gi"), ""],
  ["a size in GB", CLUSTERS, sized("20GB"), "20Gi for 20GB"],
  ["a size in thousandths", TABLES, table({ quota: { maxBytes: "500m" } }), "500Mi for 500m"],
  ["a size that is a number", TABLES, table({ quota: { maxBytes: 20 } }), "write a number with the unit"],
  ["a size in bytes", TABLES, table({ quota: { maxBytes: "20" } }), ""],
  ["the greatest size that may be written", CLUSTERS, sized(GREATEST), ""],
  ["the same zone twice", CLUSTERS, zoned("a", "a"), "Duplicate value"],
  ["a version", CLUSTERS, { nodes: {}, version: "0.2.0-rc.1" }, ""],
  ["a version that is none", CLUSTERS, { nodes: {}, version: "latest" }, "spec.version in body should match"],
  ["an even number of managers", CLUSTERS, { nodes: {}, manager: { replicas: 2 } }, "Unsupported value: 2"],
  ["one manager", CLUSTERS, { nodes: {}, manager: { replicas: 1 } }, ""],
  ["a prefix in etcd", CLUSTERS, inEtcd({ prefix: "/pika/team-a/demo.1" }), ""],
  ["a prefix that does not begin with /", CLUSTERS, inEtcd({ prefix: "pika/demo" }), "prefix in body should match"],
  ["a prefix with a space", CLUSTERS, inEtcd({ prefix: "/pika demo" }), "prefix in body should match"],
  ["managed etcd", CLUSTERS, etcd({ managed: { replicas: 5 } }), ""],
  ["external etcd", CLUSTERS, etcd({ external }), ""],
  ["both kinds of etcd", CLUSTERS, etcd({ managed: {}, external }), "at most one of managed and external"],
  ["etcd of four", CLUSTERS, etcd({ managed: { replicas: 4 } }), "Unsupported value: 4"],
  ["TLS without a certificate", CLUSTERS, { nodes: {}, tls: { mode: "Required" } }, "Required needs a certificate"],
  ["TLS from a Secret", CLUSTERS, { nodes: {}, tls: { mode: "Required", secretRef: { name: "s" } } }, ""],
  ["TLS from cert-manager", CLUSTERS, { nodes: {}, tls: { mode: "Required", certManager } }, ""],
  ["TLS that clients may use, without a certificate", CLUSTERS, { nodes: {}, tls: { mode: "Preferred" } }, ""],
  [
    "TLS from two places",
    CLUSTERS,
    { nodes: {}, tls: { secretRef: { name: "s" }, certManager } },
    "at most one of secretRef and certManager",
  ],
  ["client certificates", CLUSTERS, { nodes: {}, tls: { mode: "Required", certManager, clientCertificates } }, ""],
  [
    "client certificates beside plain connections",
    CLUSTERS,
    { nodes: {}, tls: { mode: "Preferred", certManager, clientCertificates } },
    "clientCertificates needs mode Required",
  ],
  ["options of nodes as text and number", CLUSTERS, nodes({ config: { cacheBytes: "1Gi", maxClients: 5 } }), ""],
  [
    "too many options",
    CLUSTERS,
    nodes({ config: Object.fromEntries(Array.from({ length: 65 }, (_, i) => [`o${i}`, 1])) }),
    "at most 64",
  ],
  ["options of nodes as a list", CLUSTERS, nodes({ config: { cacheBytes: [] } }), "must be of type"],
  [
    "a sidecar as Kubernetes has it",
    CLUSTERS,
    nodes({ podTemplate: { sidecars: [{ name: "s", image: "i", args: ["x"] }] } }),
    "",
  ],
  [
    "a sidecar without a name",
    CLUSTERS,
    nodes({ podTemplate: { sidecars: [{ image: "i" }] } }),
    "name: Required value",
  ],
  ["a backup to S3", CLUSTERS, backup({ endpoint: "https://s3.example", schedule: "0 3 * * MON", tables: ["a"] }), ""],
  ["a backup to a volume", CLUSTERS, backup({ url: "file:///", volumeClaimName: "archive", schedule: "@daily" }), ""],
  ["a backup to a web server", CLUSTERS, backup({ url: "https://bucket" }), "backup.url in body should match"],
  ["a backup to no volume", CLUSTERS, backup({ url: "file:///a" }), "a file:// url needs volumeClaimName"],
  ["a backup outside its volume", CLUSTERS, backup({ url: "file:///a/..", volumeClaimName: "a" }), "may not have '..'"],
  ["a bucket with a volume", CLUSTERS, backup({ volumeClaimName: "a" }), "volumeClaimName is allowed only if url"],
  ["an endpoint with a password", CLUSTERS, backup({ endpoint: "https://a:b@c" }), "endpoint in body should match"],
  ["a schedule with seconds", CLUSTERS, backup({ schedule: "0 0 3 * * *" }), "schedule in body should match"],
  ["a schedule with a step from a start", CLUSTERS, backup({ schedule: "0 0/6 ?\t* * " }), ""],
  ["a schedule with a period", CLUSTERS, backup({ schedule: "@every 6h" }), "schedule may not use @every"],
  ["a schedule with a zone", CLUSTERS, backup({ schedule: "TZ=UTC 0 3 * * *" }), "may not name a time zone"],
  ["a prefix with spaces", CLUSTERS, backup({ url: "s3://bucket/my backups/100% ü", addressingStyle: "Path" }), ""],
  ["a prefix with a fragment", CLUSTERS, backup({ url: "s3://bucket/a#1" }), "url may not contain '?' or '#'"],
  ["a prefix with a final space", CLUSTERS, backup({ url: "s3://bucket/a " }), "or end with a space"],
  ["a KMS key", CLUSTERS, backup({ serverSideEncryption: { algorithm: "aws:kms", kmsKeyID: "alias/a" } }), ""],
  [
    "a KMS key for AES256",
    CLUSTERS,
    backup({ serverSideEncryption: { algorithm: "AES256", kmsKeyID: "a" } }),
    "kmsKeyID is allowed only with",
  ],
  ["no retention", CLUSTERS, backup({ retentionDays: 0 }), "greater than or equal to 1"],
  ["a backup of no table", CLUSTERS, backup({ tables: [] }), "should have at least 1 items"],
  ["a restore of the latest moment", TABLES, restore(), ""],
  ["a restore to a time in another zone", TABLES, restore({ time: "2026-12-27T10:30:00.250+01:00" }), ""],
  ["a restore to a time without a zone", TABLES, restore({ time: "2026-12-27T09:30:00" }), "time has no time zone"],
  ["a restore to a time as people type it", TABLES, restore({ time: "2026-12-27 10:30 +0100", expiries: "Shift" }), ""],
  ["a restore to a relative time", TABLES, restore({ time: "10m ago" }), "time is relative"],
  ["a restore to a day that does not exist", TABLES, restore({ time: "2026-02-30T09:30Z" }), "restore.time in body"],
  ["a restore to two moments", TABLES, restore({ time: TIME, backup: "b" }), "at most one of time and backup"],
  ["a restore with a region and no url", TABLES, restore({ region: "r" }), "region is allowed only if url"],
  ["a named backup", BACKUPS, table({ tables: ["orders"] }), ""],
  ["a table", TABLES, table(), ""],
  ["a table without a cluster", TABLES, {}, "spec.clusterRef: Required value"],
  ["slots that are no power of two", TABLES, table({ slots: 100 }), "Unsupported value: 100"],
  ["a follower that must have each write", TABLES, table({ minInSyncReplicas: 1 }), ""],
  ["more followers in sync than there are", TABLES, table({ minInSyncReplicas: 2 }), "must be below spec.replicas"],
  [
    "a cache for an application",
    TABLES,
    table({
      quota: { maxBytes: "1Gi", evictionPolicy: "allkeys-lru" },
      redisVersion: "7.4",
      clientRouting: "Standalone",
    }),
    "",
  ],
  [
    "an unknown policy",
    TABLES,
    table({ quota: { maxBytes: "1Gi", evictionPolicy: "lru" } }),
    "spec.quota.evictionPolicy: Unsupported value",
  ],
  ["a policy without a limit", TABLES, table({ quota: { evictionPolicy: "allkeys-lru" } }), "needs quota.maxBytes"],
  [
    "the most users with the longest rules",
    TABLES,
    table({ users: Array.from({ length: 128 }, (_, i) => user(`u${i}`, `~${"k".repeat(4095)}`)) }),
    "",
  ],
  ["a user with a selector", TABLES, table({ users: [user("a")] }), ""],
  ["a user twice", TABLES, table({ users: [user("a"), user("a")] }), "uplicate"],
  [
    "a user whose name has the separator",
    TABLES,
    table({ users: [user("a_b")] }),
    "users[0].name in body should match",
  ],
  [
    "a password in a user's rules",
    TABLES,
    table({ users: [user("a", "+get >secret")] }),
    "rules may not contain a password",
  ],
  ["one slot", TABLES, table({ slots: 1 }), ""],
  ["all slots", TABLES, table({ slots: 16_384 }), ""],
  ["a table called admin", TABLES, table({ tableName: "admin" }), "not 'admin', which is the administrator"],
  ["a table with a bad name", TABLES, table({ tableName: "Big_One" }), "lower-case letters, digits and '-'"],
  ["a table with a name of 40 letters", TABLES, table({ tableName: "a".repeat(40) }), ""],
  ["a table with too long a name", TABLES, table({ tableName: "a".repeat(41) }), "may not be more than 40"],
  ["a table without a name of its own", TABLES, table({ tableName: "" }), ""],
  ["a table that is spread by hash", TABLES, table({ distribution: "Hash" }), ""],
  ["a table that is spread otherwise", TABLES, table({ distribution: "Ring" }), 'Unsupported value: "Ring"'],
  ["ordered keys", TABLES, table({ orderedKeys: true, clientRouting: "Redirect" }), ""],
  ["ranges", TABLES, ranges(["g", "n"], { orderedKeys: true, clientRouting: "Standalone" }), ""],
  ["the most and longest split keys", TABLES, ranges(MOST_KEYS), ""],
  ["split keys in the order of UTF-8", TABLES, ranges(["Z", "a", "a\u0000", "\uff5e", "\u{1f600}"]), ""],
  ["split keys in the order of UTF-16", TABLES, ranges(["\u{1f600}", "\uff5e"]), "spec.splitKeys[1] is out of order"],
  ["unsorted split keys", TABLES, ranges(["a", "n", "g", "b"]), "spec.splitKeys[2] is out of order"],
  ["an unsorted last key", TABLES, ranges(MOST_KEYS.with(-1, "0")), "spec.splitKeys[1022] is out of order"],
  ["all split keys unsorted", TABLES, ranges(MOST_KEYS.toReversed()), "spec.splitKeys[1] is out of order"],
  ["a repeated split key", TABLES, ranges(["a", "g", "g"]), "spec.splitKeys[2] repeats the key before it"],
  ["an empty split key", TABLES, ranges(["", "g"]), "spec.splitKeys[0] in body should be at least 1 chars"],
  ["a split key of 258 bytes", TABLES, ranges(["a", "é".repeat(129)]), "a split key has at most 256 bytes"],
  ["a split key that is a number", TABLES, ranges([100]), "spec.splitKeys[0] in body must be of type string"],
  ["too many split keys", TABLES, ranges([...MOST_KEYS, "z"]), "must have at most 1023 items"],
  ["no split key", TABLES, ranges([]), "spec.splitKeys in body should have at least 1 items"],
  ["ranges without split keys", TABLES, table({ distribution: "Range" }), "spec.splitKeys must be set with"],
  ["split keys without ranges", TABLES, table({ splitKeys: ["g"] }), "spec.splitKeys has no meaning with"],
  ["ranges without order", TABLES, ranges(["g"], { orderedKeys: false }), "spec.orderedKeys cannot be false"],
  ["ranges that redirect", TABLES, ranges(["g"], { clientRouting: "Redirect" }), "clientRouting cannot be Redirect"],
];

const fixed = (field: string) => `spec.${field} cannot be changed`;

/** A change, and whether it is accepted. */
const CHANGED: readonly (readonly [what: string, resource: Resource, from: Spec, to: Spec, refusal: string])[] = [
  ["a volume grows", CLUSTERS, sized("10Gi"), sized("11Gi"), ""],
  ["a volume grows in another unit", CLUSTERS, sized("1024Mi"), sized("2Gi"), ""],
  ["a volume grows to the greatest size", CLUSTERS, sized("10Gi"), sized(GREATEST), ""],
  ["a volume grows by a fraction", CLUSTERS, sized("1Gi"), sized("1.5Gi"), ""],
  ["a volume shrinks by a fraction", CLUSTERS, sized("1.5Gi"), sized("1.25Gi"), "nodes.storage.size can only grow"],
  ["a volume shrinks", CLUSTERS, sized("10Gi"), sized("9Gi"), "nodes.storage.size can only grow"],
  ["a volume shrinks in a greater unit", CLUSTERS, sized("1025Mi"), sized("1Gi"), "nodes.storage.size can only grow"],
  ["a volume shrinks to the default", CLUSTERS, sized("20Gi"), nodes(), "nodes.storage.size can only grow"],
  [
    "a volume loses its size alone",
    CLUSTERS,
    sized("20Gi"),
    nodes({ storage: {} }),
    "nodes.storage.size can only grow",
  ],
  ["a volume shrinks from the default", CLUSTERS, nodes(), sized("9Gi"), "nodes.storage.size can only grow"],
  ["a volume of the default size is named", CLUSTERS, nodes(), sized("10Gi"), ""],
  ["a volume of the default size is named no more", CLUSTERS, sized("10Gi"), nodes(), ""],

  ["a class changes", CLUSTERS, classed("a"), classed("b"), "spec.nodes.storage.storageClassName cannot be changed"],
  ["a class is removed", CLUSTERS, classed("a"), nodes(), "spec.nodes.storage.storageClassName cannot be changed"],
  [
    "a class alone is removed",
    CLUSTERS,
    classed("a"),
    sized("10Gi"),
    "spec.nodes.storage.storageClassName cannot be changed",
  ],
  ["a class is added", CLUSTERS, nodes(), classed("a"), "spec.nodes.storage.storageClassName cannot be changed"],
  ["the empty class is added", CLUSTERS, nodes(), classed(""), "spec.nodes.storage.storageClassName cannot be changed"],
  ["a class stays", CLUSTERS, classed("a"), { ...classed("a"), suspend: true }, ""],
  ["no class stays", CLUSTERS, nodes(), sized("10Gi"), ""],

  ["another zone", CLUSTERS, zoned("a"), zoned("b", "a"), ""],
  ["a zone without nodes goes", CLUSTERS, zoned("a", "b"), zoned("b"), ""],
  ["from zones to none", CLUSTERS, zoned("a"), nodes(), "spec.nodes.zones cannot go from none"],
  ["from zones to an empty list", CLUSTERS, zoned("a"), zoned(), "spec.nodes.zones cannot go from none"],
  ["from none to zones", CLUSTERS, nodes(), zoned("a"), "spec.nodes.zones cannot go from none"],
  ["from an empty list to zones", CLUSTERS, zoned(), zoned("a"), "spec.nodes.zones cannot go from none"],
  ["an empty list of zones is left out", CLUSTERS, zoned(), nodes(), ""],

  ["etcd becomes external", CLUSTERS, nodes(), etcd({ external }), "between managed and external"],
  [
    "a named etcd becomes external",
    CLUSTERS,
    etcd({ managed: {} }),
    etcd({ external }),
    "between managed and external",
  ],
  ["etcd becomes managed", CLUSTERS, etcd({ external }), nodes(), "between managed and external"],
  ["external etcd alone is removed", CLUSTERS, etcd({ external }), etcd({}), "between managed and external"],
  ["a managed etcd is named", CLUSTERS, nodes(), etcd({ managed: {} }), ""],
  ["a managed etcd is named no more", CLUSTERS, etcd({ managed: {} }), nodes(), ""],
  ["another endpoint", CLUSTERS, etcd({ external }), inEtcd({ endpoints: ["https://b:1"] }), ""],
  ["both kinds of etcd", CLUSTERS, nodes(), etcd({ managed: {}, external }), "at most one of managed and external"],

  ["a prefix changes", CLUSTERS, inEtcd({ prefix: "/x" }), inEtcd({ prefix: "/y" }), "etcd.external.prefix cannot"],
  ["a prefix is added", CLUSTERS, etcd({ external }), inEtcd({ prefix: "/x" }), "etcd.external.prefix cannot"],
  ["a prefix is removed", CLUSTERS, inEtcd({ prefix: "/x" }), etcd({ external }), "etcd.external.prefix cannot"],
  ["a prefix becomes empty", CLUSTERS, inEtcd({ prefix: "/x" }), inEtcd({ prefix: "" }), "etcd.external.prefix cannot"],
  ["a prefix stays", CLUSTERS, inEtcd({ prefix: "/x" }), inEtcd({ prefix: "/x", endpoints: ["https://b:1"] }), ""],
  ["no prefix is named", CLUSTERS, etcd({ external }), inEtcd({ prefix: "" }), ""],

  ["etcd of the default size is named", CLUSTERS, nodes(), etcd({ managed: { replicas: 3 } }), ""],
  ["etcd of the default size is named no more", CLUSTERS, etcd({ managed: { replicas: 3 } }), nodes(), ""],
  [
    "etcd gets more members",
    CLUSTERS,
    nodes(),
    etcd({ managed: { replicas: 5 } }),
    "fixed when the cluster is created",
  ],
  [
    "etcd gets fewer members",
    CLUSTERS,
    etcd({ managed: { replicas: 5 } }),
    etcd({ managed: { replicas: 1 } }),
    "fixed when the cluster is created",
  ],
  ["etcd loses its number", CLUSTERS, etcd({ managed: { replicas: 1 } }), nodes(), "fixed when the cluster is created"],

  ["etcd's volume grows", CLUSTERS, nodes(), etcdSized("3Gi"), ""],
  ["etcd's volume shrinks", CLUSTERS, etcdSized("3Gi"), etcdSized("2500Mi"), "etcd.managed.storage.size can only grow"],
  ["etcd's volume loses its size", CLUSTERS, etcdSized("3Gi"), nodes(), "etcd.managed.storage.size can only grow"],
  [
    "etcd's volume shrinks from the default",
    CLUSTERS,
    nodes(),
    etcdSized("1Gi"),
    "etcd.managed.storage.size can only grow",
  ],
  ["etcd's volume of the default size is named", CLUSTERS, nodes(), etcdSized("2Gi"), ""],

  ["etcd's class is added", CLUSTERS, nodes(), etcdOf("a"), "etcd.managed.storage.storageClassName cannot be changed"],
  [
    "etcd's class changes",
    CLUSTERS,
    etcdOf("a"),
    etcdOf("b"),
    "etcd.managed.storage.storageClassName cannot be changed",
  ],
  [
    "etcd's class is removed",
    CLUSTERS,
    etcdOf("a"),
    nodes(),
    "etcd.managed.storage.storageClassName cannot be changed",
  ],
  ["etcd's class stays", CLUSTERS, etcdOf("a"), { ...etcdOf("a"), suspend: true }, ""],

  [
    "TLS loses its certificate",
    CLUSTERS,
    { nodes: {}, tls: { mode: "Required", secretRef: { name: "s" } } },
    { nodes: {}, tls: { mode: "Required" } },
    "Required needs a certificate",
  ],
  [
    "TLS gets its certificate from elsewhere",
    CLUSTERS,
    { nodes: {}, tls: { mode: "Required", secretRef: { name: "s" } } },
    { nodes: {}, tls: { mode: "Required", certManager } },
    "",
  ],
  ["the number of nodes and managers", CLUSTERS, nodes(), { nodes: { replicas: 5 }, manager: { replicas: 1 } }, ""],

  ["a table moves to another cluster", TABLES, table(), table({ clusterRef: { name: "c2" } }), fixed("clusterRef")],
  ["a table leaves its cluster", TABLES, table(), {}, "spec.clusterRef: Required value"],
  ["a table gets a name", TABLES, table(), table({ tableName: "other" }), fixed("tableName")],
  ["a table gets another name", TABLES, table({ tableName: "a" }), table({ tableName: "b" }), fixed("tableName")],
  ["a table loses its name", TABLES, table({ tableName: "other" }), table(), fixed("tableName")],
  ["a table's name becomes empty", TABLES, table({ tableName: "other" }), table({ tableName: "" }), fixed("tableName")],
  ["a table's name stays", TABLES, table({ tableName: "other" }), table({ tableName: "other", replicas: 1 }), ""],
  ["a table's default slots are named", TABLES, table(), table({ slots: 64 }), ""],
  ["a table's default slots are named no more", TABLES, table({ slots: 64 }), table(), ""],
  ["a table's slots change", TABLES, table(), table({ slots: 128 }), fixed("slots")],
  ["a table's slots are removed", TABLES, table({ slots: 16 }), table(), fixed("slots")],
  ["consistency changes", TABLES, table(), table({ consistency: "Consistent" }), ""],
  ["consistency is removed", TABLES, table({ consistency: "Consistent" }), table(), ""],
  [
    "a table with two replicas becomes consistent",
    TABLES,
    table({ replicas: 2 }),
    table({ consistency: "Consistent", replicas: 2 }),
    "spec.replicas must be 1 or at least 3",
  ],
  [
    "a consistent table keeps minInSyncReplicas",
    TABLES,
    table({ replicas: 3, minInSyncReplicas: 2 }),
    table({ consistency: "Consistent", minInSyncReplicas: 2 }),
    "",
  ],
  [
    "a table becomes consistent and Together",
    TABLES,
    table(),
    table({ consistency: "Consistent", leaders: "Together" }),
    "",
  ],
  [
    "a consistent table's leaders change",
    TABLES,
    table({ consistency: "Consistent" }),
    table({ consistency: "Consistent", leaders: "Together" }),
    "spec.leaders cannot be changed",
  ],
  [
    "a consistent table's default leaders are named",
    TABLES,
    table({ consistency: "Consistent" }),
    table({ consistency: "Consistent", leaders: "Spread" }),
    "",
  ],
  ["consistency of the default is named", TABLES, table(), table({ consistency: "Asynchronous" }), ""],
  [
    "consistency stays",
    TABLES,
    table({ consistency: "Consistent" }),
    table({ consistency: "Consistent", replicas: 3 }),
    "",
  ],
  ["a table gets ranges", TABLES, table(), ranges(["g"]), fixed("distribution")],
  ["a table loses its ranges", TABLES, ranges(["g"]), table(), fixed("distribution")],
  ["a split key changes", TABLES, ranges(["g", "n"]), ranges(["g", "m"]), fixed("splitKeys")],
  ["a split key is added", TABLES, ranges(["g"]), ranges(["g", "n"]), "restore a backup into it"],
  ["the most split keys stay", TABLES, ranges(MOST_KEYS), ranges(MOST_KEYS, { replicas: 3 }), ""],
  ["the ignored slots of ranges change", TABLES, ranges(["g"], { slots: 2 }), ranges(["g"]), ""],
  ["ranges redirect later", TABLES, ranges(["g"]), ranges(["g"], { clientRouting: "Redirect" }), "cannot be Redirect"],
  ["ordered keys are switched on", TABLES, table(), table({ orderedKeys: true }), ""],
  ["ordered keys are switched off", TABLES, table({ orderedKeys: true }), table({ orderedKeys: false }), ""],
  ["the distribution is named", TABLES, table(), table({ distribution: "Hash" }), ""],
  ["the distribution is named no more", TABLES, table({ distribution: "Hash" }), table(), ""],
  ["replicas and routing change", TABLES, table(), table({ replicas: 3, clientRouting: "Redirect" }), ""],
  ["a restore is added", TABLES, table(), restore(), "spec.restore can be set only when"],
  ["a restore that has not begun is corrected", TABLES, restore({ time: TIME }), restore({ backup: "b" }), ""],
  ["a restore that has not begun is removed", TABLES, restore(), table(), ""],
  ["a named backup changes", BACKUPS, table(), table({ tables: ["a"] }), "spec cannot be changed"],
];

describe.runIf(hasControlPlane())("the CustomResourceDefinitions", () => {
  let cluster: SharedCluster;
  let api: ApiClient;
  const namespace = `crds-${randomBytes(4).toString("hex")}`;
  let namespaceUid = "";
  let count = 0;

  beforeAll(async () => {
    cluster = await shareControlPlane();
    api = connectApi(cluster.kubeconfig);
    for (const definition of customResourceDefinitions()) {
      await api.client.apply(CRDS, definition as unknown as KubeObject, { fieldManager: "test", isForced: true });
    }
    const made = await api.client.create(NAMESPACES, object("Namespace", namespace, undefined));
    namespaceUid = made.metadata.uid ?? "";
    for (const resource of [TABLES, BACKUPS]) {
      await waitFor(() => api.client.listPage(resource, { namespace, parameters: {} }).catch(() => undefined));
    }
  }, 60_000);
  afterAll(async () => {
    if (namespaceUid !== "") await api.client.delete(NAMESPACES, { name: namespace }, { uid: namespaceUid });
    api?.close();
    cluster?.release();
  });

  function object(kind: string, name: string, spec: Spec | undefined): Custom {
    const isCustom = spec !== undefined;
    return {
      apiVersion: isCustom ? "pika.io/v1alpha1" : "v1",
      kind,
      metadata: isCustom ? { name, namespace } : { name },
      ...(isCustom ? { spec } : {}),
    } as Custom;
  }

  const create = (resource: Resource, spec: Spec, name = `o${count++}`): Promise<Custom> =>
    api.client.create<Custom>(resource, object(resource.kind, name, spec));

  test.each(CREATED)("created: %s", async (_what, resource, spec, refusal) => {
    const created = create(resource, spec);
    if (refusal === "") expect((await created).metadata.uid).toBeTruthy();
    else await expect(created).rejects.toThrow(refusal);
  });

  test.each(CHANGED)("changed: %s", async (_what, resource, from, to, refusal) => {
    const { metadata } = await create(resource, from);
    const changed = api.client.update<Custom>(resource, {
      ...object(resource.kind, metadata.name ?? "", to),
      metadata,
    });
    if (refusal === "") expect((await changed).metadata.generation).toBeGreaterThanOrEqual(1);
    else await expect(changed).rejects.toThrow(refusal);
  });

  test.each([
    [CLUSTERS, nodes(), "a".repeat(41), "metadata.name must be at most 40"],
    [CLUSTERS, nodes(), "1abc", "metadata.name must be at most 40"],
    [CLUSTERS, nodes(), "a.b", "metadata.name must be at most 40"],
    [CLUSTERS, nodes(), "a".repeat(40), ""],
    [TABLES, table(), "a".repeat(41), "metadata.name must be at most 40"],
    [TABLES, table(), "1abc", "metadata.name must be at most 40"],
    [TABLES, table(), "a.b", "metadata.name must be at most 40"],
    [TABLES, table(), "a".repeat(40), ""],
    [BACKUPS, table(), "before-2026.12", ""],
    [BACKUPS, table(), "a".repeat(201), "metadata.name must be at most 200"],
    [TABLES, table(), "admin", "may not be called 'admin'"],
    [TABLES, table({ tableName: "" }), "admin", "may not be called 'admin'"],
    [TABLES, table({ tableName: "other" }), "admin", ""],
  ])("named: %#", async (resource, spec, name, refusal) => {
    const created = create(resource, spec, name);
    if (refusal === "") expect((await created).metadata.name).toBe(name);
    else await expect(created).rejects.toThrow(refusal);
  });

  test("a table's name may be said where it was the object's own, and left out again", async () => {
    const { metadata } = await create(TABLES, table(), "plain");
    const change = (tableName: string | null) =>
      api.client.merge<Custom>(TABLES, { scope: { namespace, name: "plain" }, body: { spec: { tableName } } });
    expect(metadata.name).toBe("plain");
    expect((await change("plain")).spec).toMatchObject({ tableName: "plain" });
    await expect(change("other")).rejects.toThrow(fixed("tableName"));
    expect((await change(null)).spec).toMatchObject({ tableName: "" });
  });

  test("every rule is refused by a row, and names field and remedy", () => {
    // Some have tests of their own.
    const elsewhere = [
      "metadata.name must",
      "a table may not be called",
      "a zone that still has nodes",
      "spec.restore cannot be removed",
      "once status.restore.time is set",
    ];
    const refusals = [...CREATED.map((row) => row[3]), ...CHANGED.map((row) => row[4]), ...elsewhere];
    const rules = [
      CLUSTER_SPEC_RULES,
      ETCD_RULES,
      TLS_RULES,
      CLUSTER_ROOT_RULES,
      TABLE_SPEC_RULES,
      TABLE_ROOT_RULES,
    ].flat();
    const without = rules.filter(({ message }) => !refusals.some((words) => words !== "" && message.includes(words)));
    expect(without).toEqual([]);
    const helpless = rules.filter(({ message }) => !/: |must be|; /.test(message));
    expect(helpless).toEqual([]);
  });

  test("at feature level 1 a zone goes only when no node is there", async () => {
    const { metadata } = await create(CLUSTERS, zoned("a", "b"));
    const name = metadata.name ?? "";
    const report = (zones: readonly Spec[], featureLevel = "1") =>
      api.client.merge<Custom>(CLUSTERS, {
        scope: { namespace, name, subresource: "status" },
        body: { status: { featureLevel, nodes: { zones } } },
      });
    const change = (spec: Spec) => api.client.merge<Custom>(CLUSTERS, { scope: { namespace, name }, body: { spec } });
    await report([
      { name: "a", nodes: 2 },
      { name: "b", nodes: 1 },
    ]);
    await expect(change(zoned("a"))).rejects.toThrow("a zone that still has nodes cannot be removed");
    await expect(change(zoned("a", "c"))).rejects.toThrow("a zone that still has nodes cannot be removed");
    expect((await change(zoned("c", "b", "a"))).spec).toMatchObject(zoned("c", "b", "a"));
    await report([
      { name: "a", nodes: 2 },
      { name: "b", nodes: 0 },
    ]);
    expect((await change(zoned("a"))).spec).toMatchObject(zoned("a"));
    await report([{ name: "a", nodes: 2 }], "2");
    expect((await change(zoned("c"))).spec).toMatchObject(zoned("c"));
  });

  test("a restore keeps its source once it has found its moment, and stays until it has completed", async () => {
    const { name = "" } = (await create(TABLES, restore({ table: "orders", time: TIME }))).metadata;
    const report = (status: Spec) =>
      api.client.merge(TABLES, {
        scope: { namespace, name, subresource: "status" },
        body: { status: { restore: status } },
      });
    const change = (spec: Spec | null) =>
      api.client.merge<Custom>(TABLES, { scope: { namespace, name }, body: { spec: { restore: spec } } });
    await report({ phase: "Failing" });
    await change({ time: "2026-12-27T09:29:00Z" });
    await expect(change(null)).rejects.toThrow("spec.restore cannot be removed");
    await report({ phase: "Running", time: "2026-12-27T09:29:00Z" });
    for (const other of [
      { time: TIME },
      { time: null },
      { table: "other" },
      { url: "s3://other" },
      { expiries: "Drop" },
    ]) {
      await expect(change(other)).rejects.toThrow("once status.restore.time is set");
    }
    await change({ scratch: { size: "1Gi" } });
    await report({ phase: "Completed", completionTime: TIME });
    expect((await change(null)).spec).not.toHaveProperty("restore");
  });

  test("defaults are filled in where there is an object to hold them, and nowhere else", async () => {
    expect((await create(CLUSTERS, nodes())).spec).toEqual({
      nodes: { replicas: 3 },
      version: "",
      image: "",
      featureLevel: "",
      progressDeadlineSeconds: 600,
      suspend: false,
      deletionPolicy: "Retain",
    });
    expect((await create(CLUSTERS, { nodes: { storage: {} }, tls: {} })).spec).toMatchObject({
      nodes: { storage: { size: "10Gi", onScaleIn: "Retain" } },
      tls: { mode: "Disabled" },
    });
  });

  test("the scale subresource changes the number of nodes", async () => {
    const { metadata } = await create(CLUSTERS, nodes());
    const name = metadata.name ?? "";
    await api.client.merge(CLUSTERS, {
      scope: { namespace, name, subresource: "scale" },
      body: { spec: { replicas: 5 } },
    });
    expect((await api.client.get<Custom>(CLUSTERS, { namespace, name }))?.spec).toMatchObject(nodes({ replicas: 5 }));
  });

  test("a status is taken as the schema has it, and the spec stays", async () => {
    const { metadata } = await create(TABLES, table());
    const name = metadata.name ?? "";
    const ready = { type: "Ready", status: "True", reason: "AsDesired", message: "all slots have a leader" };
    const body = {
      status: { replicas: 2, keys: 1_200_000, conditions: [{ ...ready, lastTransitionTime: "2026-01-01T00:00:00Z" }] },
      spec: { replicas: 7 },
    };
    const scope = { namespace, name, subresource: "status" as const };
    const changed = await api.client.merge<Custom>(TABLES, { scope, body });
    expect(changed.status).toEqual(body.status);
    expect(changed.spec).not.toHaveProperty("replicas");
    const wrong = { status: { conditions: [{ type: "Ready", status: "Maybe", reason: "X", message: "" }] } };
    await expect(api.client.merge(TABLES, { scope, body: wrong })).rejects.toThrow("Unsupported value");
  });
});
