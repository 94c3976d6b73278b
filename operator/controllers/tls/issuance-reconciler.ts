/**
 * Applies the cert-manager Certificate of `spec.tls.certManager`, and deletes it when the field is removed.
 * Certificates are read by name instead of being watched. So their CRD and RBAC permissions are needed only if a cluster sets the
 * field. Other clusters cause no API request.
 */

import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { ChildCall } from "../../kube/child-writer.ts";
import { controllerUidOf } from "../../kube/core/api-object.ts";
import { ObjectStore } from "../../kube/object-store.ts";
import { issuedCertificate, issuedCertificateName } from "../../resources/certificates.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { CERTIFICATES } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { CONFLICT_RETRY_MS, ownerOf, refusalOf } from "../child-applier.ts";
import type { ClusterObservation } from "../core/cluster-observation.ts";
import { type Blocker, retry } from "../core/task.ts";
import { isRightMissing } from "../forbidden.ts";
import type { Issuance } from "./core/client-certificate-facts.ts";
import { findIssuanceFault, ISSUANCE_POLL_MS } from "./core/issuance.ts";

export interface IssuanceCall {
  readonly runtime: Pick<OperatorRuntime, "children" | "reader">;
  readonly clusterDomain: string;
  /** The external host names and IP addresses (`spec.service.announce`, `spec.tls.extraHosts`) that the certificate must also cover. */
  readonly externalHosts: readonly string[];
  readonly signal: AbortSignal;
}

const FIELD = "spec.tls.certManager";

/**
 * Returns the Certificate's state, or undefined if the cluster neither has nor wants one.
 * API errors are returned as a fault, not thrown.
 */
export async function ensureIssuance(
  { live, spec }: Pick<ClusterObservation, "live" | "spec">,
  { runtime, clusterDomain, externalHosts, signal }: IssuanceCall,
): Promise<Issuance | undefined> {
  const { certManager } = spec.tls;
  const known = live.status?.tls?.certificateName;
  if (!certManager && known === undefined) return undefined;
  const { namespace = "", name: cluster = "" } = live.metadata;
  const name = issuedCertificateName(cluster);
  // Certificates are not cached, so pass an empty store. Every read then misses, and goes to the API server.
  const call: ChildCall = { owner: ownerOf(live), resource: CERTIFICATES, store: new ObjectStore(), signal };
  try {
    if (!certManager) {
      const found = await runtime.reader.read({ namespace, name }, call);
      if (found && controllerUidOf(found) === live.metadata.uid) await runtime.children.remove(found, call);
      return undefined;
    }
    const wanted = issuedCertificate({ namespace, name: cluster, clusterDomain }, certManager, externalHosts);
    const result = await runtime.children.apply(wanted, { ...call, inherited: inheritedOf(spec) });
    if ("object" in result) return { name, fault: findIssuanceFault(result.object) };
    return result.kind === "FieldConflict"
      ? { name: undefined, fault: retry("FieldConflict", `${FIELD}: ${result.message}`, CONFLICT_RETRY_MS) }
      : { name, fault: retry("Terminating", `${FIELD}: Certificate ${name} is being deleted`) };
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    return { name: known, fault: describeFailure(error) };
  }
}

function describeFailure(error: OperatingError): Blocker {
  if (statusOf(error) === 404) {
    const message = `${FIELD}: the CustomResourceDefinition certificates.cert-manager.io is not installed: install cert-manager, or use spec.tls.secretRef`;
    return retry("CertManagerMissing", message, ISSUANCE_POLL_MS);
  }
  const fault = refusalOf(error) ?? retry("Failed", messageOf(error), ISSUANCE_POLL_MS);
  const remedy = isRightMissing(error) ? "; set the chart value rbac.certManager to true" : "";
  return { ...fault, message: `${FIELD}: ${fault.message}${remedy}` };
}
