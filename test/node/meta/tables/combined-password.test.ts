import { expect, test } from "vitest";
import { combinePassword, splitPassword } from "../../../../node/meta/tables/combined-password.ts";

test.each(["secret", "", "~a~b~", "pika~other~x", "pässword"])(
  "splitPassword reverses combinePassword for the password %j",
  (password) => {
    const combined = Buffer.from(combinePassword("orders_app", password));
    expect(splitPassword(combined)).toEqual({ user: "orders_app", password: Buffer.from(password) });
  },
);

test.each(["", "pika~", "pika~orders", "Pika~orders~x", "orders~app~x"])(
  "splitPassword returns undefined for text that is not a combined password: %j",
  (text) => {
    expect(splitPassword(Buffer.from(text))).toBeUndefined();
  },
);
