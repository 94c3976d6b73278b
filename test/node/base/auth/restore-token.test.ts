import { expect, test } from "vitest";
import { isRestoreToken, restoreTokenOf } from "../../../../node/base/auth/restore-token.ts";

test("a token holds for one table, while its secret is accepted", () => {
  const token = restoreTokenOf("old", "orders");
  expect(isRestoreToken(token, "orders", ["new", "old"])).toBe(true);
  expect(isRestoreToken(token, "orders", ["new"])).toBe(false);
  expect(isRestoreToken(token, "sessions", ["old"])).toBe(false);
  expect(isRestoreToken("", "orders", ["old"])).toBe(false);
});
