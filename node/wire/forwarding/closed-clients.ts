/**
 * The messages with which a forwarding node informs a leader about disconnected clients (docs/formats/peer-wire.md).
 * PopAnswer says whether the client of a blocking pop is still waiting. CancelReads cancels a client's pending reads.
 *
 * Example: the client is still waiting = `01`; cancel the reads of lane 7 = `00 00 00 07`.
 */

import { BOOLEAN, record, U32, type ValueOf } from "../layout.ts";

export const popAnswerCodec = record({ isWaiting: BOOLEAN });
export type PopAnswer = ValueOf<typeof popAnswerCodec>;

export const cancelReadsCodec = record({ lane: U32 });
export type CancelReads = ValueOf<typeof cancelReadsCodec>;
