/**
 * Turns what the S3 client throws into a code, a cause and a remedy, and says whether another attempt may help.
 * A server's own text is left out where it could repeat credentials.
 */

import { codeOf, messageOf } from "../../node/base/errors.ts";

export interface S3Failure {
  readonly code: string;
  readonly cause: string;
  readonly remedy: string;
  readonly isTransient?: true;
}

const MAX_TEXT_LENGTH = 200;
const KEYS = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (on Kubernetes, the Secret of credentialsSecretRef)";
const WRONG_CREDENTIALS = /^(InvalidAccessKeyId|SignatureDoesNotMatch|InvalidToken|ExpiredToken|InvalidSecurity)$/;
const WRONG_REGION =
  /^(PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocationConstraintException|InvalidRegion)$/;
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

function explainReply(error: Error, status: number): S3Failure {
  const name = /^\w{1,64}$/.test(error.name) && !/^(Unknown|Error$)/.test(error.name) ? error.name : "";
  const cause = `the server answers ${status} ${name}`.trim();
  if (name === "NoSuchBucket") {
    return { code: "BucketNotFound", cause: "the bucket does not exist", remedy: "create it, or correct the URL" };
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
  if (status === 403) {
    const remedy =
      "check that the bucket exists, and that the credentials have s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject";
    return { code: "StoreAccessDenied", cause, remedy };
  }
  if (status >= 500 || status === 429 || status === 408 || name === "RequestTimeout") {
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

export function explainS3Failure(error: unknown): S3Failure {
  const name = error instanceof Error ? error.name : "";
  const code = codeOf(error) ?? "";
  const text = textOf(error);
  if (name === "CredentialsProviderError") {
    const remedy = `set ${KEYS}, or give the process an IAM role`;
    return { code: "StoreCredentialsMissing", cause: `no credentials were found (${text})`, remedy };
  }
  if (code === "ERR_INVALID_CHAR") {
    const cause = "the credentials contain a line break or another invalid character";
    return { code: "StoreCredentialsRefused", cause, remedy: `check ${KEYS}` };
  }
  if (UNTRUSTED.test(code)) {
    const remedy = "give its CA with --ca-file (on Kubernetes, caSecretRef), and use a host name that it is valid for";
    return {
      code: "StoreCertificateUntrusted",
      cause: `the server's certificate is not trusted (${text.split(";")[0]})`,
      remedy,
    };
  }
  if (NOT_TLS.test(messageOf(error))) {
    return {
      code: "BadStoreEndpoint",
      cause: "the server does not speak TLS",
      remedy: "check the endpoint's scheme and port",
    };
  }
  const status = statusOf(error);
  // A connection can also break while the body of a good reply is being read.
  const isBroken = code.startsWith("ECONN") || name === "TimeoutError";
  if (status !== undefined && error instanceof Error && !isBroken) return explainReply(error, status);
  const remedy = "check the endpoint, the network and the server";
  if (name === "TimeoutError" && code === "") {
    return { code: "StoreTimeout", cause: "the server does not answer in time", remedy, isTransient: true };
  }
  return { code: "StoreUnreachable", cause: `the connection failed (${text})`, remedy, isTransient: true };
}
