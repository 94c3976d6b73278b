/**
 * The parsed and validated contents of the Secrets with the certificates that the operator issues. These types hold no raw PEM.
 * A certificate is identified by its fingerprint (the SHA-256 of its DER, in hex).
 */

import type { CertificateRole } from "../../../resources/child-names.ts";

export interface CertificateFacts {
  readonly fingerprint: string;
  /** Milliseconds since 1970. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** The state of the CA's Secret, `<cluster>-ca` or `<cluster>.tls-ca`. */
export type CaFacts =
  /** The Secret is missing, or belongs to the cluster and is empty. `version` is the resourceVersion of an empty Secret. */
  | { readonly kind: "Absent"; readonly version: string | undefined }
  /** A Secret of that name exists, but does not belong to this cluster. */
  | { readonly kind: "Foreign"; readonly message: string }
  | { readonly kind: "Malformed"; readonly message: string }
  | KnownCa;

export interface KnownCa {
  readonly kind: "Known";
  readonly version: string;
  /**
   * The CA that issues certificates. `hasKey` is false if the CA's Secret was lost, and only its certificate could be recovered
   * from a CA bundle.
   * `next` then holds the CA that will replace it.
   */
  readonly current: CertificateFacts & { readonly hasKey: boolean };
  readonly next: CertificateFacts | undefined;
  readonly previous: CertificateFacts | undefined;
  /** The time until which a certificate issued by the previous CA may still be valid. */
  readonly previousUntilMs: number | undefined;
}

/** The state of a role's certificate Secret, `<cluster>-tls-<role>`. */
export type RoleFacts = { readonly role: CertificateRole } & (
  | { readonly kind: "Absent" }
  | { readonly kind: "Foreign"; readonly message: string }
  | KnownCertificate
);

export interface KnownCertificate {
  readonly kind: "Known";
  readonly version: string;
  /** The CAs in `ca.crt`. Undefined if it cannot be parsed. */
  readonly bundle: readonly CertificateFacts[] | undefined;
  /** When the CA bundle last changed, in ms since 1970; 0 if unknown. */
  readonly bundleSinceMs: number;
  /** Undefined if the certificate or its key cannot be parsed. Also undefined if the key does not match the certificate. */
  readonly certificate:
    | (CertificateFacts & { readonly issuer: string | undefined; readonly names: string })
    | undefined;
}

export interface CertificateObservation {
  readonly ca: CaFacts;
  readonly roles: readonly RoleFacts[];
}

/** Joins a certificate's host names into one sorted string, for comparison. */
export function joinNames(names: readonly string[]): string {
  return names.toSorted().join(" ");
}
