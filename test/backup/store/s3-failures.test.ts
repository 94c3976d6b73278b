/** The replies that the tests' S3 server cannot be made to give. s3-store.test.ts has the others. */

import { expect, test } from "vitest";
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
