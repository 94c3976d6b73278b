import * as fc from "fast-check";
import { tableId } from "../../../../node/meta/ids.ts";
import { finalPositionsCodec, stoppingCodec } from "../../../../node/wire/replication/stop-notice.ts";
import { anyU16, anyU32, describeCodec } from "../../../support/replication/codec-suite.ts";

const START = "5".repeat(32);

describeCodec({
  name: "stopping",
  codec: stoppingCodec,
  golden: { message: { isDrained: true }, hex: "01" },
  arbitrary: fc.record({ isDrained: fc.boolean() }),
});

describeCodec({
  name: "final positions",
  codec: finalPositionsCodec,
  golden: {
    message: {
      startId: START,
      isLast: true,
      slots: [{ table: tableId(1), slot: 3, term: 5, last: { term: 4, index: 250, crc: 0x12345678 } }],
    },
    hex: `${START} 01 01 00000001 0003 0000000000000005 0000000000000004 00000000000000fa 12345678`,
  },
  arbitrary: fc.record({
    startId: fc.constant(START),
    isLast: fc.boolean(),
    slots: fc.array(
      fc.record({
        table: fc.integer({ min: 1, max: 1000 }).map(tableId),
        slot: anyU16,
        term: anyU32,
        last: fc.record({ term: anyU32, index: anyU32, crc: anyU32 }),
      }),
      { maxLength: 5 },
    ),
  }),
});
