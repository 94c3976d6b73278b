import { expect, test } from "vitest";
import { parseDestination } from "../../packaging/destination.ts";

test.each([
  ["ghcr.io/owner/name", "", "https://github.com/owner/name/releases/download/v1.2.3"],
  ["ghcr.io/owner/name", "https://example.com/pika/", "https://example.com/pika"],
  ["registry:5000/a/b_c/d-e", "http://example.com", "http://example.com"],
])("%s with URL=%s serves its files at %s", (repository, given, url) => {
  expect(parseDestination(repository, given, "1.2.3")).toEqual({ repository, url });
});

test.each([
  "",
  "pika",
  "owner/pika",
  "ghcr.io",
  "ghcr.io/Owner/pika",
  "ghcr.io/a/b:1",
  "ghcr.io/a/",
  "oci://ghcr.io/a",
])("REPOSITORY=%s is refused", (repository) => {
  expect(() => parseDestination(repository, "https://example.com", "1.2.3")).toThrow("REPOSITORY must be");
});

test.each([
  ["registry.example.com/a/b", ""],
  ["ghcr.io/a/b/c", ""],
  ["ghcr.io/a/b", "example.com/pika"],
])("%s with URL=%s is refused", (repository, url) => {
  expect(() => parseDestination(repository, url, "1.2.3")).toThrow("such as URL=");
});
