/** The options of `pika replicate`. They have their own file so that the CLI can parse them without loading the replicator. */

import type { OptionTable } from "../../node/base/options.ts";
import { archiverOptions } from "../archiver/archiver-options.ts";

const { managers, secretFile, innerTlsDir, trustedNetwork, host, httpPort, logLevel } = archiverOptions;
const { url, endpoint, region, addressingStyle, caFile } = archiverOptions;

export const replicatorOptions = {
  table: { kind: "text", default: "", help: "the standby table in this cluster" },
  sourceTable: { kind: "text", default: "", help: "the table in the archive; none: the standby's name" },
  sourceClusterId: {
    kind: "text",
    default: "",
    pattern: /^([0-9a-f]{32})?$/,
    help: "id of the source's cluster; required if several clusters in the archive have that table",
  },
  url,
  endpoint,
  region,
  addressingStyle,
  caFile,
  scratchDir: {
    kind: "text",
    default: "",
    help: "directory for temporary files; none: the system's temporary directory",
  },
  managers,
  secretFile,
  innerTlsDir,
  trustedNetwork,
  host,
  httpPort,
  logLevel,
} as const satisfies OptionTable;
