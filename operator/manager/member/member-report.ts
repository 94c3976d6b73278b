/**
 * What a member that cannot start says of itself: the pod's termination message, which the operator reads. JSON; fields
 * are only added.
 */

import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";

const memberReportSchema = z.object({
  /** `VolumeLost`: no manager could be asked. Else what the managers answered: `MemberPending`, `MemberRefused`, … */
  code: z.string(),
  message: z.string(),
  volumeId: z.string(),
});
export type MemberReport = z.infer<typeof memberReportSchema>;

export function encodeReport(report: MemberReport): string {
  return JSON.stringify(report);
}

/** Undefined where the text is something else. */
export function decodeReport(text: string): MemberReport | undefined {
  const decoded = decodeJson(memberReportSchema, text);
  return decoded.ok ? decoded.value : undefined;
}
