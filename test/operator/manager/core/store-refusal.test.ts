import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import {
  findRefusal,
  metadataLostText,
  refusalOfError,
  wrongClusterText,
} from "../../../../operator/manager/core/store-refusal.ts";

const [OURS, THEIRS] = ["a".repeat(32), "b".repeat(32)];

test("findRefusal recognises a manager's fatal store error at the end of its log", () => {
  const wrong = wrongClusterText("/pika/a/b", THEIRS, OURS);
  const log = `{"level":30,"msg":"manager"}\n{"level":50}\npika: ${wrong}\n`;
  expect(findRefusal(log)).toEqual({ refusal: "WrongCluster", message: wrong });
  const lost = metadataLostText("/pika/a/b", OURS);
  expect(findRefusal(`pika: ${wrong}\npika: ${lost}`)).toEqual({ refusal: "MetadataLost", message: lost });
  expect(findRefusal("pika: the port is taken\n")).toBeUndefined();
});

test("findRefusal recognises a manager's fatal store error by its logged code, whatever its text", () => {
  const fields = refusalOfError(new OperatingError("MetadataLost", "other words"));
  const log = `${JSON.stringify({ level: "error", ...fields, msg: "refused" })}\n{"msg":"stopped"}\npika: other words\n`;
  expect(findRefusal(log)).toEqual({ refusal: "MetadataLost", message: "other words" });
  expect(refusalOfError(new OperatingError("StoreUnavailable", "no answer"))).toBeUndefined();
});
