/** What is known of the Secrets with a cluster's certificate for clients. */

import type { ValidityPeriod } from "../../../node/base/validity.ts";
import type { Secret } from "../../kube/secret-reader.ts";
import type { SecretTexts } from "../../resources/certificates.ts";

export interface GoodCertificate {
  readonly kind: "Good";
  readonly validity: ValidityPeriod;
  /** The longest name of the cluster's Service that it is good for. */
  readonly host: string | undefined;
  readonly texts: SecretTexts;
}

export type ClientCertificate = GoodCertificate | { readonly kind: "Bad"; readonly fault: string };

export interface ClientTlsObservation {
  /** Of the Secret that the spec names; undefined where there is none. */
  readonly given: ClientCertificate | undefined;
  /** Our copy. */
  readonly kept: { readonly secret: Secret; readonly certificate: ClientCertificate } | undefined;
}
