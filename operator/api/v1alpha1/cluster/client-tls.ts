/** Constants and helpers for `spec.tls`, shared by the operator and `pika up`. Pure. */

import type { PikaCluster } from "../pika-cluster.ts";

/**
 * The name of the file with the CAs against which nodes verify client certificates.
 * It is in the same directory as the nodes' own certificate.
 */
export const CLIENT_CA_FILE = "client-ca.crt";

/** Whether the spec says where the nodes' certificate comes from. */
export function hasCertificateSource({ secretRef, certManager }: PikaCluster["spec"]["tls"]): boolean {
  return secretRef !== undefined || certManager !== undefined;
}
