/** The options of `pika backup run`. They have their own file so that the CLI can parse them without loading the archiver. */

import { TRUSTED_NETWORK } from "../../node/base/network/clear-text.ts";
import { LOG_LEVEL, type OptionTable } from "../../node/base/options.ts";
import { storeOptions } from "../store/store-options.ts";

export const archiverOptions = {
  managers: { kind: "list", default: [], help: "base URLs of the managers" },
  secretFile: { kind: "text", default: "", help: "file with the cluster's secrets, one per line, at most two" },
  innerTlsDir: {
    kind: "text",
    default: "",
    help: "directory with a node's ca.crt, tls.crt and tls.key for internal TLS; none: plain TCP and HTTP",
  },
  trustedNetwork: TRUSTED_NETWORK,
  ...storeOptions,
  schedule: { kind: "text", default: "@daily", help: "cron expression for base copies, in UTC" },
  retentionDays: { kind: "count", default: 7, min: 1, max: 36_500, help: "how many days back can be restored" },
  verifyPeriodHours: {
    kind: "count",
    default: 168,
    min: 0,
    max: 8760,
    help: "read and check the whole archive once in so many hours; 0: never",
  },
  host: { kind: "text", isHost: true, default: "0.0.0.0", help: "address to listen on; :: for IPv6 and IPv4" },
  httpPort: { kind: "count", default: 9250, min: 0, max: 65_535, help: "HTTP port for healthz, readyz and metrics" },
  logLevel: LOG_LEVEL,
} as const satisfies OptionTable;
