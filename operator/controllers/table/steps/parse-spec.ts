/** Parses a PikaTable's spec. If the spec does not fit the schema, only its credentials are applied. */

import isNewer from "semver/functions/gt.js";
import { sha256 } from "../../../../node/base/auth/mac.ts";
import { tableSpec } from "../../../api/v1alpha1/pika-table.ts";
import { failOnSchema } from "../../core/spec-fault.ts";
import { fillSecrets } from "../../delivery/fill-secrets.ts";
import type { StepResult } from "../../step-runner.ts";
import { ensureBindings } from "../binding-reconciler.ts";
import { clusterKeyOf, type TableContext } from "../context.ts";
import { planCredentials } from "../core/plan-table.ts";
import { withGeneratedPassword } from "../generated-password.ts";
import { sendPlan } from "../manager-calls.ts";
import { observeTable } from "./observe-and-plan.ts";

const CREDENTIAL_FIELDS = [
  "clusterRef",
  "tableName",
  "passwordSecretRef",
  "access",
  "users",
  "connectionSecret",
  "connectionSecretOmitsSsl",
];

export function parseSpec(context: TableContext): StepResult {
  const parsed = tableSpec.safeParse(context.live.spec);
  if (!parsed.success) return failOnSchema(parsed.error);
  context.spec = parsed.data;
}

/**
 * Applies only the users and the password of a spec that this operator cannot fully parse.
 * Sends nothing to managers that are newer than the operator, because the request could erase fields that only they know.
 */
export async function applyCredentials(context: TableContext): Promise<StepResult> {
  const { live, runtime, poller, settings, outcome } = context;
  const fields = Object.entries(live.spec ?? {}).filter(([field]) => CREDENTIAL_FIELDS.includes(field));
  const spec = tableSpec.safeParse(Object.fromEntries(fields)).data;
  if (!spec) return;
  const observation = await withGeneratedPassword(await observeTable(context, spec), context, false);
  const version = observation.cluster?.status?.version;
  if (runtime.isLeading && version !== undefined && !isNewer(version, settings.programVersion)) {
    const plan = planCredentials(observation, sha256);
    await ensureBindings(observation, plan, context);
    const planned = { ...context, spec, observation, plan };
    await sendPlan(planned);
    await fillSecrets(planned);
  }
  outcome.requeue(poller.idleDelayMs(clusterKeyOf(live)));
}
