import * as fc from "fast-check";
import { tableId } from "../../../../node/meta/ids.ts";
import { scriptDenialCodec } from "../../../../node/wire/bus/script-denial.ts";
import { anyBytes, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

describeCodec({
  name: "script denial",
  codec: scriptDenialCodec,
  golden: {
    message: { table: tableId(1), clientId: 5, login: "t_a", reason: "key", object: "k" },
    hex: "00000001 0000000000000005 03745f61 01 016b",
  },
  arbitrary: fc.record({
    table: fc.integer({ min: 1, max: 1000 }).map(tableId),
    clientId: anyU64,
    login: fc.string(),
    reason: fc.constantFrom("command" as const, "key" as const, "channel" as const),
    object: anyBytes.map((bytes) => bytes.toString("latin1")),
  }),
});
