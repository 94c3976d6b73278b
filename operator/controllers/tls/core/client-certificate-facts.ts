/** The observed state of the Secrets for a cluster's client TLS. */

import type { ValidityPeriod } from "../../../../node/base/tls/validity.ts";
import type { SecretFault } from "../../../api/v1alpha1/passwords.ts";
import type { Secret } from "../../../kube/secret-reader.ts";
import type { ClusterPlace, SecretTexts } from "../../../resources/certificates.ts";
import type { Blocker } from "../../core/task.ts";
import type { CertificateObservation } from "./certificate-facts.ts";

/** The state of the cert-manager Certificate of `spec.tls.certManager`. */
export interface Issuance {
  /** The name of the cert-manager Certificate. The status keeps it, so that the operator can delete the object later. */
  readonly name: string | undefined;
  /** Why the Certificate could not be applied, or is not ready. */
  readonly fault?: Blocker | undefined;
}

export interface GoodCertificate {
  readonly kind: "Good";
  readonly validity: ValidityPeriod;
  /** The longest DNS name of the cluster's Service that the certificate covers. */
  readonly host: string | undefined;
  readonly texts: SecretTexts;
}

export type ClientCertificate = GoodCertificate | { readonly kind: "Bad"; readonly fault: string };

/** The CAs that verify client certificates, as PEM. If their Secret is missing or invalid, this is the error instead. */
export type ClientCas = string | SecretFault;

/** The CA for clients, and the certificate that the operator has generated with it. */
export interface GeneratedObservation {
  readonly place: ClusterPlace;
  readonly facts: CertificateObservation;
  /** The Secrets from which `facts` were parsed, by name. */
  readonly secrets: ReadonlyMap<string, Secret>;
}

export interface ClientTlsObservation {
  /** Present if the nodes should have a certificate, and the spec names none. */
  readonly generated?: GeneratedObservation | undefined;
  /** The CAs that verify client certificates. Undefined if `spec.tls.clientCertificates` is not set. */
  readonly caBundle?: ClientCas | undefined;
  /** The certificate in the Secret that the spec names, or else the generated one. Undefined if there is none. */
  readonly given: ClientCertificate | undefined;
  /** The operator's copy of the last good certificate, which the nodes mount. */
  readonly kept: { readonly secret: Secret; readonly certificate: ClientCertificate } | undefined;
}
