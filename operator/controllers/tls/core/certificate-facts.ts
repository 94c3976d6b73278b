/**
 * What the Secrets of the inner certificates hold, read and checked: nothing here is PEM that somebody has to trust.
 * A certificate is named by its fingerprint (SHA-256 of its DER, hex).
 */

import type { CertificateRole } from "../../../resources/child-names.ts";

export interface CertificateFacts {
  readonly fingerprint: string;
  /** Milliseconds since 1970. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** `<c>-ca`. */
export type AuthorityFacts =
  /** There is none, or an empty one of ours: `version` is then that of its Secret. */
  | { readonly kind: "Absent"; readonly version: string | undefined }
  /** There is an object of that name that isn't ours. */
  | { readonly kind: "Foreign"; readonly message: string }
  | { readonly kind: "Malformed"; readonly message: string }
  | KnownAuthority;

export interface KnownAuthority {
  readonly kind: "Known";
  readonly version: string;
  /** What issues. Its key is missing where the Secret was lost and made again from what the bundles had: then `next` is there. */
  readonly current: CertificateFacts & { readonly hasKey: boolean };
  readonly next: CertificateFacts | undefined;
  readonly previous: CertificateFacts | undefined;
  /** Until when a certificate of the previous one may be alive. */
  readonly previousUntilMs: number | undefined;
}

/** `<c>-tls-<role>`. */
export type RoleFacts = { readonly role: CertificateRole } & (
  | { readonly kind: "Absent" }
  | { readonly kind: "Foreign"; readonly message: string }
  | KnownCertificate
);

export interface KnownCertificate {
  readonly kind: "Known";
  readonly version: string;
  /** What `ca.crt` has; undefined where it cannot be read. */
  readonly bundle: readonly CertificateFacts[] | undefined;
  /** Since when; 0 where that is unknown. */
  readonly bundleSinceMs: number;
  /** Undefined where certificate or key cannot be read, or do not belong together. */
  readonly certificate:
    | (CertificateFacts & { readonly issuer: string | undefined; readonly names: string })
    | undefined;
}

export interface CertificateObservation {
  readonly authority: AuthorityFacts;
  readonly roles: readonly RoleFacts[];
}

/** Names as one text, to be compared. */
export function joinNames(names: readonly string[]): string {
  return names.toSorted().join(" ");
}
