import fc from "fast-check";
import { expect, test } from "vitest";
import { bindingEntries } from "../../../../operator/api/v1alpha1/binding.ts";

const PLACE = { host: "demo.team.svc", port: 6379, tls: undefined };

test("any password comes back out of the URI", () => {
  fc.assert(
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
])("the table %s with the password %j is at %s", (table, password, uri) => {
  expect(bindingEntries({ ...PLACE, table, password }).uri).toBe(uri);
});

test("there is no empty ca.crt, which clients would fail to read", () => {
  const entries = bindingEntries({ ...PLACE, table: "default", password: "", tls: { ca: "" } });
  expect(entries).toMatchObject({ ssl: "true", uri: "rediss://demo.team.svc:6379" });
  expect(Object.keys(entries)).not.toContain("ca.crt");
});
