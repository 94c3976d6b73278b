/** The options of `pika etcd-member`. They have their own file so that the CLI can parse them without loading the process's code. */

import { LOG_LEVEL, type OptionTable } from "../node/base/options.ts";

export const etcdMemberOptions = {
  etcdFlags: { kind: "text", default: "", help: "etcd's flags for the first start, a JSON object" },
  configFile: { kind: "text", default: "", help: "path of the configuration file to write for etcd, next to its data" },
  clusterId: {
    kind: "text",
    default: "",
    help: "id of the cluster if its metadata already exist; empty for a new cluster",
  },
  managers: { kind: "list", default: [], help: "URLs of the cluster's managers" },
  innerTlsDir: {
    kind: "text",
    default: "",
    help: "directory with ca.crt, tls.crt and tls.key, for calls to the managers",
  },
  secretFile: { kind: "text", default: "", help: "file with the cluster's secrets, one per line" },
  reportFile: { kind: "text", default: "", help: "file for the termination message" },
  noteFile: {
    kind: "text",
    default: "",
    help: "file that records the last reported error; it is deleted with the pod",
  },
  logLevel: LOG_LEVEL,
} as const satisfies OptionTable;
