/**
 * BusMessage and BusAnswer carry notifications and requests between nodes, by topic (docs/formats/peer-wire.md).
 * Each topic defines its own payload.
 *
 * Example: `ab cd` of topic 2 = `02  ab cd`.
 */

import type { MessageCodec } from "../message-codec.ts";

/** The number of each bus topic on the wire. Never reuse the number of a removed topic. */
export const TOPICS = {
  /** Starts a full resync. The receiver discards all state that it has from the sender, and the sender then sends it again. */
  greetingBegins: 0,
  greetingEnds: 1,
  interest: 2,
  publications: 3,
  scripts: 4,
  tracking: 5,
  monitor: 6,
  eventSettings: 7,
  quota: 8,
  scanCursors: 9,
  losses: 10,
  scriptDenials: 16,
} as const;

export type TopicName = Exclude<keyof typeof TOPICS, "greetingBegins" | "greetingEnds">;

export interface BusMessage {
  readonly topic: number;
  readonly payload: Buffer;
}

export const busMessageCodec: MessageCodec<BusMessage> = {
  write(out, { topic, payload }) {
    out.u8(topic);
    out.raw(payload, 0, payload.length);
  },
  read: (input) => ({ topic: input.u8(), payload: input.raw(input.remaining) }),
};

/** Passes a payload through unchanged. */
export const rawCodec: MessageCodec<Buffer> = {
  write: (out, payload) => out.raw(payload, 0, payload.length),
  read: (input) => input.raw(input.remaining),
};
