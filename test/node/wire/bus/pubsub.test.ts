import * as fc from "fast-check";
import { busMessageCodec } from "../../../../node/wire/bus/bus.ts";
import { eventSettingsCodec } from "../../../../node/wire/bus/event-settings.ts";
import {
  interestsCodec,
  lossNoticeCodec,
  publicationsCodec,
  SUBSCRIPTION_KINDS,
} from "../../../../node/wire/bus/pubsub.ts";
import { anyBytes, anyU16, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const anyName = anyBytes.map((bytes) => bytes.toString("latin1"));

describeCodec({
  name: "bus message",
  codec: busMessageCodec,
  golden: { message: { topic: 2, payload: Buffer.from("abcd", "hex") }, hex: "02 abcd" },
  arbitrary: fc.record({ topic: fc.nat(255), payload: anyBytes }),
});

describeCodec({
  name: "event settings",
  codec: eventSettingsCodec,
  golden: { message: [{ table: 1, classes: 0x1040, version: 5 }], hex: "00000001 1040 0000000000000005" },
  arbitrary: fc.array(fc.record({ table: anyU32, classes: anyU16, version: anyU64 }), { maxLength: 4 }),
});

describeCodec({
  name: "interests",
  codec: interestsCodec,
  golden: { message: [{ table: 1, kind: "channel", name: "c", count: 2 }], hex: "00000001 00 0163 02" },
  arbitrary: fc.array(
    fc.record({ table: anyU32, kind: fc.constantFrom(...SUBSCRIPTION_KINDS), name: anyName, count: anyU32 }),
    { maxLength: 4 },
  ),
});

describeCodec({
  name: "publications",
  codec: publicationsCodec,
  golden: {
    message: [{ table: 1, isSharded: false, channel: Buffer.from("c"), message: Buffer.from("m"), patterns: ["*"] }],
    hex: "00000001 00 0163 016d 01 012a",
  },
  arbitrary: fc.array(
    fc.record({
      table: anyU32,
      isSharded: fc.boolean(),
      channel: anyBytes,
      message: anyBytes,
      patterns: fc.array(anyName, { maxLength: 3 }),
    }),
    { maxLength: 4 },
  ),
});

describeCodec({
  name: "loss notice",
  codec: lossNoticeCodec,
  golden: {
    message: { tables: [], audiences: [{ table: 1, kind: "channel", name: "c" }] },
    hex: "00 01 00000001 00 0163",
  },
  arbitrary: fc.record({
    tables: fc.array(anyU32, { maxLength: 3 }),
    audiences: fc.array(fc.record({ table: anyU32, kind: fc.constantFrom(...SUBSCRIPTION_KINDS), name: anyName }), {
      maxLength: 4,
    }),
  }),
});
