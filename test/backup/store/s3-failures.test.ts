/** Tests the explanations of error replies that the tests' S3 server cannot produce. s3-store.test.ts covers the other errors. */

import { expect, test } from "vitest";
import { explainCredentialFailure } from "../../../backup/store/credential-failures.ts";
import { explainS3Failure } from "../../../backup/store/s3-failures.ts";

test.each([
  ["ExpiredToken", 400, "StoreCredentialsRefused", undefined],
  ["AccessDenied", 403, "StoreAccessDenied", undefined],
  ["RequestTimeTooSkewed", 403, "ClockSkewed", undefined],
  ["AuthorizationHeaderMalformed", 400, "BadStoreRegion", undefined],
  ["PermanentRedirect", 301, "BadStoreRegion", undefined],
  ["QuotaExceeded", 403, "StoreFull", undefined],
  ["InvalidObjectState", 403, "StoreFailed", undefined],
  ["RetentionPolicyNotMet", 403, "ObjectLocked", undefined],
  ["ObjectLockedByBucketPolicy", 409, "ObjectLocked", undefined],
  ["InternalError", 500, "StoreUnavailable", true],
  ["RequestTimeout", 400, "StoreUnavailable", true],
  ["Unknown", 429, "StoreUnavailable", true],
])(
  "the S3 error %s with status %i maps to %s, and the server's message is omitted",
  (name, httpStatusCode, code, isTransient) => {
    const failure = explainS3Failure(Object.assign(new Error("about SECRET"), { name, $metadata: { httpStatusCode } }));
    expect([failure.code, failure.isTransient]).toEqual([code, isTransient]);
    expect(failure.cause).not.toContain("SECRET");
  },
);

function replyOf(name: string, httpStatusCode: number): Error {
  return Object.assign(new Error("about SECRET"), { name, $metadata: { httpStatusCode } });
}

test.each([
  ["a missing or wrong session token", "InvalidTokenId", /AWS_SESSION_TOKEN/],
  ["expired temporary credentials", "InvalidAccessKeyId", /expired.*AWS_SESSION_TOKEN.*IAM role/],
])("the remedy names the session token when MinIO answers %s with 403 %s", (_, name, remedy) => {
  const failure = explainS3Failure(replyOf(name, 403));
  expect(failure).toMatchObject({ code: "StoreCredentialsRefused", remedy: expect.stringMatching(remedy) });
});

test("the remedy names the token's file when MinIO's STS answers an expired token with 400 InvalidParameterValue", () => {
  const { remedy } = explainCredentialFailure(replyOf("InvalidParameterValue", 400), undefined);
  expect(remedy).toMatch(/AWS_WEB_IDENTITY_TOKEN_FILE.*expired/);
});
