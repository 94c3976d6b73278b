import { expect, test } from "vitest";
import { putBlockedFirst } from "../../../operator/diagnosis/blocked-pods.ts";
import { makeFinding } from "../../../operator/diagnosis/finding.ts";

const stuck = makeFinding("NoFailoverCandidate", {
  title: "",
  text: "",
  remedy: "run `pika failover a --accept-data-loss`",
});
const blocked = makeFinding("PodsBlocked", { title: "", text: "" });

test("while pods are blocked, that finding comes first, and no other advises giving up data", () => {
  expect(putBlockedFirst([stuck])).toEqual([stuck]);
  expect(putBlockedFirst([stuck, blocked])).toEqual([
    blocked,
    { ...stuck, remedy: expect.stringMatching(/^first let the StatefulSet/) },
  ]);
});
