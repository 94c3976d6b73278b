import { expect, it } from "vitest";
import { findPasswordDoubt } from "../../../../node/base/text/password-doubt.ts";

it.each([
  ["\uFEFFsecret", /^begins with a byte-order mark/],
  [" secret", /^begins with a blank/],
  ["secret ", /^ends with a blank/],
  ["secret\t", /^ends with a blank/],
  ["secret\u00A0", /^ends with a blank/],
  ["secret\r\n", /^ends with a blank/],
])("a password that looks like a mistake causes a warning: %j", (password, doubt) => {
  expect(findPasswordDoubt(password)).toMatch(doubt);
});

it.each(["secret", "two words", "pä$$wörd", "%20"])("an ordinary password causes no warning: %j", (password) => {
  expect(findPasswordDoubt(password)).toBeUndefined();
});
