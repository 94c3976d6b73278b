import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { findRefusal, refusalOfError } from "../../../../operator/manager/core/store-refusal.ts";

test("findRefusal recognises a manager's fatal store error by its logged code, whatever its text", () => {
  const fields = refusalOfError(new OperatingError("MetadataLost", "other words"));
  const log = `${JSON.stringify({ level: "error", ...fields, msg: "refused" })}\n{"msg":"stopped"}\npika: other words\n`;
  expect(findRefusal(log)).toEqual({ refusal: "MetadataLost", message: "other words" });
  expect(findRefusal("pika: the port is taken\n")).toBeUndefined();
  expect(refusalOfError(new OperatingError("StoreUnavailable", "no answer"))).toBeUndefined();
});
