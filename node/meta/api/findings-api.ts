/** A finding in the manager's HTTP API: one thing that is wrong with a cluster (docs/reference/findings.md). */

import { z } from "zod";
import { countSchema } from "../schemas.ts";

export const findingSchema = z.object({
  /** The kind of finding, in CamelCase. Later versions may add reasons, so a client must also display those that it does not know. */
  reason: z.string(),
  severity: z.enum(["error", "warning", "info"]),
  /** A short headline that names its subject. */
  title: z.string(),
  /**
   * What is wrong, as a clause without a full stop. Measurements go in `figures`,
   * so that this text stays the same while the cause does.
   */
  text: z.string(),
  /** What to do, as a clause like `text`, or empty. A command is written as `pika VERB` in backticks. */
  remedy: z.string(),
  /** The names of the nodes and tables that cause the problem or are affected by it. */
  nodes: z.array(z.string()),
  tables: z.array(z.string()),
  /** The number of slots that the problem affects. */
  slots: countSchema.optional(),
  /** Measurements, one line each. They may change with every reply. */
  figures: z.array(z.string()).optional(),
  /** The console's action that helps: `rebalance`, `undoDrain` or `undoHandOver`. Later versions may add others. */
  action: z.object({ kind: z.string(), node: z.string().optional() }).optional(),
  /** The section of the manual, such as `docs/operations/troubleshoot.md#lost-slots`. */
  manual: z.string().optional(),
});
export type Finding = z.infer<typeof findingSchema>;
export type Severity = Finding["severity"];
