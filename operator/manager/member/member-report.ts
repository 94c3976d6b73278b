/**
 * The report of an etcd member that cannot start. It is written as JSON to the pod's termination message, which the operator
 * reads. Fields may be added, but never changed or removed.
 */

import { z } from "zod";
import { decodeJson } from "../../../node/base/decode.ts";

const memberReportSchema = z.object({
  /** The managers' error code, such as `MemberPending` or `MemberRefused`, or `VolumeLost` if no manager answered. */
  code: z.string(),
  message: z.string(),
  volumeId: z.string(),
});
export type MemberReport = z.infer<typeof memberReportSchema>;

export function encodeReport(report: MemberReport): string {
  return JSON.stringify(report);
}

/** Returns undefined if the text is not a member report. */
export function decodeReport(text: string): MemberReport | undefined {
  const decoded = decodeJson(memberReportSchema, text);
  return decoded.ok ? decoded.value : undefined;
}
