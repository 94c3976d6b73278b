/** Explains why the SDK's credential chain gave no credentials. STS's own text is left out, since it could repeat a token. */

import {
  explainConnection,
  explainProxyReply,
  isOverloaded,
  KEYS,
  KnownFailure,
  nameOf,
  type S3Failure,
  statusOfWholeReply,
  textOf,
  withProxy,
} from "./request-failures.ts";

/** A failure to get credentials. Its text already names any proxy used for STS, so callers must not add the store's proxy. */
export class CredentialFailure extends KnownFailure {}

const STS_REMEDIES: readonly (readonly [code: RegExp, remedy: string])[] = [
  [
    /^ExpiredToken/,
    "renew the token in AWS_WEB_IDENTITY_TOKEN_FILE or AWS_SESSION_TOKEN, and check this machine's clock",
  ],
  [
    /^(InvalidIdentityToken|IDP)/,
    "check that IAM has an OIDC provider for the token's issuer and audience, and can reach that issuer",
  ],
  [
    /^AccessDenied/,
    "check the role's ARN, and that its trust policy allows sts:AssumeRoleWithWebIdentity for this ServiceAccount, or sts:AssumeRole for the source credentials",
  ],
  [/^(InvalidClientTokenId|SignatureDoesNotMatch)/, "check the source credentials that assume the role"],
  // MinIO's STS answers an expired or malformed token with this general code.
  [
    /^InvalidParameterValue/,
    "check that the token in AWS_WEB_IDENTITY_TOKEN_FILE is valid and has not expired, and check the role's ARN",
  ],
  [/^RegionDisabled/, "activate STS in the bucket's region"],
];

function explainStsReply(error: Error, status: number): S3Failure {
  const name = nameOf(error);
  if (status === 407) return explainProxyReply(status, "STS");
  const cause = `it answers ${status} ${name}`.trim();
  if (isOverloaded(name, status)) {
    return { code: "StoreUnavailable", cause, remedy: "check the health and rate limits of STS", isTransient: true };
  }
  const remedy = STS_REMEDIES.find(([code]) => code.test(name))?.[1] ?? "check AWS_ROLE_ARN or the profile's role_arn";
  // IDPCommunicationError means that STS could not reach the identity provider. AWS advises a retry.
  const retry = name.startsWith("IDPCommunication") ? { isTransient: true as const } : {};
  return { code: "StoreCredentialsRefused", cause, remedy, ...retry };
}

/**
 * Explains an error of the SDK's credential chain.
 * An unrecognized error is attributed to STS,
 * because the other credential sources throw CredentialsProviderError or TokenProviderError.
 */
export function explainCredentialFailure(error: unknown, proxy: string | undefined): S3Failure {
  if (error instanceof Error && /^(Credentials|Token)ProviderError$/.test(error.name)) {
    const remedy = `set ${KEYS}, or give the process an IAM role`;
    return { code: "StoreCredentialsMissing", cause: `no credentials were found (${textOf(error)})`, remedy };
  }
  if (error instanceof Error && "syscall" in error && /^(open|read)$/.test(String(error.syscall))) {
    const cause = `the web identity token cannot be read (${textOf(error)})`;
    return { code: "StoreCredentialsMissing", cause, remedy: "check AWS_WEB_IDENTITY_TOKEN_FILE and its volume" };
  }
  const status = statusOfWholeReply(error);
  const failure =
    status === undefined
      ? explainConnection(error, "the route to STS (AWS_ENDPOINT_URL_STS sets its address)")
      : explainStsReply(error as Error, status);
  return withProxy({ ...failure, cause: `STS gave no credentials for the IAM role: ${failure.cause}` }, proxy);
}
