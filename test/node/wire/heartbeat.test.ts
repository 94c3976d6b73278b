/** The golden bytes are those that release 0.7.0 sends and expects. */

import * as fc from "fast-check";
import { heartbeatCodec, heartbeatReplyCodec } from "../../../node/wire/heartbeat.ts";
import { anyU32, anyU64, describeCodec } from "../../support/replication/codec-suite.ts";

describeCodec({
  name: "heartbeat",
  codec: heartbeatCodec,
  golden: { message: { sequence: 5, epoch: 9, grantMs: 1000 }, hex: "00000005 0000000000000009 000003e8 00000000" },
  arbitrary: fc.record({ sequence: anyU32, epoch: anyU64, grantMs: anyU32 }),
});

describeCodec({
  name: "heartbeat reply",
  codec: heartbeatReplyCodec,
  golden: {
    message: {
      sequence: 5,
      epoch: 9,
      grantMs: 600,
      clock: { wallMs: 1_700_000_000_000, machine: 7 },
      behind: [{ stream: 3, lastIndex: 300 }],
    },
    hex: "00000005 0000000000000009 00000258 00000000 00 0000018bcfe56800 00000007 01 03 ac02",
  },
  arbitrary: fc.record({
    sequence: anyU32,
    epoch: anyU64,
    grantMs: anyU32,
    clock: fc.record({ wallMs: anyU64, machine: anyU32 }),
    behind: fc.array(fc.record({ stream: anyU32, lastIndex: anyU64 }), { maxLength: 5 }),
  }),
});
