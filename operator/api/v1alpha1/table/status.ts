/** `status` of a PikaTable: what the operator last observed. */

import { z } from "zod";
import { MAX_USER_NAME_LENGTH, MAX_USERS_OF_TABLE } from "../../../../node/meta/tables/table-users.ts";
import { conditions, dateTime, reported, slotCounts, usageTime } from "../conditions.ts";
import { listMap } from "../fields.ts";
import { TABLE_MODES } from "./consistency.ts";
import { deliveries } from "./delivery.ts";
import { LEADERS } from "./leaders.ts";

export const tableStatus = z
  .strictObject({
    observedGeneration: z.int().min(0).optional().describe("Generation of the spec that this status reflects."),
    replicas: z
      .int()
      .min(0)
      .optional()
      .describe("Number of replicas of each slot, including when the spec leaves it to the default."),
    mode: z
      .enum(TABLE_MODES)
      .optional()
      .describe(
        "The mode that is in effect. A table that is to be synchronous is Asynchronous during a restore, and as a standby.",
      ),
    leaders: z
      .enum(LEADERS)
      .optional()
      .describe(
        "The value of spec.leaders that applies, including when the spec leaves it out. Absent while a restore or a standby may still take its source's value.",
      ),
    slots: slotCounts.optional(),
    distribution: z
      .enum(["Hash", "Range"])
      .optional()
      .describe(
        "How the existing table spreads its keys. Present if it has ordered keys; any other table hashes them.",
      ),
    orderedKeys: z
      .strictObject({
        percent: z
          .int()
          .min(0)
          .max(100)
          .optional()
          .describe("Percentage of the index that is built. It is 100 only once every replica has confirmed that."),
      })
      .optional()
      .describe("Progress of the ordered index. Present while the table has ordered keys."),
    keys: z
      .int()
      .min(0)
      .meta({ format: "int64" })
      .optional()
      .describe(
        "Number of keys, rounded to two significant digits. Absent during a restore. With keyCount Approximate, it can be too high.",
      ),
    bytes: z
      .int()
      .min(0)
      .meta({ format: "int64" })
      .optional()
      .describe("Bytes stored, rounded to two significant digits."),
    size: z
      .string()
      .max(16)
      .optional()
      .describe("bytes for people, such as 1.2GiB. It begins with ~ if the table has keyCount Approximate."),
    usageTime: usageTime.optional(),
    address: z.string().max(512).optional().describe("The address that clients connect to."),
    generatedSecret: z
      .strictObject({
        name: z.string().max(253).optional().describe("Name of the Secret. Its key is password."),
        inUse: z.boolean().optional().describe("Whether the table takes its password from this Secret now."),
      })
      .optional()
      .describe("The Secret with the table's generated password. Present if the table uses it, or once did."),
    binding: z
      .strictObject({ name: z.string().max(253).optional().describe("Name of the Secret.") })
      .optional()
      .describe("The connection Secret, once it exists. Service Binding controllers read this field."),
    userBindings: z
      .array(
        z.strictObject({ name: z.string().max(253).describe("Name of the Secret.") }).describe("A connection Secret."),
      )
      .max(MAX_USERS_OF_TABLE)
      .meta(listMap("name"))
      .optional()
      .describe("The users' connection Secrets that exist."),
    deliveries,
    dynamicUsers: z
      .array(z.string().max(MAX_USER_NAME_LENGTH).describe("Name of the user, without the table's."))
      .max(MAX_USERS_OF_TABLE)
      .optional()
      .describe("The users that ACL SETUSER has created."),
    quota: z
      .strictObject({
        usedPercent: z
          .int()
          .min(0)
          .optional()
          .describe("bytes as a percentage of quota.maxBytes. It is as coarse as bytes, and can exceed 100."),
        summary: z.string().max(40).optional().describe("size and quota.maxBytes for people, such as 1.2GiB/20GiB."),
        verifiedPercent: z
          .int()
          .min(0)
          .optional()
          .describe(
            "Progress of verifying the table's size, in steps of 5. Only verified data cause evictions. Absent when done.",
          ),
        evictionStartTime: dateTime.optional().describe("When the table last started to evict keys."),
      })
      .optional()
      .describe("Use of the quota. Present while quota.maxBytes is in force."),
    restore: z
      .strictObject({
        phase: z
          .enum(["Pending", "Running", "Failing", "Completed"])
          .optional()
          .describe("How far the restore is. A failing one is retried, and the condition Ready has the cause."),
        time: dateTime.optional().describe("The moment that is restored, once the restore has found it."),
        percent: z.int().min(0).max(100).optional().describe("Percentage done."),
        keys: z.int().min(0).meta({ format: "int64" }).optional().describe("Number of keys written."),
        bytesPerSecond: z.int().min(0).meta({ format: "int64" }).optional().describe("Rate of a running restore."),
        secondsLeft: z.int().min(0).optional().describe("Estimated time until a running restore completes."),
        completionTime: dateTime.optional().describe("When the restore completed. It never runs again after that."),
      })
      .optional()
      .describe("Progress of spec.restore, from the creation of the table on."),
    standby: z
      .strictObject({
        phase: z
          .enum(["Waiting", "Filling", "Following", "Repairing", "Promoting", "Promoted"])
          .optional()
          .describe("What the standby does. Waiting means that the source has not been found in the archive yet."),
        reachedTime: dateTime
          .optional()
          .describe(
            "The source's moment at which the table can be promoted without the archive, or was promoted. While the table follows, it is updated every 20 seconds.",
          ),
        lagSeconds: z
          .int()
          .min(0)
          .meta({ format: "int64" })
          .optional()
          .describe("Age of reachedTime when it was written, including delaySeconds. Absent after the promotion."),
        updateTime: dateTime.optional().describe("When reachedTime and lagSeconds were read from the managers."),
        promotedTime: dateTime.optional().describe("When the table was opened for writes."),
      })
      .optional()
      .describe("Progress of spec.replicaOf. It stays when that field is removed."),
    reported: reported.optional(),
    conditions: conditions.optional(),
  })
  .describe("The state that the operator last observed.");
