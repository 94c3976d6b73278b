/**
 * The API for delivering connection Secrets to other namespaces (docs/operations/teams.md): the field `deliverTo`, its record in
 * the status, and the annotations with which the owners of Secrets consent. Pure.
 */

import { z } from "zod";
import { MAX_USER_NAME_LENGTH } from "../../../../node/meta/tables/table-users.ts";
import { dateTime } from "../conditions.ts";
import { listMap } from "../fields.ts";

/** On a team's Secret: the login that may fill it, as `<namespace>/<cluster>/<table>` or `<namespace>/<cluster>/<table>/<user>`. */
export const CONNECTION_FROM = "pika.io/connection-from";
/** On a password's Secret: the tables that may deliver its values, as `<cluster>/<table>`, separated by commas. */
export const PASSWORD_OF = "pika.io/password-of";

/** Returns the entry of the annotation `PASSWORD_OF` for a table. `table` is its name in the cluster. */
export function passwordOwnerOf(cluster: string, table: string): string {
  return `${cluster}/${table}`;
}

const target = {
  namespace: z
    .string()
    .max(63)
    .regex(/^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/, "must be the name of a namespace")
    .describe("Namespace of the Secret."),
  name: z
    .string()
    .max(253)
    .regex(/^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/, "must be the name of a Secret")
    .describe("Name of the Secret."),
};

const targets = (max: number) =>
  z
    .array(z.strictObject(target).describe("A Secret that its team creates."))
    .max(max)
    .meta(listMap("namespace", "name"))
    .optional();

export const tableDeliverTo = targets(64).describe(
  `Secrets in other namespaces that the operator fills with the keys of the connection Secret. Each must exist, with the annotation ${CONNECTION_FROM}: <namespace>/<cluster>/<table>. The Secret of passwordSecretRef needs the annotation ${PASSWORD_OF}: <cluster>/<table>. pika up ignores this field.`,
);

export const userDeliverTo = targets(16).describe(
  `Secrets that the operator fills with this user's login, like the table's deliverTo. Their annotation ${CONNECTION_FROM} ends with /<user>.`,
);

/** The limit of `status.deliveries`. It has room for all that a spec can list, and nearly as many that wait to be emptied. */
export const MAX_DELIVERIES = 4096;

const deliveryRecord = z
  .strictObject({
    ...target,
    user: z
      .string()
      .max(MAX_USER_NAME_LENGTH)
      .optional()
      .describe("The user whose login it gets. Absent for the table's."),
    endTime: dateTime.optional().describe("When the operator first failed to empty the Secret."),
  })
  .describe("A Secret of deliverTo.");
export type DeliveryRecord = z.infer<typeof deliveryRecord>;

export const deliveries = z
  .array(deliveryRecord)
  .max(MAX_DELIVERIES)
  .optional()
  .describe("The Secrets of deliverTo that may hold a login. The operator empties each before it leaves this list.");
