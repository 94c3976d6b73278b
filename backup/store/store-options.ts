/** The options that say where an archive is. Every verb that reads or writes one has them. */

import type { OptionTable } from "../../node/base/options.ts";

export const storeOptions = {
  url: { kind: "text", default: "", help: "the archive: s3://bucket/prefix or file:///directory" },
  endpoint: { kind: "text", default: "", help: "URL of an S3 server other than AWS" },
  region: { kind: "text", default: "", help: "region of the bucket; default: that of the AWS configuration" },
  caFile: { kind: "text", default: "", help: "PEM file with the CA certificates that verify the endpoint" },
} as const satisfies OptionTable;
