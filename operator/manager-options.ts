/** The options of `pika manager`. They have their own file so that the CLI can parse them without loading the manager. */

import { TRUSTED_NETWORK } from "../node/base/network/clear-text.ts";
import { LOG_LEVEL, type OptionTable } from "../node/base/options.ts";

export const managerOptions = {
  host: { kind: "text", isHost: true, default: "0.0.0.0", help: "address to listen on; :: for IPv6 and IPv4" },
  port: { kind: "count", default: 9230, min: 0, max: 65_535, help: "port of the HTTP API" },
  metricsPort: {
    kind: "count",
    default: 0,
    min: 0,
    max: 65_535,
    help: "separate plain HTTP port for metrics and health checks; 0 serves them only on the API port",
  },
  announceUrl: {
    kind: "text",
    default: "",
    help: "URL at which other processes reach this manager; by default built from --host and --port",
  },
  etcd: { kind: "list", default: [], help: "endpoints of etcd, http://host:2379 or https://host:2379" },
  etcdCaFile: { kind: "text", default: "", help: "PEM file with the CA certificates that verify etcd" },
  etcdCertFile: { kind: "text", default: "", help: "PEM file with the client certificate for etcd" },
  etcdKeyFile: { kind: "text", default: "", help: "PEM file with the private key of that certificate" },
  etcdUser: { kind: "text", default: "", help: "user name for etcd" },
  etcdPasswordFile: { kind: "text", default: "", help: "file with that user's password" },
  etcdManaged: {
    kind: "flag",
    default: false,
    help: "etcd belongs to this cluster: replace a member when its volume is lost",
  },
  dataDir: {
    kind: "directory",
    default: "",
    help: "directory of the embedded store, instead of etcd; one manager only",
  },
  prefix: {
    kind: "text",
    default: "/pika/default/default",
    pattern: /^\/[\w./-]+$/,
    help: "prefix of all keys in the store",
  },
  clusterId: {
    kind: "text",
    default: "",
    pattern: /^([0-9a-f]{32})?$/,
    help: "id of the cluster that the store must already contain",
  },
  newClusterId: {
    kind: "text",
    default: "",
    pattern: /^([0-9a-f]{32})?$/,
    help: "id of the cluster to create in an empty store; a store that is not empty must contain it",
  },
  rebuildClusterId: {
    kind: "text",
    default: "",
    pattern: /^([0-9a-f]{32})?$/,
    help: "id of the cluster whose nodes rebuild the metadata if the store is empty; overrides --cluster-id and --new-cluster-id",
  },
  raiseHeldLevel: {
    kind: "flag",
    default: false,
    help: "start even if the stored spec holds a feature level that is too low for this version; raises it, with no way back",
  },
  secretFile: { kind: "text", default: "", help: "file with the cluster's secrets, one per line, at most two" },
  innerTlsDir: {
    kind: "text",
    default: "",
    help: "directory with ca.crt, tls.crt and tls.key: enables internal TLS; without it, calls use plain HTTP",
  },
  trustedNetwork: TRUSTED_NETWORK,
  logLevel: LOG_LEVEL,
} as const satisfies OptionTable;
