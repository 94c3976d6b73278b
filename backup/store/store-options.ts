/** The options that say where the archiver stores its archive, and how. */

import type { OptionTable } from "../../node/base/options.ts";

export const storeOptions = {
  url: { kind: "text", default: "", help: "the archive: s3://bucket/prefix or file:///directory" },
  endpoint: { kind: "text", default: "", help: "URL of an S3 server other than AWS" },
  region: { kind: "text", default: "", help: "region of the bucket; default: that of the AWS configuration" },
  addressingStyle: {
    kind: "text",
    default: "",
    pattern: /^(VirtualHost|Path)?$/,
    help: "VirtualHost or Path: where requests name the bucket; none: Path with an endpoint, otherwise VirtualHost",
  },
  caFile: { kind: "text", default: "", help: "PEM file with the CA certificates that verify the endpoint" },
  sseAlgorithm: {
    kind: "text",
    default: "",
    pattern: /^(AES256|aws:kms|aws:kms:dsse)?$/,
    help: "server-side encryption of new objects: AES256, aws:kms or aws:kms:dsse; none: the bucket's setting",
  },
  sseKmsKeyId: { kind: "text", default: "", pattern: /^[!-~]*$/, help: "ID, alias or ARN of the KMS key for aws:kms" },
} as const satisfies OptionTable;
