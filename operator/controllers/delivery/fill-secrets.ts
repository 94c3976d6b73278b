/** The step that writes the current logins into the Secrets to which both sides have consented. It never blocks the table. */

import { present } from "../../../node/base/assert.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { StepResult } from "../step-runner.ts";
import { readServedCa } from "../table/binding-reconciler.ts";
import type { PlannedTable } from "../table/context.ts";
import { listLogins } from "../table/core/plan-binding.ts";
import { isRecorded, sourceOf } from "./core/deliveries.ts";
import type { DeliveryResult } from "./core/delivery-status.ts";
import { planDelivery } from "./core/plan-delivery.ts";
import { faultOf, TeamSecrets } from "./team-secrets.ts";

export async function fillSecrets(context: PlannedTable): Promise<StepResult> {
  const { live, observation, plan, deliveries } = context;
  // Without a manager nobody knows which password is valid, so the Secrets keep what they have.
  if (!deliveries?.results.some(({ secret }) => secret) || observation.manager.kind !== "Leads") return;
  const secrets = new TeamSecrets(context);
  const logins = listLogins(observation, plan);
  const served = await readServedCa(observation, context).catch((error: unknown) => ({ message: messageOf(error) }));
  const fill = async ({ delivery, secret, outcome }: DeliveryResult): Promise<DeliveryResult["outcome"]> => {
    if (!secret || !isRecorded(live, delivery)) return outcome;
    if (!("ca" in served)) return { reason: "Pending", message: served.message };
    const login = present(
      logins.find(({ user }) => user === delivery.user),
      "the login of a delivery",
    );
    const facts = { secret, source: sourceOf(live, delivery), ca: served.ca };
    const { changes, fault } = planDelivery(observation, login, facts);
    return secrets.change(secret, changes).then(() => fault ?? "Delivered", faultOf);
  };
  const results = deliveries.results.map(async (checked) => ({ ...checked, outcome: await fill(checked) }));
  deliveries.results = await Promise.all(results);
}
