import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseStoreAddress } from "../../../backup/store/store-address.ts";
import { OperatingError } from "../../../node/base/errors.ts";

const UNSET = { url: "s3://bucket", endpoint: "", region: "", caFile: "" };

test.each([
  ["s3://bucket", { kind: "s3", bucket: "bucket", prefix: "" }],
  ["s3://my.bucket/", { kind: "s3", bucket: "my.bucket", prefix: "" }],
  ["s3://bucket//a b/ü/", { kind: "s3", bucket: "bucket", prefix: "a b/ü/" }],
  ["s3://bucket/a%20b%", { kind: "s3", bucket: "bucket", prefix: "a%20b%/" }],
  ["file:///var/a b/ü%23%3F%25", { kind: "file", directory: "/var/a b/ü#?%" }],
  ["file:///var/a%20b/", { kind: "file", directory: "/var/a b" }],
])("parseStoreAddress parses %s", (url, address) => {
  expect(parseStoreAddress({ ...UNSET, url })).toEqual(address);
});

test.each([
  [{ url: "" }, "BadStoreUrl", "is missing"],
  [{ url: "/var/archive" }, "BadStoreUrl", "must be s3://bucket/prefix or file:///directory"],
  [{ url: "file://archive/a" }, "BadStoreUrl", "three slashes"],
  [{ url: "file:///100%" }, "BadStoreUrl", "%25"],
  [{ url: "file:///a", region: "eu" }, "BadStoreUrl", "remove the endpoint, region"],
  [{ url: "s3://" }, "BadStoreUrl", "no valid bucket"],
  [{ url: "s3://host:9000/bucket" }, "BadStoreUrl", "as the endpoint"],
  [{ url: "s3://bucket/a/../b" }, "BadStoreUrl", "'..'"],
  [{ url: "s3://key:hidden@bucket" }, "BadStoreUrl", "must not contain credentials"],
  [{ url: "s3://key:hidden/x@bucket" }, "BadStoreUrl", "must not contain credentials"],
  [{ url: "s3://bucket?key=hidden" }, "BadStoreUrl", "'?'"],
  [{ endpoint: "localhost:9000" }, "BadStoreEndpoint", "http://host:port"],
  [{ endpoint: "http://key:hidden@localhost" }, "BadStoreEndpoint", "must not contain credentials"],
  [{ url: "file:///a#b" }, "BadStoreUrl", "write %3F and %23"],
  [{ url: "file:///a%00" }, "BadStoreUrl", "%25"],
  [{ url: "s3://bucket/a\tb" }, "BadStoreUrl", "control characters"],
  [{ url: "file:///a", sseAlgorithm: "AES256" }, "BadStoreUrl", "names a directory"],
  [{ sseAlgorithm: "AES256", sseKmsKeyId: "k" }, "InvalidOption", "needs --sse-algorithm aws:kms"],
  [{ addressingStyle: "VirtualHost", endpoint: "http://[::1]:9000" }, "BadStoreEndpoint", "not an IP address"],
  [{ addressingStyle: "VirtualHost", url: "s3://my.bucket" }, "BadStoreEndpoint", "a bucket name of"],
  [{ region: "eu central" }, "BadStoreRegion", "eu-central-1"],
])("parseStoreAddress refuses invalid settings without echoing a secret: %j", (given, code, text) => {
  const parse = () => parseStoreAddress({ ...UNSET, ...given });
  expect(parse).toThrow(expect.objectContaining({ code, message: expect.stringContaining(text) }));
  expect(parse).not.toThrow("hidden");
});

test("parseStoreAddress returns an address or throws an OperatingError for any input", async () => {
  const anyText = fc.string({ unit: fc.constantFrom(..."ab/.:@%2f[] \\\0ü") });
  await fc.assert(
    fc.property(fc.constantFrom("s3://", "file://", "file:///", ""), anyText, anyText, (scheme, rest, host) => {
      try {
        parseStoreAddress({ ...UNSET, url: scheme + rest, endpoint: scheme === "s3://" ? `http://${host}` : "" });
      } catch (error) {
        expect(error).toBeInstanceOf(OperatingError);
      }
    }),
  );
});
