/**
 * PopAnswer and CancelReads, by which a dialer reports whether a client still waits (docs/formats/peer-wire.md).
 *
 * Example: the client still waits = `01`; cancel the reads of lane 7 = `00 00 00 07`.
 */

import { BOOLEAN, record, U32, type ValueOf } from "../layout.ts";

export const popAnswerCodec = record({ isWaiting: BOOLEAN });
export type PopAnswer = ValueOf<typeof popAnswerCodec>;

export const cancelReadsCodec = record({ lane: U32 });
export type CancelReads = ValueOf<typeof cancelReadsCodec>;
