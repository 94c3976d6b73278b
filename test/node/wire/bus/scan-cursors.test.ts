import * as fc from "fast-check";
import { cursorQuestionCodec } from "../../../../node/wire/bus/scan-cursors.ts";
import { anyBytes, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

describeCodec({
  name: "question about a cursor",
  codec: cursorQuestionCodec,
  golden: {
    message: { cursor: 2 ** 46 + 1, table: 7, database: 2, prefix: "a" },
    hex: "0000400000000001 00000007 02 0161",
  },
  arbitrary: fc.record({
    cursor: anyU64,
    table: anyU32,
    database: fc.nat(15),
    prefix: anyBytes.map((bytes) => bytes.toString("latin1")),
  }),
});
