import * as fc from "fast-check";
import { applyAskCodec } from "../../../../node/wire/replication/apply.ts";
import { anyU16, anyU32, describeCodec } from "../../../support/replication/codec-suite.ts";

describeCodec({
  name: "apply ask",
  codec: applyAskCodec,
  golden: { message: { slots: [{ table: 1, slot: 3 }] }, hex: "01 00000001 0003" },
  arbitrary: fc.record({ slots: fc.array(fc.record({ table: anyU32, slot: anyU16 }), { maxLength: 5 }) }),
});
