/** Decides from a cert-manager Certificate's conditions whether it is ready, and explains why not. Pure. */

import type { KubeObject } from "../../../kube/core/api-object.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { type Blocker, retry } from "../../core/task.ts";

export interface Certificate extends KubeObject {
  readonly status?: { readonly conditions?: readonly Partial<Condition>[] };
}

/**
 * The poll interval for cert-manager Certificates.
 * They are not watched, because a watch fails where cert-manager is not installed.
 */
export const ISSUANCE_POLL_MS = 5000;

/**
 * Returns the reason why the Certificate is not ready for its current spec, or undefined if it is.
 * It stays ready while cert-manager renews it.
 */
export function findIssuanceFault({ metadata, status }: Certificate): Blocker | undefined {
  const { name, generation } = metadata;
  const find = (wanted: string) =>
    status?.conditions?.find(
      ({ type, observedGeneration = generation }) => type === wanted && observedGeneration === generation,
    );
  const [ready, issuing] = [find("Ready"), find("Issuing")];
  if (ready?.status === "True") return undefined;
  // Prefer the message of `Issuing`, which describes a failed request. `Ready` only says that the Secret is missing.
  const reported = (issuing?.status === "False" && issuing.message) || ready?.message;
  const why = reported
    ? `${reported}; kubectl describe certificate ${name} has details`
    : "cert-manager has not processed it yet; check that cert-manager runs";
  return retry(
    "CertificateNotReady",
    `spec.tls.certManager: Certificate ${name} is not ready: ${why}`,
    ISSUANCE_POLL_MS,
  );
}
