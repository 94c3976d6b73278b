/**
 * Some released error replies have no error code, so the client matches their text.
 * These tests check that the client's patterns match the node's messages.
 */

import { expect, test } from "vitest";
import { messageOf } from "../../../node/base/errors.ts";
import {
  noTableText,
  outcomeUnknownText,
  UNCOMMITTED_WRITE,
  UNCONFIRMED_WRITE,
  UNREPLICATED_WRITE,
} from "../../../node/calls/replies/refusals.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { toError } from "../../../operator/redis/link.ts";
import { ErrorReply } from "../../../operator/redis/reply-parser.ts";
import { explainRefusal } from "../../../operator/redis/writer/field-expiries.ts";

const errorOf = (text: string) => toError(readAddress("target", { url: "redis://127.0.0.1" }), new ErrorReply(text));

test.each([UNCOMMITTED_WRITE, UNCONFIRMED_WRITE, UNREPLICATED_WRITE, outcomeUnknownText("the link broke")])(
  "an error reply about a write with an uncertain outcome is classified as Interrupted: %s",
  (text) => {
    expect(errorOf(text).code).toBe("Interrupted");
  },
);

test("a server's error about a missing table is classified as NotLoggedIn", () => {
  expect(errorOf(noTableText("orders")).code).toBe("NotLoggedIn");
});

test("an unknown-command error for HPEXPIREAT is explained as missing support for field expiries", () => {
  const refusal = errorOf("ERR unknown command 'hpexpireat'");
  expect(messageOf(explainRefusal(["HPEXPIREAT"], refusal))).toMatch(/^its fields have expiries/);
});
