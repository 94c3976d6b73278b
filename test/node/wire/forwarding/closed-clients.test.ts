import * as fc from "fast-check";
import { cancelReadsCodec, popAnswerCodec } from "../../../../node/wire/forwarding/closed-clients.ts";
import { anyU32, describeCodec } from "../../../support/replication/codec-suite.ts";

describeCodec({
  name: "pop answer",
  codec: popAnswerCodec,
  golden: { message: { isWaiting: true }, hex: "01" },
  arbitrary: fc.record({ isWaiting: fc.boolean() }),
});

describeCodec({
  name: "cancel reads",
  codec: cancelReadsCodec,
  golden: { message: { lane: 7 }, hex: "00000007" },
  arbitrary: fc.record({ lane: anyU32 }),
});
