/** Converts between messages and streams of frames, for tests of the sending and the receiving end of a peer link. */

import { FrameReader, FrameWriter, type ReceivedMessage } from "../../../node/wire/frame.ts";

export function payloadOf(message: ReceivedMessage): Buffer {
  return Buffer.concat(message.pieces ?? [message.buf.subarray(message.start, message.end)]);
}

/** Returns the complete messages in a stream of frames, in the order of their last frames. */
export function messagesIn(stream: Buffer): { type: number; id: number; payload: Buffer }[] {
  const reader = new FrameReader();
  reader.push(stream);
  const messages = [];
  while (reader.next()) messages.push({ type: reader.type, id: reader.id, payload: payloadOf(reader) });
  return messages;
}

export function framesOf(type: number, id: number, payload: Buffer): Buffer {
  const out = new FrameWriter();
  out.beginFrame(type, id);
  out.raw(payload, 0, payload.length);
  out.endFrame();
  return out.written();
}
