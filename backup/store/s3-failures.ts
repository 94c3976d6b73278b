/**
 * Turns what the S3 client throws into a code, a cause and a remedy, and says whether another attempt may help.
 * The cause names the party that failed: the store, its KMS, STS or a proxy.
 * A server's own text is left out where it could repeat credentials.
 */

import { codeOf, messageOf } from "../../node/base/errors.ts";

export interface S3Failure {
  readonly code: string;
  readonly cause: string;
  readonly remedy: string;
  readonly isTransient?: true;
}

/** What was sent. */
export interface FailedRequest {
  readonly isPut?: boolean;
  readonly endpoint?: string;
  readonly addressingStyle?: string | undefined;
  readonly sseAlgorithm?: string | undefined;
  /** The proxy that it went through, without credentials. */
  readonly proxy?: string | undefined;
}

/** Carries a failure through the SDK from the place that knows its cause. */
export class KnownFailure extends Error {
  readonly failure: S3Failure;

  constructor(failure: S3Failure) {
    super(failure.cause);
    this.failure = failure;
  }
}

export class CredentialFailure extends KnownFailure {}

const MAX_TEXT_LENGTH = 200;
const KEYS = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (on Kubernetes, the Secret of credentialsSecretRef)";
const WRONG_CREDENTIALS = /^(InvalidAccessKeyId|SignatureDoesNotMatch|InvalidToken|InvalidSecurity)$/;
const WRONG_REGION =
  /^(PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocationConstraintException|InvalidRegion(Name)?)$/;
/** The codes of Alibaba OSS and Tencent COS. */
const PATH_STYLE_REFUSED = /^(SecondLevelDomainForbidden|PathStyleDomainForbidden)$/;
/** The codes of GCS, R2 and OSS for a put or delete that a lock or a retention policy forbids. */
const LOCKED = /^(RetentionPolicyNotMet|ObjectUnderActiveHold|ObjectLocked(ByBucketPolicy)?|FileImmutable)$/i;
const STYLE = "addressingStyle (--addressing-style)";
const ENCRYPTION = "serverSideEncryption (--sse-algorithm)";
const GIVE_CA = "give its CA with --ca-file (on Kubernetes, caSecretRef), and use a host name that it is valid for";
const CHECK_PROXY = "check HTTPS_PROXY or HTTP_PROXY and the proxy, or add the host to NO_PROXY";
const UNTRUSTED = /CERT|^UNABLE_TO_(VERIFY|GET_ISSUER)|^INVALID_(CA|PURPOSE)$/;
const NOT_TLS = /wrong version number|packet length too long/;

/** The HTTP status of the reply that caused the error, if there was a reply. */
export function statusOf(error: unknown): number | undefined {
  return (error as { $metadata?: { httpStatusCode?: number } } | undefined)?.$metadata?.httpStatusCode;
}

function textOf(error: unknown): string {
  // A host with several addresses fails with an AggregateError, which has no message.
  const [line] = (messageOf(error) || (codeOf(error) ?? "no reason given")).split("\n");
  return (line ?? "").replace(/\p{Cc}/gu, " ").slice(0, MAX_TEXT_LENGTH);
}

/** The error code in a reply; "" if it has none. */
function nameOf({ name }: Error): string {
  return /^[\w.:]{1,64}$/.test(name) && !/^(Unknown|Error$)/.test(name) ? name : "";
}

function isOverloaded(name: string, status: number): boolean {
  return (status >= 500 && status !== 501) || status === 429 || status === 408 || /^RequestTimeout$|Throttl/.test(name);
}

/** AWS reports a missing KMS permission as S3's AccessDenied, so only the reply's text tells the two apart. */
function explainKmsReply(error: Error, status: number, { isPut }: FailedRequest): S3Failure | undefined {
  const name = nameOf(error);
  const isKmsCode = /^kms[.:]/i.test(name);
  const isKmsDenial = name === "AccessDenied" && /\bkms:[A-Z]|ciphertext refers to/.test(error.message);
  if (!isKmsCode && !isKmsDenial) return undefined;
  const reply = `${status} ${name}`;
  if (isOverloaded(name, status)) {
    const remedy = "check the health and the request quota of KMS, or turn on the bucket's S3 Bucket Key";
    return { code: "StoreUnavailable", cause: `KMS is not available (${reply})`, remedy, isTransient: true };
  }
  if (status === 403 || name.includes("AccessDenied")) {
    const remedy = `allow ${isPut ? "kms:GenerateDataKey" : "kms:Decrypt"} in the policies of the credentials and of the key, and check that the key exists`;
    return { code: "KmsAccessDenied", cause: `KMS refuses the use of the key (${reply})`, remedy };
  }
  const unusable = (state: string, remedy: string) => ({
    code: "KmsKeyUnusable",
    cause: `the KMS key ${state} (${reply})`,
    remedy,
  });
  if (name.includes("Disabled")) return unusable("is disabled", "enable it");
  if (name.includes("InvalidState")) return unusable("is pending deletion or import", "cancel that, and enable it");
  const remedy = isPut
    ? "set serverSideEncryption.kmsKeyID (--sse-kms-key-id) or the bucket's default key to a symmetric key in the bucket's region"
    : "the object can be read only with the key that encrypted it, so make that key available";
  return unusable(name.includes("NotFound") ? "does not exist" : "cannot be used", remedy);
}

/** Replies that one of the store's optional settings causes or fixes. */
function explainSettings(error: Error, status: number, request: FailedRequest): S3Failure | undefined {
  const name = nameOf(error);
  const reply = `${status} ${name}`.trim();
  if (PATH_STYLE_REFUSED.test(name)) {
    const cause = `the server refuses path-style URLs (${reply})`;
    return { code: "BadStoreEndpoint", cause, remedy: `set ${STYLE} to VirtualHost` };
  }
  const isAboutEncryption = status === 501 || (status === 400 && /encrypt|kms/i.test(name + error.message));
  if (request.isPut && request.sseAlgorithm && isAboutEncryption) {
    const cause = `the server refuses the encryption ${request.sseAlgorithm} (${reply}: ${textOf(error)})`;
    return { code: "EncryptionRefused", cause, remedy: `set up that encryption in the store, or change ${ENCRYPTION}` };
  }
  // Only a proxy that reads the request can answer it, and the store's own errors have a code.
  if (
    request.proxy !== undefined &&
    /^http:/i.test(request.endpoint ?? "") &&
    name === "" &&
    [403, 407, 502, 503, 504].includes(status)
  ) {
    return explainProxyReply(status, "the server");
  }
  return undefined;
}

function explainReply(error: Error, status: number, request: FailedRequest): S3Failure {
  const name = nameOf(error);
  const cause = `the server answers ${status} ${name}`.trim();
  if (name === "ExpiredToken" || name === "TokenRefreshRequired") {
    const remedy =
      "renew AWS_SESSION_TOKEN and its keys; with an IAM role, look in the log for why STS did not renew them";
    return { code: "StoreCredentialsRefused", cause: `the temporary credentials have expired (${cause})`, remedy };
  }
  if (name === "NoSuchBucket") {
    // A server that does not know its own domain takes the first part of the key for the bucket.
    const style = request.addressingStyle === "VirtualHost" ? ` or ${STYLE}` : "";
    const remedy = `create it, or correct the URL${style}`;
    return { code: "BucketNotFound", cause: "the bucket does not exist", remedy };
  }
  if (WRONG_CREDENTIALS.test(name) || status === 401) {
    return {
      code: "StoreCredentialsRefused",
      cause: `the credentials are refused (${cause})`,
      remedy: `check ${KEYS}`,
    };
  }
  if (name === "RequestTimeTooSkewed") return { code: "ClockSkewed", cause, remedy: "correct this machine's clock" };
  if (WRONG_REGION.test(name) || status === 301) {
    return { code: "BadStoreRegion", cause, remedy: "set the region to that of the bucket" };
  }
  if (status === 507 || /Quota|StorageFull/.test(name)) {
    return { code: "StoreFull", cause, remedy: "raise the bucket's quota, or shorten the retention" };
  }
  if (name === "InvalidObjectState") {
    return { code: "StoreFailed", cause, remedy: "move the archive's objects back from cold storage" };
  }
  if (LOCKED.test(name)) {
    return { code: "ObjectLocked", cause: `the object is locked (${cause})`, remedy: "wait until its lock has ended" };
  }
  if (status === 403) {
    const policy = request.isPut ? `; if the bucket's policy demands encryption, ${ENCRYPTION} must match it` : "";
    const remedy = `check that the bucket exists, and that the credentials have s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject${policy}`;
    return { code: "StoreAccessDenied", cause, remedy };
  }
  if (isOverloaded(name, status)) {
    return {
      code: "StoreUnavailable",
      cause,
      remedy: "check the server's health and its rate limits",
      isTransient: true,
    };
  }
  const remedy = "check that the endpoint is that of an S3 server, with the right scheme and port";
  return { code: "StoreFailed", cause: `${cause} (${textOf(error)})`, remedy };
}

/** @param target the host that the proxy was asked for. */
export function explainProxyReply(status: number, target: string): S3Failure {
  if (status === 407) {
    const remedy = "give the right user and password in HTTPS_PROXY or HTTP_PROXY, as http://user:password@host:port";
    return { code: "ProxyRefused", cause: "the proxy refuses the login (407)", remedy };
  }
  if (status >= 500) {
    const cause = `the proxy cannot reach ${target} (${status})`;
    return { code: "StoreUnreachable", cause, remedy: CHECK_PROXY, isTransient: true };
  }
  const remedy = "allow the host in the proxy, or add it to NO_PROXY";
  return { code: "ProxyRefused", cause: `the proxy refuses to connect to ${target} (${status})`, remedy };
}

/** For a connection to a proxy that failed before the proxy answered. */
export function explainProxyFailure(error: unknown): S3Failure {
  if (UNTRUSTED.test(codeOf(error) ?? "")) return describeUntrusted("proxy", error);
  const reason = NOT_TLS.test(messageOf(error)) ? "it does not speak TLS, so write http:// in its URL" : textOf(error);
  const cause = `the connection to the proxy failed (${reason})`;
  return { code: "StoreUnreachable", cause, remedy: CHECK_PROXY, isTransient: true };
}

function describeUntrusted(party: string, error: unknown): S3Failure {
  const cause = `the ${party}'s certificate is not trusted (${textOf(error).split(";")[0]})`;
  return { code: "StoreCertificateUntrusted", cause, remedy: GIVE_CA };
}

/** The status of a reply that was read to its end. A connection can also break in the body of a good reply. */
function statusOfWholeReply(error: unknown): number | undefined {
  const isBroken = codeOf(error)?.startsWith("ECONN") || (error as Error | undefined)?.name === "TimeoutError";
  return isBroken ? undefined : statusOf(error);
}

/** For a request without a reply. @param suspects what to check, such as "the endpoint". */
function explainConnection(error: unknown, suspects: string): S3Failure {
  if (error instanceof KnownFailure) return error.failure;
  const code = codeOf(error) ?? "";
  if (code === "InvalidOption") return { code, cause: "the proxy cannot be used", remedy: messageOf(error) };
  if (code === "ERR_INVALID_CHAR") {
    const cause = "the credentials contain a line break or another invalid character";
    return { code: "StoreCredentialsRefused", cause, remedy: `check ${KEYS}` };
  }
  if (UNTRUSTED.test(code)) return describeUntrusted("server", error);
  if (NOT_TLS.test(messageOf(error))) {
    const remedy = "check the endpoint's scheme and port";
    return { code: "BadStoreEndpoint", cause: "the server does not speak TLS", remedy };
  }
  const remedy = `check ${suspects}, the network and the server`;
  if (error instanceof Error && error.name === "TimeoutError" && code === "") {
    return { code: "StoreTimeout", cause: "the server does not answer in time", remedy, isTransient: true };
  }
  return { code: "StoreUnreachable", cause: `the connection failed (${textOf(error)})`, remedy, isTransient: true };
}

function withProxy(failure: S3Failure, proxy: string | undefined): S3Failure {
  return proxy === undefined ? failure : { ...failure, cause: `${failure.cause}, through the proxy ${proxy}` };
}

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
  // STS could not fetch the issuer's keys, which AWS advises to retry.
  const retry = name.startsWith("IDPCommunication") ? { isTransient: true as const } : {};
  return { code: "StoreCredentialsRefused", cause, remedy, ...retry };
}

/** For what the SDK's credential chain throws. Its other sources wrap their failures, so a bare one is from STS. */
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

export function explainS3Failure(error: unknown, request: FailedRequest = {}): S3Failure {
  // A failure of the credential chain has named its own proxy.
  if (error instanceof CredentialFailure) return error.failure;
  const status = statusOfWholeReply(error);
  if (status === undefined || !(error instanceof Error)) {
    const suspects = request.addressingStyle === "VirtualHost" ? `the endpoint, ${STYLE}` : "the endpoint";
    return withProxy(explainConnection(error, suspects), request.proxy);
  }
  const failure =
    explainKmsReply(error, status, request) ??
    explainSettings(error, status, request) ??
    explainReply(error, status, request);
  return nameOf(error) === "" ? withProxy(failure, request.proxy) : failure;
}
