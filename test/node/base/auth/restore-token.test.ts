import { expect, test } from "vitest";
import { isRestoreToken, restoreTokenOf } from "../../../../node/base/auth/restore-token.ts";

test("a restore token is valid only for its table, and only while the secret that signed it is accepted", () => {
  const token = restoreTokenOf("old", "orders");
  expect(isRestoreToken(token, "orders", ["new", "old"])).toBe(true);
  expect(isRestoreToken(token, "orders", ["new"])).toBe(false);
  expect(isRestoreToken(token, "sessions", ["old"])).toBe(false);
  expect(isRestoreToken("", "orders", ["old"])).toBe(false);
});
