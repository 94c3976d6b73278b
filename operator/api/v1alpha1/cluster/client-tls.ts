/** What `spec.tls` means to the operator and to `pika up` alike. Pure. */

import type { PikaCluster } from "../pika-cluster.ts";

/** Nodes of earlier versions do not start with `--tls-client-ca-file`. */
export const CLIENT_CERTIFICATES_SINCE = "0.3.0";

/** The file beside the nodes' certificate that holds the CAs of client certificates. */
export const CLIENT_CA_FILE = "client-ca.crt";

/** Whether the spec says where the nodes' certificate comes from. */
export function hasCertificateSource({ secretRef, certManager }: PikaCluster["spec"]["tls"]): boolean {
  return secretRef !== undefined || certManager !== undefined;
}
