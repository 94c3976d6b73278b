/**
 * The schema of `status.conditions`, which all our resources share.
 * There is one condition per type, each with the time of its last change.
 * Source: Kubernetes API conventions, "Typical status properties".
 */

import { z } from "zod";
import { listMap } from "./fields.ts";

export const dateTime = z.iso.datetime().meta({ format: "date-time" });

export const conditions = z
  .array(
    z
      .strictObject({
        type: z.string().min(1).max(64).describe("Type of the condition, such as Ready."),
        status: z.enum(["True", "False", "Unknown"]).describe("Whether the condition holds."),
        reason: z.string().min(1).max(128).describe("Machine-readable reason, in CamelCase."),
        message: z.string().max(4096).describe("Human-readable message: what is wrong, where, and what to do."),
        observedGeneration: z.int().min(0).optional().describe("Generation of the spec that the condition reflects."),
        lastTransitionTime: z.iso
          .datetime()
          .meta({ format: "date-time" })
          .describe("When the status last changed. For Reconciling, a new generation also counts as a change."),
      })
      .describe("A condition of the resource."),
  )
  .max(32)
  .meta(listMap("type"))
  .describe("Conditions of the resource.");

/** Counts of slots, of a cluster or of a table. */
export const slotCounts = z
  .strictObject({
    total: z.int().min(0).optional().describe("Number of slots."),
    withLeader: z.int().min(0).optional().describe("Number of slots with a leader that accepts writes."),
    underReplicated: z.int().min(0).optional().describe("Number of slots with fewer replicas in sync than desired."),
    migrating: z
      .int()
      .min(0)
      .optional()
      .describe(
        "Number of slots that are moving. While it stays above 0, it is updated only when other status fields change.",
      ),
    summary: z.string().max(32).optional().describe("Slots with a leader and all slots, such as 64/64."),
  })
  .describe("Counts of slots.");

/** The status field that says when the storage usage figures last changed. */
export const usageTime = z.iso
  .datetime()
  .meta({ format: "date-time" })
  .describe("When the stored sizes or the number of keys last changed. They are updated at most every 20 seconds.");

export const MAX_REPORTED = 32;
export const MAX_SUBJECTS = 256;

const reportedProblem = z
  .strictObject({
    condition: z.string().max(64).describe("Type of the condition that shows the problem."),
    reason: z.string().max(128).describe("Reason of its event."),
    subjects: z
      .array(z.string().max(300).describe("A node, table, field or time."))
      .max(MAX_SUBJECTS)
      .describe("What the problem concerns. A new subject gets another event."),
  })
  .describe("A problem that had its event.");
export type ReportedProblem = z.infer<typeof reportedProblem>;

export const reported = z
  .array(reportedProblem)
  .max(MAX_REPORTED)
  .describe("The current problems for which the operator has sent a Warning event, so that it sends none twice.");
