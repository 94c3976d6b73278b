import * as fc from "fast-check";
import { tableId } from "../../../../node/meta/ids.ts";
import { type ScriptMessage, scriptMessageCodec } from "../../../../node/wire/bus/scripts.ts";
import { anyBytes, anyU32, describeCodec } from "../../../support/replication/codec-suite.ts";

describeCodec<ScriptMessage>({
  name: "message about scripts",
  codec: scriptMessageCodec,
  golden: { message: { kind: "find", table: tableId(7), texts: ["ab"], numbers: [] }, hex: "02 00000007 01 026162 00" },
  arbitrary: fc.record({
    kind: fc.constantFrom("keep", "flush", "find", "exists", "functionsChanged", "running", "ended", "kill"),
    table: fc.integer({ min: 1, max: 1000 }).map(tableId),
    texts: fc.array(
      anyBytes.map((bytes) => bytes.toString("latin1")),
      { maxLength: 3 },
    ),
    numbers: fc.array(anyU32, { maxLength: 5 }),
  }),
});
