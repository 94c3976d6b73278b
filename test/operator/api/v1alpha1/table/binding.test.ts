import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bindingEntries } from "../../../../../operator/api/v1alpha1/table/binding.ts";

const PLACE = { host: "demo.team.svc", port: 6379, tls: undefined };

test("any password round-trips through the URI", async () => {
  await fc.assert(
    fc.property(fc.oneof(fc.string({ minLength: 1 }), fc.string({ minLength: 1, unit: "binary" })), (password) => {
      const { uri = "" } = bindingEntries({ ...PLACE, table: "orders", password });
      expect(uri).toMatch(/^redis:\/\/orders:[\w.~%-]+@demo\.team\.svc:6379$/);
      expect(decodeURIComponent(new URL(uri).password)).toBe(password);
    }),
  );
});

test.each([
  ["default", "", "redis://demo.team.svc:6379"],
  ["default", "p", "redis://default:p@demo.team.svc:6379"],
  ["open", "", "redis://open:any@demo.team.svc:6379"],
])("a connection URI carries the table's login: table %s, password %j, URI %s", (table, password, uri) => {
  expect(bindingEntries({ ...PLACE, table, password }).uri).toBe(uri);
});

test("a connection Secret omits an empty ca.crt, which clients would fail to read", () => {
  const entries = bindingEntries({ ...PLACE, table: "default", password: "", tls: { ca: "" } });
  expect(entries).toMatchObject({ ssl: "true", uri: "rediss://demo.team.svc:6379" });
  expect(Object.keys(entries)).not.toContain("ca.crt");
  expect(Object.keys(entries)).not.toContain("certificates");
});

test("a connection Secret's `url` has the table as its user name, because Spring Cloud Bindings ignores `uri` and `username`", () => {
  const { url } = bindingEntries({ ...PLACE, table: "orders", password: "p@ss" });
  expect(url).toBe("redis://orders:p%40ss@demo.team.svc:6379");
});

test("a connection Secret also has the CA under the Service Binding key `certificates`", () => {
  const entries = bindingEntries({ ...PLACE, table: "orders", password: "p", tls: { ca: "PEM" } });
  expect(entries).toMatchObject({ "ca.crt": "PEM", certificates: "PEM" });
});

test("a connection Secret with TLS has `plain-uri` only while plain connections are accepted", () => {
  const plainUriOf = (acceptsPlain: boolean) =>
    bindingEntries({ ...PLACE, table: "orders", password: "p", tls: { ca: "PEM", acceptsPlain } })["plain-uri"];
  expect([true, false].map(plainUriOf)).toEqual(["redis://orders:p@demo.team.svc:6379", undefined]);
});

test("an IPv6 address is bracketed in the URI and bare in host", () => {
  const entries = bindingEntries({ ...PLACE, host: "::1", table: "default", password: "" });
  expect(entries).toMatchObject({ host: "::1", uri: "redis://[::1]:6379" });
});

test.each([
  ["orders_app", "p@ss~1", "pika~orders_app~p@ss~1"],
  ["orders", "", "pika~orders~any"],
  ["default", "", "pika~default~any"],
])(
  "a connection Secret has the expected `combined-password`: login %s and password %j give %s",
  (table, password, combined) => {
    expect(bindingEntries({ ...PLACE, table, password })["combined-password"]).toBe(combined);
  },
);
