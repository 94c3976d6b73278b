/**
 * The first step of a PikaTable's reconcile. It checks the consent to each delivery, and empties the Secrets that have lost it.
 * It needs neither a valid spec nor a manager.
 *
 * Invariants:
 * - A Secret is filled only after the PikaTable has its record in `status.deliveries`, and the finalizer.
 *   So any later operator finds the Secret again, even if it may not list Secrets.
 * - A record is dropped only when its Secret is empty, when another PikaTable has it, or with a Warning event.
 */

import { formatMoment } from "../../../node/base/text/format-time.ts";
import { specInForce } from "../../api/v1alpha1/cluster/stored-spec.ts";
import type { DeliveryRecord } from "../../api/v1alpha1/table/delivery.ts";
import { NAMESPACES, PIKA_TABLES } from "../../resources/kinds.ts";
import { BY_CLUSTER } from "../caches.ts";
import type { Why } from "../core/conditions.ts";
import { retry } from "../core/task.ts";
import type { StepResult } from "../step-runner.ts";
import { clusterKeyOf, isBeingDeleted, isClusterGone, type TableContext } from "../table/context.ts";
import { setFinalizer } from "../table/finalizer.ts";
import { type Admission, judgeAdmission } from "./core/client-admission.ts";
import { type Delivery, findHeir, isRecorded, keyOfDelivery, listDeliveries, sourceOf } from "./core/deliveries.ts";
import { type DeliveryReport, type DeliveryResult, describeDelivery } from "./core/delivery-status.ts";
import { findConsentFault, isFilledFrom } from "./core/team-secret.ts";
import { faultOf, isRefusal, TeamSecrets } from "./team-secrets.ts";

/** How often the teams' Secrets are checked. No watch is needed for them, so this works with every set of permissions. */
const CHECK_PERIOD_MS = 5000;
/** How long the deletion of a PikaTable waits for a refused Secret, or for a renamed PikaTable to record it. */
const DELETION_WAIT_MS = 30_000;
/**
 * How long the operator otherwise tries to empty a refused Secret.
 * There must be a limit, because a deleted namespace takes its Role with it and is refused for ever.
 */
const GIVE_UP_MS = 24 * 3_600_000;

export async function checkDeliveries(context: TableContext): Promise<StepResult> {
  const { live, outcome } = context;
  const listed = listDeliveries(live);
  const records = new Map((live.status?.deliveries ?? []).map((record) => [keyOfDelivery(record), record]));
  if (listed.length + records.size === 0) return;
  const check = new DeliveryCheck(context, records);
  // The finalizer must go with the cluster, so that the namespace can be deleted without an operator.
  const wanted = isClusterGone(context) ? [] : listed;
  const wantedKeys = new Set(wanted.map(keyOfDelivery));
  const ended = [...records.values()].filter((record) => !wantedKeys.has(keyOfDelivery(record)));
  const [results, leftovers, admissions] = await Promise.all([
    Promise.all(wanted.map((delivery) => check.checkConsent(delivery))),
    Promise.all(ended.map((record) => check.end(record))).then((each) => each.flat()),
    check.judgeNamespaces(wanted),
  ]);
  const unserved = wanted === listed ? [] : listed.map((delivery) => ({ delivery, outcome: NO_CLUSTER }));
  // Sorted, because the requests finish in any order. Ended deliveries come last, where the status cuts a list that is too long.
  const kept = [...wanted, ...ended].flatMap((delivery) => records.get(keyOfDelivery(delivery)) ?? []);
  context.deliveries = { records: kept, results: [...results, ...unserved], leftovers, admissions };
  if (listed.length + kept.length > 0) outcome.requeue(CHECK_PERIOD_MS);
  if (results.some(({ secret }) => secret)) context.live = await setFinalizer(context, true);
  const [left] = leftovers;
  if (!left || !isBeingDeleted(context)) return;
  return retry("Terminating", `the Secret ${describeDelivery(left.delivery)} is not empty yet: ${left.fault.message}`);
}

const NO_CLUSTER: Why = { reason: "Pending", message: "the PikaCluster does not exist, or is being deleted" };

class DeliveryCheck {
  readonly #context: TableContext;
  /** The records for the next status, by `keyOfDelivery`. The methods update them. */
  readonly #records: Map<string, DeliveryRecord>;
  readonly #secrets: TeamSecrets;

  constructor(context: TableContext, records: Map<string, DeliveryRecord>) {
    this.#context = context;
    this.#records = records;
    this.#secrets = new TeamSecrets(context);
  }

  /** Records a listed Secret if its team asks for the login, and otherwise empties it. */
  async checkConsent(delivery: Delivery): Promise<DeliveryResult> {
    const key = keyOfDelivery(delivery);
    const source = sourceOf(this.#context.live, delivery);
    try {
      const secret = await this.#secrets.read(delivery);
      const isFilled = isFilledFrom(secret, source);
      const fault = findConsentFault(secret, source);
      if (fault) {
        if (isFilled || this.#records.has(key)) await this.#secrets.empty(delivery, source);
        this.#records.delete(key);
        return { delivery, outcome: fault };
      }
      this.#records.set(key, delivery);
      const outcome = isFilled
        ? "Unchecked"
        : ({ reason: "Pending", message: "the Secret is not filled yet" } as const);
      return { delivery, outcome, secret };
    } catch (error) {
      return { delivery, outcome: faultOf(error) };
    }
  }

  /** Empties a Secret that is no longer listed. Returns the delivery with a fault if its record has to stay. */
  async end(record: DeliveryRecord): Promise<DeliveryReport["leftovers"]> {
    const { live, caches, clock, runtime } = this.#context;
    const key = keyOfDelivery(record);
    const nowMs = clock.wallMs();
    const { deletionTimestamp } = live.metadata;
    const isDeletionWaiting = nowMs < Date.parse(deletionTimestamp ?? "") + DELETION_WAIT_MS;
    const siblings = isClusterGone(this.#context) ? [] : caches.tables.byIndex(BY_CLUSTER, clusterKeyOf(live));
    const heir = findHeir(live, siblings, record);
    const isInherited = heir !== undefined && isRecorded(heir, record);
    if (heir && !isInherited && isDeletionWaiting) {
      const message = `PikaTable ${heir.metadata.name} is about to take it over`;
      return [{ delivery: record, fault: { reason: "Pending", message } }];
    }
    try {
      if (!isInherited) await this.#secrets.empty(record, sourceOf(live, record));
    } catch (error) {
      const fault = faultOf(error);
      const { endTime = formatMoment(nowMs) } = record;
      const hasTimeLeft = deletionTimestamp ? isDeletionWaiting : nowMs < Date.parse(endTime) + GIVE_UP_MS;
      if (hasTimeLeft || !isRefusal(error)) {
        this.#records.set(key, { ...record, endTime });
        return [{ delivery: record, fault }];
      }
      const message = `the Secret ${describeDelivery(record)} may still hold the password, so change that: ${fault.message}`;
      const event = { type: "Warning", reason: "SecretAbandoned", action: "Reconcile", message } as const;
      runtime.events.record({ resource: PIKA_TABLES, object: live, ...event });
    }
    this.#records.delete(key);
    return [];
  }

  /** Says for the namespace of each delivery whether its pods may connect. Labels are read only if the answer depends on them. */
  async judgeNamespaces(deliveries: readonly Delivery[]): Promise<Map<string, Admission>> {
    const { live, caches, runtime } = this.#context;
    const { enabled, clients } = specInForce(caches.clusters.byKey(clusterKeyOf(live)))?.networkPolicy ?? {};
    if (!enabled || !clients) return new Map();
    const { namespace: home = "" } = live.metadata;
    const judge = async (name: string): Promise<[string, Admission]> => {
      const byName = judgeAdmission(clients, home, { name });
      if (byName !== "NeedsLabels") return [name, byName];
      const { signal } = this.#secrets;
      const labels = await runtime.client.get(NAMESPACES, { name }, { signal }).then(
        (found) => found?.metadata.labels ?? {},
        () => undefined,
      );
      return [name, judgeAdmission(clients, home, { name, labels })];
    };
    return new Map(await Promise.all([...new Set(deliveries.map(({ namespace }) => namespace))].map(judge)));
  }
}
